//! Real brokers with an authorizer, and embedded brokers that deny as they do.

use std::assert_matches;

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{AccessRight, BrokerVersion};
use kafka_zk_consumer::net::{ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{ErrorCode, OffsetTime};
use kafka_zk_consumer::protocol::{FetchRequest, ListOffsetsRequest, OffsetFetchRequest};
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Error, TopicPartition};

use crate::kit::*;
use crate::support::*;

/// Each resource with the right that the client lacks.
const DENIALS: [(&str, AccessRight); 4] = [
    ("hidden", AccessRight::DescribeTopic),
    ("listed", AccessRight::ReadTopic),
    ("hidden-group", AccessRight::DescribeGroup),
    ("listed-group", AccessRight::ReadGroup),
];

const TOPICS: [&str; 3] = ["open", "hidden", "listed"];

const SETTINGS: [(&str, &str); 3] = [
    (
        "authorizer.class.name",
        "kafka.security.auth.SimpleAclAuthorizer",
    ),
    ("allow.everyone.if.no.acl.found", "true"),
    ("auto.create.topics.enable", "true"),
];

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn embedded_brokers_deny_as_kafka_0_11_and_4_4() {
    let old = RealCluster::start_with(KafkaVersion::V0_11_0_3, 1, &SETTINGS);
    compare(&old.addresses()[0], BrokerVersion::V0_11_0);
    drop(old);
    let new = KRaftNode::start_with_authorizer("4.4.0");
    compare(&new.address(), BrokerVersion::V4_4);
}

/// Needs a real broker, because the embedded 2.3 has no request that names a topic without creating it.
#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn a_hidden_topic_is_denied_with_the_address_of_kafka_2_3() {
    let cluster = RealCluster::start_with(KafkaVersion::V2_3_1, 1, &SETTINGS);
    let address = &cluster.addresses()[0];
    let code = || client(address).topic_metadata(&["hidden"]).unwrap().topics[0].error;
    wait_until(LIMIT, "the topic", || code().is_none());
    let mut broker = BrokerConnection::open(address).unwrap();
    broker.allow(1, "other", (2, "hidden"), 8).unwrap();
    wait_until(LIMIT, "the ACL", || code().is_some());
    let config = ConsumerConfig::builder()
        .bootstrap_servers(address)
        .group_id("g");
    let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
    // The second round would find a topic that the first has created.
    for _ in 0..2 {
        let errors = ["hidden", "missing"].map(|it| connector.describe_topics(it).unwrap_err());
        assert_matches!(
            errors,
            [Error::TopicDenied { .. }, Error::UnknownTopic { .. }]
        );
    }
}

fn compare(real: &str, version: BrokerVersion) {
    let embedded = quick_cluster().version(version).offsets_topic(1, 1);
    let embedded = TOPICS
        .iter()
        .fold(embedded, |it, topic| it.topic(*topic, 1, 1));
    let embedded = embedded.start().unwrap();
    let address = &embedded.servers()[0];
    // The brokers create the topics on request.
    wait_until(LIMIT, "topics and offsets without errors", || {
        let codes = [responses(real), responses(address)].concat();
        codes.iter().all(|(_, code)| code.is_none())
    });
    let (mut broker, request) = (
        BrokerConnection::open(real).unwrap(),
        i16::from(version > BrokerVersion::V1_1),
    );
    for (name, right) in DENIALS {
        embedded.set_denied(right, name, true);
        let (topic, group, describe) = (2, 3, 8);
        let (user, kind) = match right {
            AccessRight::DescribeTopic => ("other", topic),
            AccessRight::ReadTopic => ("ANONYMOUS", topic),
            AccessRight::DescribeGroup => ("other", group),
            _ => ("ANONYMOUS", group),
        };
        broker.allow(request, user, (kind, name), describe).unwrap();
    }
    // The brokers apply ACLs in their order, so the last one shows that all are in force.
    broker.allow(request, "other", (3, "last"), 8).unwrap();
    wait_until(LIMIT, "the last ACL", || {
        client(real)
            .find_coordinator("last")
            .unwrap()
            .error
            .is_some()
    });
    assert_eq!(responses(address), responses(real), "{version}");
}

/// Returns the error code of each request, for each topic or group.
fn responses(address: &str) -> Vec<(String, Option<ErrorCode>)> {
    let (client, mut codes) = (client(address), Vec::new());
    for topic in TOPICS {
        let partition = TopicPartition::new(topic, 0);
        let metadata = client.topic_metadata(&[topic]).unwrap();
        codes.push((format!("Metadata {topic}"), metadata.topics[0].error));
        let request = ListOffsetsRequest::default().list(partition.clone(), OffsetTime::Latest);
        let listed = client.offsets_before(&request).unwrap();
        codes.push((format!("ListOffsets {topic}"), listed.partitions[0].error));
        let fetched = client
            .fetch(&FetchRequest::default().fetch(partition.clone(), 0, 100))
            .unwrap();
        codes.push((format!("Fetch {topic}"), fetched.partitions[0].header.error));
        for group in ["open-group", "hidden-group", "listed-group"] {
            let found = client.find_coordinator(group).unwrap();
            codes.push((format!("FindCoordinator {group}"), found.error));
            let request = OffsetFetchRequest {
                group: group.into(),
                partitions: Some(vec![partition.clone()]),
            };
            let stored = client
                .fetch_offsets(&request, OffsetsStorage::Kafka)
                .unwrap();
            let code = stored.error.or_else(|| stored.partitions[0].error);
            codes.push((format!("OffsetFetch {group} {topic}"), code));
        }
    }
    codes
}

fn client(address: &str) -> SimpleConsumer {
    let options = SimpleConsumerOptions {
        broker_version: ProtocolVersion::V0_10,
        ..SimpleConsumerOptions::default()
    };
    SimpleConsumer::new(address.parse().unwrap(), options).unwrap()
}
