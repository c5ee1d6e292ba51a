//! Two brokers and one partition, whose log is replaced or whose leader is cut off.

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::monitoring::Event;

use super::*;

/// Clients choose the first broker at random.
pub(crate) const ROUNDS: usize = 6;

/// Starts two brokers. Broker 0 is cut off, and still leads `orders` with 2 of its 5 messages.
pub(crate) fn split(version: BrokerVersion) -> Servers {
    let cluster = on_replicas(version, 1, &[0, 1]);
    cluster.produce(TOPIC, 0, values(0, 0..2)).unwrap();
    cluster.set_isolated(0, true).unwrap();
    cluster.produce(TOPIC, 0, values(0, 2..5)).unwrap();
    cluster
}

/// Starts Kafka 4.4 with `orders` on these brokers. Broker 0 coordinates all groups.
pub(crate) fn cluster_on(replicas: &[i32]) -> Servers {
    on_replicas(BrokerVersion::V4_4, 0, replicas)
}

pub(crate) fn settings(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    broker_config(&cluster.servers(), GROUP)
}

pub(crate) fn write(cluster: &EmbeddedCluster, numbers: std::ops::Range<i32>) {
    cluster.produce(TOPIC, 0, values(0, numbers)).unwrap();
}

/// Runs a job. Returns its values and its events.
pub(crate) fn run_job(config: ConsumerConfigBuilder) -> (Vec<String>, Vec<Event>) {
    run_job_on(config, TOPIC)
}

pub(crate) fn recreate(cluster: &EmbeddedCluster, numbers: std::ops::Range<i32>) {
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_assigned_topic(TOPIC, &[vec![0]]).unwrap();
    write(cluster, numbers);
}

pub(crate) fn is_recreated(event: &Event) -> bool {
    matches!(event, Event::TopicRecreated { .. })
}
