//! Partitions that must stay silent until a seek or a resume.

use std::assert_matches;
use std::time::Duration;

use crate::StreamError;
use crate::configuration::AutoOffsetReset;
use crate::monitoring::Event;
use crate::tests::kit::*;

#[test]
fn paused_partition_delivers_nothing_even_if_queued() {
    simulate(|| {
        let cluster = cluster_with_orders(1, 10);
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = only_stream(&connector, "orders");
        assert_eq!(take(&mut stream, 3), values(0, 0..3));
        connector.pause(&[orders(0)]).unwrap();
        assert_eq!(paused(&connector), [orders(0)]);
        assert_silent(&mut stream);
        assert_eq!(connector.commit_offsets().unwrap(), [(orders(0), 3)]);
        let requests = connector.stats().fetch_requests;
        produce_numbers(&cluster, "orders", 1, 10..20);
        assert_silent(&mut stream);
        assert_eq!(
            connector.stats().fetch_requests,
            requests,
            "a paused partition was fetched"
        );
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 17), values(0, 3..20));
        assert!(paused(&connector).is_empty());

        connector.pause(&[orders(0)]).unwrap();
        connector.seek(&orders(0), 5).unwrap();
        assert_silent(&mut stream);
        assert_eq!(paused(&connector), [orders(0)], "a seek leaves it paused");
        connector.resume(&[orders(0)]).unwrap();
        assert_eq!(take(&mut stream, 15), values(0, 5..20));
    });
}

#[test]
fn missing_offset_without_reset_needs_a_seek() {
    simulate(|| {
        let cluster = cluster_with_orders(2, 10);
        cluster.set_log_start("orders", 0, 2).unwrap();
        let settings = steady_config(&cluster, "g").auto_offset_reset(AutoOffsetReset::None);
        let connector = connect(settings);
        connector.commit_offsets_for([(orders(1), 77)]).unwrap();
        let mut stream = only_stream(&connector, "orders");
        let mut errors = Vec::new();
        for _ in 0..2 {
            errors.push(next(&mut stream).unwrap_err());
        }
        errors.sort_by_key(|error| error.to_string());
        let expected = |partition, offset, log| StreamError::NoOffset {
            topic_partition: orders(partition),
            offset,
            log: Some(log),
        };
        let missing = [expected(0, None, 2..10), expected(1, Some(77), 0..10)];
        assert_eq!(errors, missing);
        assert_eq!(
            errors[1].to_string(),
            "offset 77 of orders/1 is outside the log; the log goes from 0 to 10; seek, or correct the stored offset"
        );
        assert_silent(&mut stream);
        let standing: Vec<_> = connector.stats().partitions;
        assert_eq!(standing[1].stopped_at, Some(77));
        assert_eq!(connector.stats().offset_resets, 0);
        let refused = connector.skip_bad_message(&orders(1)).unwrap_err();
        let refused = refused.to_string();
        assert!(
            refused.contains("no bad message stops orders/1"),
            "{refused}"
        );
        connector.seek(&orders(0), 8).unwrap();
        assert_eq!(take(&mut stream, 2), values(0, 8..10));
        connector.seek(&orders(1), 9).unwrap();
        assert_eq!(take(&mut stream, 1), values(1, 9..10));
        let events = events_so_far(&connector);
        let reports = events.filter(|event| matches!(event, Event::NoOffset { .. }));
        assert_eq!(reports.count(), 2);

        // The log start moves past the position.
        connector.seek(&orders(1), 3).unwrap();
        assert_eq!(take(&mut stream, 7), values(1, 3..10));
        cluster.set_log_start("orders", 1, 20).unwrap();
        let error = next(&mut stream).unwrap_err();
        assert_eq!(error, expected(1, Some(10), 20..20));
    });
}

#[test]
fn reports_a_missing_offset_again_after_a_pause() {
    simulate(|| {
        let cluster = SimulatedCluster::start(quick_cluster().topic("orders", 1, 1));
        let settings = steady_config(&cluster, "g").auto_offset_reset(AutoOffsetReset::None);
        let connector = connect(settings);
        let mut stream = only_stream(&connector, "orders");
        let is_reported = |event: Option<Event>| matches!(event, Some(Event::NoOffset { .. }));
        wait_until(LIMIT, "a reported missing offset", || {
            is_reported(connector.events().next_timeout(Duration::ZERO))
        });
        connector.pause(&[orders(0)]).unwrap();
        assert_silent(&mut stream);
        connector.resume(&[orders(0)]).unwrap();
        let error = next(&mut stream).unwrap_err();
        assert_matches!(error, StreamError::NoOffset { offset: None, .. });
    });
}

#[test]
fn a_saved_list_pauses_and_resumes_in_each_kind_of_group() {
    for (label, version, has_listener) in [
        ("a handover", BrokerVersion::V2_3, false),
        ("a listener", BrokerVersion::V2_3, true),
        ("a broker group", BrokerVersion::V4_4, false),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = start(modern().version(version), 2);
            let first = named(config(&cluster), "a");
            let connector = if has_listener {
                connect_with_listener(first)
            } else {
                connect(first)
            };
            let mut stream = only_stream(&connector, TOPIC);
            let list = connector.owned_partitions();
            connector.pause(&list).unwrap();
            let _other = join(named(config(&cluster), "b"));
            sleep(seconds(10));
            assert_eq!(connector.owned_partitions(), [orders(0)]);
            connector.resume(&list).unwrap();
            assert_eq!(take(&mut stream, 1), ["0"]);

            // The loop postpones that message.
            connector.pause(&list).unwrap();
            connector.seek(&orders(0), 0).unwrap();
            assert!(stream.next_batch(seconds(1)).unwrap().unwrap().is_empty());
            connector.resume(&list).unwrap();
            assert_eq!(take(&mut stream, 2), ["0", "1"]);
        });
    }
}
