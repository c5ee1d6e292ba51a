//! The names of v0_1_0_first that `src/deprecated` keeps return what they did there.

#![allow(deprecated)]

mod bounded_streams;
mod connector;
mod decoders;
mod embedded;
mod offset_stores;
mod pollers;
mod streams;

use std::time::Duration;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{
    AutoOffsetReset, ConsumerConfig, ConsumerConfigBuilder, ConsumerConnector, GroupAdmin, Message,
    StreamError, TopicPartition,
};

/// Returns the offsets of a group, sorted by partition.
pub(crate) fn committed(cluster: &EmbeddedCluster, group: &str) -> Vec<i64> {
    let admin = GroupAdmin::connect(&config(cluster).build().unwrap()).unwrap();
    let partitions = admin.describe(group).unwrap().partitions.into_values();
    partitions.filter_map(|it| it.offset()).collect()
}

/// Starts a cluster whose topics have the messages "a", "b" and "c" in each partition.
fn cluster(topics: &[(&str, i32)]) -> EmbeddedCluster {
    let cluster = EmbeddedCluster::builder().start().unwrap();
    for (topic, partitions) in topics {
        cluster.create_topic(topic, *partitions, 1).unwrap();
        for partition in 0..*partitions {
            cluster.produce(topic, partition, ["a", "b", "c"]).unwrap();
        }
    }
    cluster
}

fn config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    ConsumerConfig::builder()
        .zookeeper_connect(cluster.connect_string())
        .group_id("readers")
        .auto_offset_reset(AutoOffsetReset::Smallest)
        .rebalance_backoff(Duration::from_millis(20))
        .rebalance_max_retries(1000)
        .refresh_leader_backoff(Duration::from_millis(20))
}

fn connect(config: ConsumerConfigBuilder) -> ConsumerConnector {
    ConsumerConnector::connect(config.build().unwrap()).unwrap()
}

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new("orders", partition)
}

#[track_caller]
fn offset(next: Option<Result<Message, StreamError>>) -> i64 {
    next.unwrap().unwrap().offset()
}

#[track_caller]
fn offsets(batch: Option<Result<Vec<Message>, StreamError>>) -> Vec<i64> {
    batch
        .unwrap()
        .unwrap()
        .iter()
        .map(Message::offset)
        .collect()
}
