//! A start option applies only to a new archive.

use kafka_zk_consumer::embedded::BrokerVersion;

use super::fixture::Archive;
use crate::kit::old_logs::timed_message;
use crate::kit::*;

// A scheduler repeats the command of the first run, and the user adds a topic or changes the filter.
#[test]
fn a_topic_that_joins_an_archive_is_stored_whole() {
    for start in [["--from-time", "2020-01-01"], ["--from-group", "g"]] {
        for later in [["--topic", "payments"], ["--whitelist", "orders|payments"]] {
            println!("{start:?}, {later:?}");
            let archive = Archive::new(BrokerVersion::V2_3, 1, 0);
            let cluster = &archive.cluster;
            cluster.create_topic("payments", 1, 1).unwrap();
            for topic in [TOPIC, "payments"] {
                let times = [1, 2, 3, 1_600_000_000_000];
                let messages = times.map(|time| timed_message("m", time));
                cluster.produce_messages(topic, 0, messages).unwrap();
            }
            Operator::of(cluster).import("g", "orders,0,3\npayments,0,3");
            assert_eq!(archive.succeed(&start), 1);
            assert_eq!(archive.succeed(&[start, later].concat()), 4);
        }
    }
}
