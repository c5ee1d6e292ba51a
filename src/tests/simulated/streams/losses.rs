//! The counter of losses.

use crate::configuration::OnBadMessage;
use crate::monitoring::prometheus_text;
use crate::tests::kit::*;

#[test]
fn expired_messages_count_but_a_first_start_does_not() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        cluster.set_log_start("orders", 0, 4).unwrap();
        for (group, stored, losses) in [("new", None, 0), ("old", Some(2), 1)] {
            println!("group {group:?}, stored {stored:?}");
            let connector = connect(steady_config(&cluster, group));
            if let Some(offset) = stored {
                connector.commit_offsets_for([(orders(0), offset)]).unwrap();
            }
            let mut stream = only_stream(&connector, "orders");
            assert_eq!(take(&mut stream, 6), values(0, 4..10));
            let stats = connector.stats();
            assert_eq!((stats.offset_resets, stats.losses), (1, losses));
            let text = prometheus_text(&[(&[], &stats)]);
            assert!(text.contains(&format!("kzc_losses_total{{}} {losses}\n")));
        }
    });
}

#[test]
fn a_bad_message_counts_once_it_is_skipped() {
    for rule in [OnBadMessage::Fail, OnBadMessage::Skip] {
        simulate(move || {
            let cluster = cluster_with_orders(1, 3);
            cluster.corrupt("orders", 0, 0).unwrap();
            let connector = connect(steady_config(&cluster, "g").on_bad_message(rule));
            let mut stream = only_stream(&connector, "orders");
            next(&mut stream).unwrap_err();
            if rule == OnBadMessage::Fail {
                assert_eq!(connector.stats().losses, 0);
                connector.skip_bad_message(&orders(0)).unwrap();
            }
            assert_eq!(take(&mut stream, 2), values(0, 1..3));
            assert_eq!(connector.stats().losses, 1);
        });
    }
}
