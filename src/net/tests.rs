//! The clients with recorded responses of a 0.8.2.2 broker.

pub(crate) mod fake_broker;

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{Broker, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::net::fake_broker::{FakeBroker, Then};
use crate::net::{
    BrokerDirectory, ClusterMetadata, ClusterMetadataOptions, ProtocolVersion, RegisteredBrokers,
    SimpleConsumer, SimpleConsumerOptions,
};
use crate::protocol::tests::recorded;
use crate::protocol::{
    FetchRequest, ListOffsetsRequest, MetadataRequest, OffsetTime, Reader, Request, RequestHeader,
};
use crate::thread::{StopSignal, Stopper};

/// Starts a broker that expects the recorded request, byte for byte, and sends the recorded response.
fn replaying<Q: Request>(name: &'static str) -> FakeBroker {
    FakeBroker::handling::<Q>(move |received, stream| {
        let request = recorded::frame(name, "request");
        let mut frame = Reader::new(&request[4..]);
        let header = RequestHeader::decode(&mut frame).unwrap();
        assert_eq!(header.api_version, received.header.api_version);
        let body = request.len() - frame.remaining();
        assert_eq!(received.body(), &request[body..]);
        let mut response = recorded::frame(name, "response");
        response[4..8].copy_from_slice(&received.header.correlation_id.to_be_bytes());
        stream.write_all(&response).unwrap();
        Then::Continue
    })
}

fn consumer_of(broker: &FakeBroker) -> SimpleConsumer {
    let options = SimpleConsumerOptions {
        broker_version: ProtocolVersion::V0_8,
        ..SimpleConsumerOptions::default()
    };
    SimpleConsumer::new(broker.address(), options).unwrap()
}

fn at(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition::new(topic, partition)
}

#[test]
fn fetch_returns_data_and_errors_per_partition() {
    let broker = replaying::<FetchRequest>("k082-fetch-v0-multi");
    let request = FetchRequest::default()
        .fetch(at("multi", 0), 0, 1 << 20)
        .fetch(at("multi", 1), 0, 1 << 20)
        .fetch(at("multi", 2), 1, 1 << 20)
        .fetch(at("plain", 0), 6, 1 << 20);
    let response = consumer_of(&broker).fetch(&request).unwrap();
    let found: Vec<_> = response
        .partitions
        .iter()
        .map(|it| {
            (
                it.topic_partition.to_string(),
                it.header.error,
                it.message_set.as_bytes().len(),
            )
        })
        .collect();
    let not_here = Some(ErrorCode::UnknownTopicOrPartition);
    assert_eq!(
        found,
        [
            (String::from("plain/0"), None, 137),
            (String::from("multi/0"), None, 111),
            (String::from("multi/1"), not_here, 0),
            (String::from("multi/2"), None, 74),
        ]
    );
}

#[test]
fn latest_offset_is_the_high_watermark() {
    let broker = replaying::<ListOffsetsRequest>("k082-list-offsets-v0-latest");
    let offset =
        consumer_of(&broker).earliest_or_latest_offset(&at("plain", 0), OffsetTime::Latest);
    assert_eq!(offset.unwrap(), 11);
}

#[test]
fn offset_of_unknown_topic_fails_with_code_3() {
    let broker = replaying::<ListOffsetsRequest>("k082-list-offsets-v0-unknown");
    let error = consumer_of(&broker)
        .earliest_or_latest_offset(&at("nope", 0), OffsetTime::Latest)
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "broker {} refused ListOffsets of nope/0: UnknownTopicOrPartition (code 3)",
            broker.address()
        )
    );
}

/// Contains one broker and every topic.
struct OneBroker(Broker);

impl BrokerDirectory for OneBroker {
    fn brokers(&self, _stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        Ok(RegisteredBrokers::in_version(1, vec![self.0.clone()]))
    }

    fn existing_topics(&self, topics: &[String], _stop: &StopSignal) -> Result<Vec<String>, Error> {
        Ok(topics.to_vec())
    }
}

#[test]
fn only_partitions_of_dead_leader_lose_their_leader() {
    // Kafka 0.8.2.2: metadata could not be decoded while a replica was down.
    let leaders = |name, topics: [&str; 2], partitions: [TopicPartition; 3]| {
        let broker = replaying::<MetadataRequest>(name);
        let options = ClusterMetadataOptions {
            connection: SimpleConsumerOptions::default().with_timeout(Duration::from_secs(20)),
            backoff: Duration::ZERO,
            max_age: Duration::from_secs(20),
        };
        let metadata = ClusterMetadata::new(Arc::new(OneBroker(broker.as_broker(0))), options);
        let topics = topics.map(String::from);
        let view = metadata.refresh(&topics, &Stopper::new().signal()).unwrap();
        partitions.map(|it| view.leader(&it).map(|broker| broker.id))
    };
    assert_eq!(
        leaders(
            "k082-metadata-v0-leader-unavailable",
            ["only1", "multi"],
            [at("only1", 0), at("multi", 1), at("multi", 2)],
        ),
        [None, None, Some(0)]
    );
    assert_eq!(
        leaders(
            "k082-metadata-v0-replica-unavailable",
            ["repl", "follow"],
            [at("repl", 0), at("follow", 0), at("follow", 1)],
        ),
        [Some(0), Some(0), None]
    );
}
