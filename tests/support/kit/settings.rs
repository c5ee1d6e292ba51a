//! Configurations with short timeouts that start at the smallest offset.

use std::time::Duration;

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector};

use crate::support::{LIMIT, init_logger};

/// Group and topic of the tests with a [`Journal`](super::Journal).
pub(crate) const GROUP: &str = "g";
pub(crate) const TOPIC: &str = "orders";

/// A timeout that no test waits for.
pub(crate) const STEADY: Duration = Duration::from_secs(30);

/// A ZooKeeper session timeout that a test can wait for. Its lease outlasts a stall of 3 s.
pub(crate) const SHORT_SESSION: Duration = Duration::from_secs(8);

/// `drain.timeout.ms` of a member that leaves a stream after a read. Its rebalances would otherwise wait 45 s.
pub(crate) const SHORT_DRAIN: Duration = Duration::from_millis(200);

/// No test reaches the auto-commit interval of one minute.
pub(crate) fn zookeeper_config(zookeeper: &str, group: &str) -> ConsumerConfigBuilder {
    init_logger();
    ConsumerConfig::builder()
        .zookeeper_connect(zookeeper)
        .zookeeper_session_timeout(Duration::from_secs(4))
        .zookeeper_connection_timeout(Duration::from_secs(20))
        .group_id(group)
        .rebalance_backoff(Duration::from_millis(500))
        .rebalance_max_retries(20)
        .refresh_leader_backoff(Duration::from_millis(100))
        .consumer_timeout(Some(LIMIT))
}

/// Stores offsets in Kafka only, and retries while the coordinator restarts.
pub(crate) fn config_in_kafka(zookeeper: &str, group: &str) -> ConsumerConfigBuilder {
    zookeeper_config(zookeeper, group)
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
        .offsets_channel_backoff(Duration::from_millis(300))
        .offsets_commit_max_retries(100)
}

/// For the member `<GROUP>_<id>`, which commits often.
pub(crate) fn member_config(zookeeper: &str, id: &str, session: Duration) -> ConsumerConfigBuilder {
    zookeeper_config(zookeeper, GROUP)
        .consumer_id(id)
        .zookeeper_session_timeout(session)
        .auto_commit_interval(Duration::from_millis(200))
}

/// For embedded clusters, which respond quickly. Commits often, and gives up the first rebalance after few attempts.
pub(crate) fn quick_config(cluster: &EmbeddedCluster, group: &str) -> ConsumerConfigBuilder {
    zookeeper_config(&cluster.connect_string(), group)
        .auto_commit_interval(Duration::from_millis(200))
        .rebalance_backoff(Duration::from_millis(200))
        .rebalance_max_retries(4)
        .refresh_leader_backoff(Duration::from_millis(50))
        .fetch_wait_max(Duration::from_millis(50))
        .socket_timeout(Duration::from_secs(2))
}

/// As [`quick_config`], with timeouts that outlast a stall of the machine.
pub(crate) fn steady_config(cluster: &EmbeddedCluster, group: &str) -> ConsumerConfigBuilder {
    quick_config(cluster, group)
        .zookeeper_session_timeout(STEADY)
        .socket_timeout(STEADY)
        .offsets_channel_socket_timeout(STEADY)
}

pub(crate) fn connect(config: ConsumerConfigBuilder) -> ConsumerConnector {
    init_logger();
    ConsumerConnector::connect(config.build().unwrap()).unwrap()
}
