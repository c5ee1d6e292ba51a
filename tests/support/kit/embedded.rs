//! Embedded clusters for scenarios and other tests.

use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::{
    BrokerVersion, ClusterBuilder, ConnectionFault, EmbeddedCluster, EmbeddedZooKeeperOptions,
};

use super::{Servers, TOPIC, produce_numbers, start_servers};
use crate::support::{Cluster, KafkaVersion, Version};

/// Configures a cluster whose ZooKeeper grants the session timeouts that the real one of the tests grants.
pub(crate) fn quick_cluster() -> ClusterBuilder {
    crate::support::init_logger();
    EmbeddedCluster::builder().zookeeper(EmbeddedZooKeeperOptions {
        tick: Duration::from_millis(500),
        min_session_timeout: Some(Duration::from_secs(1)),
        max_session_timeout: Some(Duration::from_mins(1)),
        ..EmbeddedZooKeeperOptions::default()
    })
}

/// Starts a broker with the topic `orders`, and writes the numbers below `end` to each partition.
pub(crate) fn cluster_with_orders(partitions: i32, end: i32) -> Servers {
    with_numbers(quick_cluster(), partitions, end)
}

/// Starts a cluster with the topic `orders`, and writes the numbers below `end` to each partition.
pub(crate) fn with_numbers(builder: ClusterBuilder, partitions: i32, end: i32) -> Servers {
    let cluster = start_servers(builder.topic(TOPIC, partitions, 1));
    produce_numbers(&cluster, TOPIC, partitions, 0..end);
    cluster
}

/// Starts two brokers, of which one coordinates all groups. `orders` has one empty partition on `replicas`.
pub(crate) fn on_replicas(version: BrokerVersion, coordinator: i32, replicas: &[i32]) -> Servers {
    let builder = quick_cluster().version(version).offsets_topic(1, 1);
    let cluster = start_servers(builder.brokers(2));
    for (topic, replicas) in [
        ("__consumer_offsets", vec![coordinator]),
        (TOPIC, replicas.to_vec()),
    ] {
        cluster.create_assigned_topic(topic, &[replicas]).unwrap();
    }
    cluster
}

/// A partition of the topic `orders`.
pub(crate) fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new(TOPIC, partition)
}

/// The version of embedded brokers that behaves like these real ones.
pub(crate) fn embedded_version(version: KafkaVersion) -> BrokerVersion {
    match version {
        KafkaVersion::V0_8_2_2 => BrokerVersion::V0_8_2,
        KafkaVersion::V0_9_0_1 => BrokerVersion::V0_9_0,
        KafkaVersion::V0_10_2_2 => BrokerVersion::V0_10_2,
        KafkaVersion::V0_11_0_3 => BrokerVersion::V0_11_0,
        KafkaVersion::V1_1_1 => BrokerVersion::V1_1,
        _ => BrokerVersion::V2_3,
    }
}

impl Version for BrokerVersion {
    type Cluster = EmbeddedCluster;

    fn start_with(self, brokers: i32, overrides: &[(&str, &str)]) -> EmbeddedCluster {
        let builder = quick_cluster().version(self).brokers(brokers);
        let builder = overrides.iter().fold(builder, set);
        builder.start().unwrap()
    }
}

/// Applies a line of `server.properties`.
fn set(builder: ClusterBuilder, (key, value): &(&str, &str)) -> ClusterBuilder {
    let number = || value.parse().unwrap();
    match *key {
        "auto.create.topics.enable" if *value == "true" => builder.auto_create_topics(1, 1),
        "log.segment.bytes" => builder.log_segment_bytes(number()),
        "log.retention.bytes" => builder.log_retention_bytes(number()),
        "zookeeper.session.timeout.ms" => {
            builder.broker_session_timeout(Duration::from_millis(value.parse().unwrap()))
        }
        // Done at once.
        "log.retention.check.interval.ms" | "log.segment.delete.delay.ms" => builder,
        "unclean.leader.election.enable" => builder.unclean_leader_election(value.parse().unwrap()),
        // As it always is here.
        "controlled.shutdown.enable" if *value == "true" => builder,
        _ => panic!("{key}={value} is not for embedded brokers"),
    }
}

impl Cluster for EmbeddedCluster {
    fn connect_string(&self) -> String {
        self.connect_string()
    }

    fn addresses(&self) -> Vec<String> {
        let addresses = self.bootstrap().into_iter();
        addresses.map(|address| address.to_string()).collect()
    }

    fn create_topic(&self, topic: &str, partitions: i32, replication: i32) {
        let replicas = usize::try_from(replication).unwrap();
        self.create_topic(topic, partitions, replicas).unwrap();
    }

    fn add_partitions(&self, topic: &str, total: i32, _replication: i32) {
        self.add_partitions(topic, total).unwrap();
    }

    fn request_deletion(&self, topic: &str) {
        self.delete_topic(topic).unwrap();
    }

    fn move_leader(&self, topic: &str, partition: i32, broker: i32) {
        self.move_leader(topic, partition, broker).unwrap();
    }

    fn kill_broker(&mut self, id: i32) {
        self.kill(id).unwrap();
    }

    fn stop_broker(&mut self, id: i32) {
        self.stop(id).unwrap();
    }

    fn restart_broker(&mut self, id: i32) {
        let is_running = |broker: &kafka_zk_consumer::embedded::BrokerDescription| {
            broker.id == id && broker.is_running
        };
        if self.describe().brokers.iter().any(is_running) {
            self.kill_broker(id);
        }
        self.wait_until_deregistered(id);
        self.restart(id).unwrap();
    }

    fn pause_broker(&mut self, id: i32) {
        self.disturb(id, ConnectionFault::Silence).unwrap();
        for partition in self.describe().partitions {
            let topic_partition = &partition.topic_partition;
            let other = partition.isr.iter().find(|other| **other != id);
            if let (Some(leader), Some(other)) = (partition.leader, other)
                && leader == id
            {
                self.move_leader(topic_partition.topic(), topic_partition.partition(), *other)
                    .unwrap();
            }
        }
    }

    fn resume_broker(&mut self, id: i32) {
        self.heal(id).unwrap();
    }

    fn kill_zookeeper(&mut self) {
        self.zookeeper().stop();
    }

    fn restart_zookeeper(&mut self) {
        self.zookeeper().restart().unwrap();
    }

    fn pause_zookeeper(&mut self) {
        self.zookeeper().silence(true);
    }

    fn resume_zookeeper(&mut self) {
        self.zookeeper().silence(false);
    }
}
