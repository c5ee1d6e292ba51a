//! The topic `orders`, with one partition for each past.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;

use crate::kit::old_logs::{OldCluster, Past, timed_message};
use crate::kit::*;

/// Berlin, as a rule that needs no files. Its summer time ends on 2020-10-25.
pub(super) const ZONE: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

/// The day on which the recipes run.
pub(super) const TODAY: &str = "2020-10-26";

/// All values. Each has its partition, and then its offset, or its day and hour in Berlin.
pub(super) const ALL: &str = "0.0 0.1 0.2 1.2 1.3 1.4 3.1 3.2 3.3 4.0 4.1 4.2 4.3 4.4 5.0 5.1 6.0 6.1 6.2 \
    0.2423 0.2500 0.2523 0.2600 1.2423 1.2500 1.2523 1.2600 \
    3.2423 3.2500 3.2523 3.2600 4.2423 4.2500 4.2523 4.2600";

/// The values of 2020-10-25 in Berlin.
pub(super) const DAY: &str = "0.2500 0.2523 1.2500 1.2523 3.2500 3.2523 4.2500 4.2523";

/// The values from 2020-10-25 in UTC on.
pub(super) const FROM_DAY: &str = "0.2523 0.2600 1.2523 1.2600 3.2523 3.2600 4.2523 4.2600";

/// The values with the key `alice`.
pub(super) const ALICE: &str = "0.2600 1.2600 3.2600 4.2600";

/// 2020-10-25 at 00:30 in Berlin.
const HALF_PAST_MIDNIGHT: i64 = 1_603_578_600_000;

const HOUR: i64 = 3_600_000;

/// Starts a broker with these empty topics, which have a partition for each past.
pub(super) fn empty_cluster(version: BrokerVersion, topics: &[&str]) -> EmbeddedCluster {
    let builder = quick_cluster().version(version).offsets_topic(1, 1);
    let cluster = builder.start().unwrap();
    for topic in topics {
        cluster.create_old(topic, Past::ALL.len().try_into().unwrap(), false);
    }
    cluster
}

/// Starts a broker with the old topic, and the empty topics `copy` and `restored`.
pub(super) fn old_cluster(version: BrokerVersion) -> EmbeddedCluster {
    let cluster = empty_cluster(version, &[TOPIC, "copy", "restored"]);
    // As after a move to KRaft, where ZooKeeper still has the offsets.
    cluster.zookeeper().refuse_connections(false).unwrap();
    for (number, past) in (0..).zip(Past::ALL) {
        let partition = orders(number);
        let possible = match (past, version) {
            (Past::EndsWithMarker, BrokerVersion::V0_8_2) => Past::Uneventful,
            _ => past,
        };
        cluster.fill(&partition, possible, |it| format!("{number}.{it}"));
        if past.is_quiet() || past == Past::EndsWithMarker {
            continue;
        }
        // The day has 25 hours.
        for (name, hours, key) in [
            (2423, -1, "bob"),
            (2500, 0, "bob"),
            (2523, 24, "bob"),
            (2600, 25, "alice"),
        ] {
            let value = format!("{number}.{name}");
            let message = timed_message(&value, HALF_PAST_MIDNIGHT + hours * HOUR);
            let key = Some(key.as_bytes());
            cluster.append(&partition, NewMessage { key, ..message });
        }
    }
    cluster
}
