//! Producers, and the logs that they have written.

use std::ops::Range;

pub(super) use crate::embedded::BrokerVersion::{V0_8_2, V0_10_2, V2_3, V4_4};
pub(super) use crate::embedded::ResponseFault;
pub(super) use crate::error::{Error, ErrorCode};
pub(super) use crate::net::{OutgoingMessage, Partitioner, TopicProducer};
use crate::net::{SimpleConsumer, SimpleConsumerOptions};
use crate::protocol::FetchRequest;
pub(super) use crate::protocol::{ProduceRequest, ProduceResponse};
pub(super) use crate::tests::kit::*;
pub(super) use crate::tests::simulator::{edit_responses, fail_requests};

pub(super) fn empty(builder: ClusterBuilder, partitions: i32) -> SimulatedCluster {
    SimulatedCluster::start(builder.topic(TOPIC, partitions, 1))
}

pub(super) fn try_producer(config: ConsumerConfigBuilder) -> Result<TopicProducer, Error> {
    TopicProducer::connect(&config.build().unwrap(), TOPIC, Partitioner::HashCode)
}

pub(super) fn producer(cluster: &EmbeddedCluster) -> TopicProducer {
    try_producer(config(cluster)).unwrap()
}

/// Returns messages whose key and value are a number. Among up to four partitions, digit `n` selects `n % count`.
pub(super) fn numbered(numbers: Range<usize>) -> Vec<OutgoingMessage> {
    padded(numbers, 1)
}

/// As [`numbered`], with values of at least `bytes`.
pub(super) fn padded(numbers: Range<usize>, bytes: usize) -> Vec<OutgoingMessage> {
    let message = |number: usize| {
        let key = number.to_string();
        let value = format!("{key}{}", " ".repeat(bytes));
        OutgoingMessage::new(Some(key.as_bytes()), Some(value.as_bytes()))
    };
    numbers.map(message).collect()
}

/// Returns messages without a key, whose value is a number.
pub(super) fn keyless(numbers: Range<usize>) -> Vec<OutgoingMessage> {
    let message = |number: usize| OutgoingMessage::new(None, Some(number.to_string().as_bytes()));
    numbers.map(message).collect()
}

/// Reads the numbers in a partition from its leader.
pub(super) fn log_of(cluster: &EmbeddedCluster, partition: i32) -> Vec<usize> {
    let description = cluster.describe();
    let leader = description.partition(TOPIC, partition).unwrap().leader;
    let address = cluster
        .bootstrap()
        .remove(usize::try_from(leader.unwrap()).unwrap());
    let options = SimpleConsumerOptions::of(&config(cluster).build().unwrap());
    let request = FetchRequest::default().fetch(orders(partition), 0, 1 << 24);
    let response = SimpleConsumer::new(address, options)
        .unwrap()
        .fetch(&request);
    let fetched = response.unwrap().partitions.remove(0);
    assert_eq!(fetched.header.error, None);
    let values = fetched
        .message_set
        .messages()
        .map(|it| it.unwrap().value.unwrap());
    let number = |value: &[u8]| {
        str::from_utf8(value)
            .unwrap()
            .split(' ')
            .next()?
            .parse()
            .ok()
    };
    values.map(|it| number(&it).unwrap()).collect()
}
