//! A last commit that takes many round trips.

use crate::config::OffsetsStorage;
use crate::tests::kit::*;
use crate::zk::tests::in_memory::{Fault, Target, Trap};

#[test]
fn a_last_commit_to_zookeeper_continues_while_it_progresses() {
    simulate(|| {
        let (cluster, connector, _stream) = distant_zookeeper();
        let (_, took) = timed(|| connector.shutdown());
        assert_no_warning(&connector);
        assert!(took > seconds(4), "{took:?}");
        let last = cluster
            .sessions
            .with(|it| it.node("/consumers/g/offsets/orders/599"));
        assert_eq!(last.unwrap().0, "1");
    });
}

#[test]
fn a_silent_zookeeper_ends_the_commit_three_seconds_later() {
    // The lost write is in the first window or in the fourth.
    for (skip, progress) in [(0, millis(500)), (200, millis(2500))] {
        simulate(move || {
            let (cluster, connector, _stream) = distant_zookeeper();
            let fault = Fault::Break {
                applied: 0,
                silence: 2000,
                outage: 60_000,
            };
            let target = Target::Set;
            cluster.sessions.with(|it| {
                it.arm(
                    0,
                    Trap {
                        target,
                        skip,
                        fault,
                    },
                )
            });
            let (_, took) = timed(|| connector.shutdown());
            assert!(took <= progress + millis(3250), "{took:?}");
            let is_failure = |it: &Event| matches!(it, Event::CommitFailed { .. });
            assert!(warnings(&connector).iter().any(is_failure));
        });
    }
}

#[test]
fn a_last_commit_to_kafka_continues_while_it_progresses() {
    for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
        simulate(move || {
            // The coordinator takes 200 offsets in a request.
            let cluster = start(modern().version(version).message_max_bytes(40_000), 1600);
            let (connector, _stream) =
                with_uncommitted(config(&cluster).offsets_storage(OffsetsStorage::Kafka));
            let before = connector.stats().kafka_commits;
            network(|it| it.round_trip = millis(600));
            let (_, took) = timed(|| connector.shutdown());
            assert_no_warning(&connector);
            assert!(took > millis(3500), "{took:?}");
            assert_eq!(connector.stats().kafka_commits - before, 1600);
        });
    }
}

/// Returns a member whose last commit takes ten round trips of half a second.
fn distant_zookeeper() -> (SimulatedCluster, ConsumerConnector, MessageStream) {
    let cluster = start(EmbeddedCluster::builder(), 600);
    let (connector, stream) = with_uncommitted(config(&cluster));
    cluster.sessions.with(|it| it.round_trip = millis(500));
    (cluster, connector, stream)
}

/// Joins, and moves each partition to offset 1.
fn with_uncommitted(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, stream) = join(config);
    sleep(seconds(1));
    for partition in connector.owned_partitions() {
        connector.seek(&partition, 1).unwrap();
    }
    (connector, stream)
}
