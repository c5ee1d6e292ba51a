//! Commits without retries, and commits with a `SimpleConsumer`.

use std::assert_matches;
use std::time::Duration;

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{Api, EmbeddedCluster, ResponseFault};
use kafka_zk_consumer::net::{ProtocolVersion, SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::{
    FetchedOffset, OffsetCommitPartition, OffsetCommitRequest, OffsetFetchRequest,
};
use kafka_zk_consumer::{ConsumerConfigBuilder, Error, embedded};

use crate::kit::*;
use crate::support::*;

/// The version that the client assumes, and that of the broker.
const BROKERS: [(ProtocolVersion, embedded::BrokerVersion); 5] = [
    (ProtocolVersion::V0_8, embedded::BrokerVersion::V0_8_2),
    (ProtocolVersion::V0_9, embedded::BrokerVersion::V0_9_0),
    (ProtocolVersion::V0_10, embedded::BrokerVersion::V0_10_2),
    (ProtocolVersion::V0_10, embedded::BrokerVersion::V2_3),
    (ProtocolVersion::Probe, embedded::BrokerVersion::V0_8_2),
];

#[test]
fn stores_metadata_of_a_simple_consumer() {
    for (known, version) in BROKERS {
        let cluster = cluster(version);
        let client = coordinator(&cluster, known);
        wait_until(LIMIT, "a successful commit", || {
            commit_with_metadata(&client, 7, "after the invoice".to_owned()).is_none()
        });
        let too_large = commit_with_metadata(&client, 8, "x".repeat(4097));
        assert_eq!(too_large, Some(ErrorCode::OffsetMetadataTooLarge));
        let found = fetched(&client, OffsetsStorage::Kafka);
        assert_eq!(found[0].offset, Some(7), "{version}");
        assert_eq!(found[0].metadata.as_deref(), Some("after the invoice"));
        assert_eq!(found[1].offset, None);

        let connector = connect(in_kafka(&cluster));
        connector.commit_offsets_for([(orders(0), 9)]).unwrap();
        let found = fetched(&client, OffsetsStorage::Kafka);
        assert_eq!(found[0].offset, Some(9));
        assert_eq!(found[0].metadata.as_deref(), Some(""));
    }
}

#[test]
fn simple_consumer_uses_the_given_offset_storage() {
    for (known, version) in BROKERS {
        let cluster = cluster(version);
        let client = coordinator(&cluster, known);
        let commit = |number: i32, offset: i64, storage| {
            let request = OffsetCommitRequest {
                group: "g".to_owned(),
                partitions: vec![OffsetCommitPartition {
                    topic_partition: orders(number),
                    offset,
                    timestamp: None,
                    metadata: Some(String::new()),
                }],
                ..OffsetCommitRequest::default()
            };
            let response = client.commit_offsets(&request, storage).unwrap();
            response.partitions[0].error
        };
        assert_eq!(commit(0, 5, OffsetsStorage::ZooKeeper), None, "{version}");
        wait_until(LIMIT, "a successful commit", || {
            commit(1, 6, OffsetsStorage::Kafka).is_none()
        });
        assert_eq!(stored(&cluster, 0), Some(5));
        assert_eq!(stored(&cluster, 1), None);
        assert_eq!(offsets(&client, OffsetsStorage::ZooKeeper), [Some(5), None]);
        assert_eq!(offsets(&client, OffsetsStorage::Kafka), [None, Some(6)]);
    }
}

#[test]
fn sends_a_commit_without_retries_once() {
    let cluster = cluster(embedded::BrokerVersion::V0_8_2);
    produce_numbers(&cluster, "orders", 2, 0..10);
    let connector = connect(in_kafka(&cluster).offsets_commit_max_retries(0));
    let mut stream = only_stream(&connector, "orders");
    next(&mut stream).unwrap();
    wait_until(LIMIT, "a successful commit", || stream.commit().is_ok());
    // A commit of unchanged offsets would send no request.
    for _ in 0..2 {
        next(&mut stream).unwrap();
    }
    let loading = ResponseFault::Error(ErrorCode::CoordinatorLoadInProgress);
    for _ in 0..2 {
        cluster
            .spoil_response(0, Api::OffsetCommit, loading)
            .unwrap();
    }
    for left in [1, 0] {
        let error = connector.commit_offsets().unwrap_err();
        assert_matches!(error, Error::CommitFailed { .. });
        assert_eq!(cluster.responses_to_spoil(0).unwrap(), left);
    }
    assert!(!connector.commit_offsets().unwrap().is_empty());
}

fn cluster(version: embedded::BrokerVersion) -> EmbeddedCluster {
    let cluster = quick_cluster().version(version).offsets_topic(1, 1);
    cluster.topic("orders", 2, 1).start().unwrap()
}

fn in_kafka(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    steady_config(cluster, "g")
        .offsets_storage(OffsetsStorage::Kafka)
        .dual_commit_enabled(false)
        .offsets_channel_backoff(Duration::from_millis(50))
        .offsets_commit_max_retries(100)
        .auto_commit_enable(false)
}

/// Finds the group's coordinator and connects to it.
fn coordinator(cluster: &EmbeddedCluster, broker_version: ProtocolVersion) -> SimpleConsumer {
    let options = || SimpleConsumerOptions {
        broker_version,
        ..SimpleConsumerOptions::default()
    };
    let any = SimpleConsumer::new(cluster.bootstrap().remove(0), options()).unwrap();
    let mut found = None;
    wait_until(LIMIT, "a coordinator", || {
        found = any.find_coordinator("g").unwrap().coordinator;
        found.is_some()
    });
    SimpleConsumer::new(found.unwrap().address, options()).unwrap()
}

/// Offsets of partitions 0 and 1.
fn fetched(client: &SimpleConsumer, storage: OffsetsStorage) -> Vec<FetchedOffset> {
    let request = OffsetFetchRequest {
        group: "g".to_owned(),
        partitions: Some(vec![orders(0), orders(1)]),
    };
    client.fetch_offsets(&request, storage).unwrap().partitions
}

fn offsets(client: &SimpleConsumer, storage: OffsetsStorage) -> [Option<i64>; 2] {
    let fetched = fetched(client, storage);
    [fetched[0].offset, fetched[1].offset]
}

/// Commits an offset of partition 0 with metadata.
fn commit_with_metadata(
    client: &SimpleConsumer,
    offset: i64,
    metadata: String,
) -> Option<ErrorCode> {
    let request = OffsetCommitRequest {
        group: "g".to_owned(),
        partitions: vec![OffsetCommitPartition {
            topic_partition: orders(0),
            offset,
            timestamp: None,
            metadata: Some(metadata),
        }],
        ..OffsetCommitRequest::default()
    };
    let response = client.commit_offsets(&request, OffsetsStorage::Kafka);
    response.unwrap().partitions[0].error
}
