//! A message that is stamped in the future fails the windows that it ends.

use crate::TopicScan;
use crate::monitoring::IncompleteReason;
use crate::sync::unix_millis;
use crate::tests::kit::old_logs::{system_time, timed_message};
use crate::tests::kit::*;

const HOUR: i64 = 3_600_000;

#[test]
fn only_a_window_that_ends_in_the_future_message_fails() {
    // The hours of the wrong timestamp and of the window, `fail.on.data.loss`, the messages, and whether the scan fails.
    for (label, wrong, window, is_strict, messages, fails) in [
        ("its own window", 9000, -50..-40, true, 4, true),
        ("a later window", 9000, -40..-30, true, 1, true),
        ("an earlier window", 9000, -60..-49, true, 0, false),
        ("the way out", 9000, -50..-40, false, 4, false),
        ("a timestamp in the past", -1, -50..-40, true, 4, false),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = SimulatedCluster::start(modern().topic(TOPIC, 2, 1));
            let now = unix_millis();
            let logs: [&[i64]; 2] = [&[-48, wrong, -47, -35], &[-48, -47, -46, -35]];
            for (partition, hours) in (0..).zip(logs) {
                let messages = hours.iter().map(|it| timed_message("m", now + it * HOUR));
                cluster
                    .produce_messages(TOPIC, partition, messages)
                    .unwrap();
            }
            let scan = TopicScan::new(TOPIC)
                .since(system_time(now + window.start * HOUR))
                .until(system_time(now + window.end * HOUR))
                .fail_on_data_loss(is_strict);
            let items = Vec::from_iter(scan.open(config(&cluster)).unwrap());
            let errors = Vec::from_iter(items.iter().filter_map(|it| it.as_ref().err()));
            assert_eq!(
                (items.len() - errors.len(), errors.len()),
                (messages, fails.into()),
                "{errors:?}"
            );
            for error in errors {
                assert_eq!(
                    error.incomplete_reason(),
                    Some(IncompleteReason::MissingMessages)
                );
                let text = error.to_string();
                assert!(
                    text.starts_with("orders/0") && text.contains("kzc archive --by-day"),
                    "{text}"
                );
            }
        });
    }
}
