//! Brokers that close all new connections of a member, as at `connection_creation_rate`.

use crate::configuration::OffsetsStorage;
use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::tests::kit::*;

/// With and without ZooKeeper.
const VERSIONS: [BrokerVersion; 2] = [BrokerVersion::V2_3, BrokerVersion::V4_4];

#[test]
fn the_last_commit_and_the_leave_need_no_new_connection() {
    for version in VERSIONS {
        for (&protocol, brokers) in PROTOCOLS.iter().flat_map(|it| [(it, 1), (it, 3)]) {
            simulate(move || {
                let cluster = start(over(protocol).version(version).brokers(brokers), 1);
                let (connector, _stream) = past_the_rate(in_kafka(&cluster));
                let before = connections();
                connector.shutdown();
                assert_eq!(connections(), before);
                assert_handed_over(&cluster, &connector);
            });
        }
    }
}

#[test]
fn a_shutdown_during_a_request_keeps_its_connection() {
    for version in VERSIONS {
        for delay in (0..400).step_by(80) {
            simulate(move || {
                let cluster = start(modern().version(version), 1);
                network(|it| it.round_trip = millis(200));
                let config = in_kafka(&cluster).auto_commit_interval(millis(100));
                let (connector, _stream) = past_the_rate(config.heartbeat_interval(millis(300)));
                sleep(millis(delay));
                connector.shutdown();
                assert_handed_over(&cluster, &connector);
            });
        }
    }
}

#[test]
fn a_rebalance_commits_and_its_fetcher_leaves_the_connection() {
    for version in VERSIONS {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let (connector, _stream) = past_the_rate(in_kafka(&cluster).drain_timeout(millis(10)));
            if version == BrokerVersion::V4_4 {
                let fault = ResponseFault::Error(ErrorCode::RebalanceInProgress);
                cluster.spoil_response(0, Api::Heartbeat, fault).unwrap();
            } else {
                // Without a hook, the partition would stay, and need no commit.
                connector.set_commit_hook(|_| Ok(()));
                cluster.add_partitions(TOPIC, 2).unwrap();
            }
            sleep(seconds(20));
            assert_eq!(connector.stats().partitions[0].committed, Some(1));
            assert!(
                connector
                    .commit_offsets()
                    .unwrap()
                    .contains(&(orders(0), 1))
            );
            assert_eq!(connector.stats().sessions_lost, 0);
        });
    }
}

#[test]
fn a_job_ends_without_a_new_connection() {
    for version in VERSIONS {
        simulate(move || {
            let cluster = start(modern().version(version), 1);
            let (connector, mut stream) = past_the_rate(in_kafka(&cluster).stop_at_end(true));
            assert!(stream.next().is_none());
            assert_eq!(connector.stats().partitions[0].committed, Some(2));
        });
    }
}

/// Only rebalances and shutdowns commit.
fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    config(cluster)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
        .auto_commit_interval(FOREVER)
}

/// Joins and consumes one message. From then on, each new connection is closed.
fn past_the_rate(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let (connector, mut stream) = join(config);
    take(&mut stream, 2);
    network(|it| it.disturb(Route::All, NetworkFault::Close(usize::MAX), FOREVER));
    (connector, stream)
}

/// Checks that the member has committed its first message, and has left its group.
#[track_caller]
fn assert_handed_over(cluster: &EmbeddedCluster, member: &ConsumerConnector) {
    assert_no_warning(member);
    network(|it| it.heal(Route::All));
    let (next, took) = timed(|| take(&mut join(in_kafka(cluster)).1, 1));
    assert_eq!(next, ["1"]);
    assert!(took < seconds(8), "the member has not left: {took:?}");
}
