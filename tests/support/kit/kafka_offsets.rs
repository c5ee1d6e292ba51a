//! Clusters and members that store offsets in Kafka.

use std::time::Duration;

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{BrokerVersion, ClusterBuilder, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector};

use super::*;

/// Longer than any test.
pub(crate) const LONG: Duration = Duration::from_hours(1);

/// These versions differ in the requests to coordinators or in the errors while loading.
pub(crate) const VERSIONS: [BrokerVersion; 4] = [
    BrokerVersion::V0_8_2,
    BrokerVersion::V0_9_0,
    BrokerVersion::V0_10_2,
    BrokerVersion::V2_3,
];

/// Creates `orders` and the offsets topic with one partition each.
pub(crate) fn cluster(brokers: i32) -> ClusterBuilder {
    let replicas = usize::try_from(brokers).unwrap();
    let cluster = quick_cluster().brokers(brokers);
    let cluster = cluster.topic("orders", 1, replicas);
    cluster.offsets_topic(1, replicas)
}

/// Stores offsets in Kafka only, without auto-commit.
pub(crate) fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    dual(cluster).dual_commit_enabled(false)
}

/// Stores offsets in Kafka and ZooKeeper, without auto-commit.
pub(crate) fn dual(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    steady_config(cluster, "g")
        .offsets_storage(OffsetsStorage::Kafka)
        .offsets_channel_backoff(Duration::from_millis(100))
        .offsets_commit_max_retries(50)
        .auto_commit_enable(false)
}

pub(crate) fn read_some_of(connector: &ConsumerConnector, count: i64) -> i64 {
    let mut stream = only_stream(connector, "orders");
    let first = next(&mut stream).unwrap().offset();
    for _ in 1..count {
        next(&mut stream).unwrap();
    }
    consume(&mut stream);
    let partition = orders(0);
    assert_eq!(
        connector.commit_offsets().unwrap(),
        [(partition, first + count)]
    );
    first
}

/// Reads `count` messages, commits and leaves. Returns the first offset.
pub(crate) fn read_some(config: ConsumerConfigBuilder, count: i64) -> i64 {
    read_some_of(&connect(config), count)
}
