//! What a connector reports about logs that it does not read.

use crate::Error;
use crate::for_kzc;
use crate::protocol::OffsetTime;
use crate::tests::kit::old_logs::*;
use crate::tests::kit::*;

#[test]
fn a_missing_topic_fails_only_its_own_range() {
    simulate(|| {
        let cluster = start(modern(), 2);
        cluster.set_log_start(TOPIC, 1, 1).unwrap();
        let missing = TopicPartition::new("missing", 0);
        let partitions = [orders(0), missing.clone(), orders(1)];
        let results = connect(config(&cluster))
            .log_range_results(partitions)
            .unwrap();
        assert_eq!(results.found, [(orders(0), 0..2), (orders(1), 1..2)].into());
        let [(failed, Error::UnknownTopic { .. })] = &results.failed[..] else {
            panic!("{results:?}");
        };
        assert_eq!(*failed, [missing]);
    });
}

#[test]
fn a_lookup_shows_whether_the_log_has_an_older_message() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().topic(TOPIC, 1, 1));
        for time in RECENT {
            cluster.append(&orders(0), timed_message("a", time));
        }
        let connector = connect(config(&cluster));
        let look_up = || {
            let times = [(orders(0), OffsetTime::Timestamp(RECENT[0] + 1))];
            for_kzc::offsets_with_reach(&connector, times).unwrap()[&orders(0)]
        };
        assert_eq!(look_up(), (1, Some(true)));
        cluster.set_log_start(TOPIC, 0, 1).unwrap();
        assert_eq!(look_up(), (1, Some(false)));
    });
}

#[test]
fn a_lookup_of_a_job_does_not_wait_for_a_leader() {
    // Programs skip such a partition, or fall back to another start.
    simulate(|| {
        let cluster = start(modern().brokers(2), 2);
        cluster.stop(1).unwrap();
        let connector = connect(config(&cluster).stop_at_end(true));
        let (errors, took) = timed(|| {
            let times = [(orders(1), OffsetTime::Timestamp(0))];
            [
                connector.offsets_for_times(times).unwrap_err(),
                connector.log_ranges([orders(1)]).unwrap_err(),
            ]
        });
        assert!(errors.iter().all(Error::is_retriable), "{errors:?}");
        assert!(took < seconds(3), "{took:?}");
    });
}
