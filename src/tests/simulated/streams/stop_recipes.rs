//! The guide's programs that stop at a condition, or after one batch.

use crate::StreamError;
use crate::monitoring::IncompleteReason;
use crate::protocol::NewMessage;
use crate::tests::kit::*;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulated::streams::readers::committed;

mod stopping {
    include!("../../../../tests/integration/manual/blocks/stopping.rs");

    /// Adds the values of one run to `rows`. The store fails once there are `capacity` rows.
    pub(super) fn start(
        connector: ConsumerConnector,
        rows: &mut Vec<String>,
        capacity: usize,
    ) -> Outcome {
        run(connector, |message| {
            if rows.len() == capacity {
                return Err("the disk is full".into());
            }
            rows.push(super::value(message));
            Ok(())
        })
    }
}

mod cut_off {
    include!("../../../../tests/integration/manual/blocks/cut_off.rs");

    /// Returns the times of the messages that one run has stored.
    pub(super) fn start(connector: ConsumerConnector, cut_off: i64) -> Vec<i64> {
        let mut times = Vec::new();
        let store = |batch: &[Message]| {
            times.extend(batch.iter().map(|it| it.timestamp().unwrap().millis));
            Ok(())
        };
        run(connector, cut_off, store).unwrap();
        times
    }

    pub(super) fn fail(connector: ConsumerConnector, cut_off: i64) {
        run(connector, cut_off, |_| Err("the disk is full".into())).unwrap_err();
    }
}

mod one_batch {
    include!("../../../../tests/integration/manual/blocks/one_batch.rs");

    /// Returns the number of messages that one run has stored.
    pub(super) fn start(
        config: ConsumerConfigBuilder,
    ) -> Result<usize, Box<dyn std::error::Error>> {
        let mut count = 0;
        run(config, |batch| {
            count += batch.len();
            Ok(())
        })?;
        Ok(count)
    }

    pub(super) fn fail(config: ConsumerConfigBuilder) {
        run(config, |_| Err("the disk is full".into())).unwrap_err();
    }
}

#[test]
fn each_run_stores_one_day_also_after_a_failed_store() {
    for is_job in [false, true] {
        println!("job: {is_job}");
        simulate(move || {
            let cluster = cluster_with_orders(1, 0);
            let days = [["a", "b", "end of day"], ["c", "d", "end of day"]];
            cluster.produce(TOPIC, 0, days.concat()).unwrap();
            cluster.produce(TOPIC, 0, ["e"]).unwrap();
            let connector = || connect(cluster.consumer_config(GROUP).stop_at_end(is_job));
            stopping::start(connector(), &mut Vec::new(), 2).unwrap_err();
            for day in days {
                let mut rows = Vec::new();
                let log = warnings_of(|| stopping::start(connector(), &mut rows, 9).unwrap());
                assert_eq!(rows, day);
                assert_eq!(log, "");
            }
            // The last day has no end, so only a job returns.
            if is_job {
                let mut rows = Vec::new();
                stopping::start(connector(), &mut rows, 9).unwrap();
                assert_eq!(rows, ["e"]);
                assert_eq!(stored(&cluster, 0), Some(7));
            }
        });
    }
}

#[test]
fn runs_with_a_cut_off_store_each_message_once() {
    simulate(|| {
        let cluster = with_numbers(modern().version(BrokerVersion::V2_3), 2, 0);
        for (partition, times) in [(0, [10, 30, 50]), (1, [20, 40, 60])] {
            let messages = times.map(|time| NewMessage {
                timestamp: Some(time),
                ..NewMessage::default()
            });
            cluster
                .produce_messages(TOPIC, partition, messages)
                .unwrap();
        }
        let connector = || connect(cluster.consumer_config(GROUP).stop_at_end(true));
        let mut rows = Vec::new();
        for end in [25, 45, 65] {
            cut_off::fail(connector(), end);
            let log = warnings_of(|| rows.extend(cut_off::start(connector(), end)));
            assert_eq!(log, "");
            assert!(rows.iter().all(|it| *it < end), "{rows:?}");
        }
        rows.sort_unstable();
        assert_eq!(rows, [10, 20, 30, 40, 50, 60]);
    });
}

#[test]
fn a_run_of_one_batch_fails_after_expired_messages() {
    simulate(|| {
        let cluster = with_numbers(modern().version(BrokerVersion::V2_3), 1, 900);
        assert_eq!(one_batch::start(config(&cluster)).unwrap(), 100);
        cluster.set_log_start(TOPIC, 0, 590).unwrap();
        let error = one_batch::start(config(&cluster)).unwrap_err();
        let reason = error
            .downcast_ref()
            .and_then(StreamError::incomplete_reason);
        assert_eq!(reason, Some(IncompleteReason::MissingMessages), "{error}");
    });
}

#[test]
fn runs_of_one_batch_store_each_message_once() {
    for (label, keys, round_trip) in [
        ("the defaults", None, Duration::ZERO),
        (
            "manual commits",
            Some(("auto.commit.enable", "false")),
            Duration::ZERO,
        ),
        ("a slow link", None, millis(400)),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = with_numbers(modern().version(BrokerVersion::V2_3), 2, 75);
            network(|it| it.round_trip = round_trip);
            let config = || cluster.consumer_config(GROUP).properties(keys);
            for (count, total) in [(100, 100), (50, 150)] {
                one_batch::fail(config());
                let log = warnings_of(|| assert_eq!(one_batch::start(config()).unwrap(), count));
                assert_eq!((log.as_str(), committed(&cluster, 2)), ("", total));
            }
            assert_eq!(one_batch::start(config()).unwrap(), 0);
        });
    }
}
