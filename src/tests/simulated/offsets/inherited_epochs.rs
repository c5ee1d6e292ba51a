//! Logs that change while a member with offsets in ZooKeeper rebalances.

use crate::configuration::AutoOffsetReset::{self, Largest, Smallest};
use crate::tests::kit::*;

#[test]
fn an_unclean_election_is_noticed_after_rebalances() {
    for rebalances in [1, 2] {
        simulate(move || {
            let (cluster, connector, mut stream) = at_offset_10(Smallest);
            cluster.disturb(0, ConnectionFault::Refuse).unwrap();
            for partitions in 2..2 + rebalances {
                cluster.add_partitions(TOPIC, partitions).unwrap();
                sleep(seconds(5));
                assert!(
                    connector
                        .owned_partitions()
                        .contains(&orders(partitions - 1))
                );
            }
            replace_from(&cluster, 8, 5);
            cluster.heal(0).unwrap();
            assert_eq!(take(&mut stream, 5), values(0, 100..105));
            assert_eq!(jumps(&connector), [("truncated", 10, 8)]);
        });
    }
}

#[test]
fn a_short_or_wiped_log_follows_auto_offset_reset() {
    for (label, reset, kept, to, first) in [
        ("short", Smallest, 6, 0, "0/0"),
        ("short", Largest, 6, 8, "later"),
        ("wiped", Smallest, 0, 0, "0/100"),
        ("wiped", Largest, 0, 2, "later"),
    ] {
        println!("{label}, {reset:?}");
        simulate(move || {
            let (cluster, connector, mut stream) = at_offset_10(reset);
            during_outage(&cluster, || replace_from(&cluster, kept, 2));
            cluster.produce(TOPIC, 0, ["later"]).unwrap();
            assert_eq!(take(&mut stream, 1), [first], "{label}, {reset}");
            assert_eq!(jumps(&connector), [("reset", 10, to)], "{label}, {reset}");
        });
    }
}

#[test]
fn a_recreated_topic_is_not_taken_for_a_truncated_one() {
    simulate(|| {
        let (cluster, connector, mut stream) = at_offset_10(Smallest);
        during_outage(&cluster, || {
            cluster.delete_topic(TOPIC).unwrap();
            cluster.create_topic(TOPIC, 1, 1).unwrap();
            // The epoch of the member ends at 4 in this log.
            produce_numbers(&cluster, TOPIC, 1, 96..100);
            replace_from(&cluster, 4, 10);
        });
        assert_eq!(take(&mut stream, 14), values(0, 96..110));
        assert_eq!(jumps(&connector), []);
    });
}

#[test]
fn an_offset_that_another_client_has_changed_wins() {
    for (offset, first) in [("9", "0/103"), ("12", "0/106")] {
        simulate(move || {
            let (cluster, connector, mut stream) = at_offset_10(Smallest);
            during_outage(&cluster, || {
                replace_from(&cluster, 6, 8);
                let path = offset_path(GROUP, TOPIC, 0);
                let session = cluster.zookeeper().local_session();
                session.set(&path, offset.as_bytes(), None).unwrap();
            });
            assert_eq!(take(&mut stream, 1), [first]);
            assert_eq!(jumps(&connector), []);
        });
    }
}

/// Returns a member that has read and committed ten messages.
fn at_offset_10(reset: AutoOffsetReset) -> (SimulatedCluster, ConsumerConnector, MessageStream) {
    let cluster = SimulatedCluster::start(modern().version(BrokerVersion::V2_3).topic(TOPIC, 1, 1));
    let (connector, mut stream) = join(config(&cluster).auto_offset_reset(reset));
    sleep(seconds(1));
    produce_numbers(&cluster, TOPIC, 1, 0..10);
    take(&mut stream, 10);
    assert_eq!(stream.commit().unwrap(), [(orders(0), 10)]);
    (cluster, connector, stream)
}

/// Replaces the messages from `offset` on with `count` numbers from 100, in a new leader epoch.
fn replace_from(cluster: &EmbeddedCluster, offset: i64, count: i32) {
    cluster.truncate(TOPIC, 0, offset).unwrap();
    produce_numbers(cluster, TOPIC, 1, 100..100 + count);
}

fn jumps(connector: &ConsumerConnector) -> Vec<(&'static str, i64, i64)> {
    let jump = |event| match event {
        Event::LogTruncated { from, to, .. } => Some(("truncated", from, to)),
        Event::OffsetReset { from, to, .. } => Some(("reset", from, to)),
        _ => None,
    };
    events(connector).into_iter().filter_map(jump).collect()
}
