//! The guide's programs that stop at a condition, or after one batch.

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

mod one_batch {
    include!("../../../../tests/integration/manual/blocks/one_batch.rs");

    /// Returns the number of messages that one run has stored.
    pub(super) fn start(stream: MessageStream) -> usize {
        let mut count = 0;
        let store = |batch: &[Message]| {
            count = batch.len();
            Ok(())
        };
        run(stream, store).unwrap();
        count
    }

    pub(super) fn fail(stream: MessageStream) {
        run(stream, |_| Err("the disk is full".into())).unwrap_err();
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
fn runs_of_one_batch_store_each_message_once() {
    for (label, keys, round_trip) in [
        ("a service", None, Duration::ZERO),
        ("a job", Some(("stop.at.end", "true")), Duration::ZERO),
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
            let stream = || join(cluster.consumer_config(GROUP).properties(keys)).1;
            for (count, total) in [(100, 100), (50, 150)] {
                one_batch::fail(stream());
                let log = warnings_of(|| assert_eq!(one_batch::start(stream()), count));
                assert_eq!((log.as_str(), committed(&cluster, 2)), ("", total));
            }
            assert_eq!(one_batch::start(stream()), 0);
        });
    }
}
