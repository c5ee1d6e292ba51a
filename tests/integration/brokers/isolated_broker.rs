//! An embedded broker that is cut off from its cluster, but not from clients.

use std::time::Duration;

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::net::{
    SimpleConsumer, SimpleConsumerOptions, SyncProducer, SyncProducerOptions,
};
use kafka_zk_consumer::protocol::ErrorCode;
use kafka_zk_consumer::protocol::{
    MessageSetBuilder, OffsetTime, ProducePartition, ProduceRequest, RequiredAcks,
};

#[test]
fn isolated_broker_keeps_its_old_view() {
    let cluster = cluster();
    assert_eq!(view(&cluster, 0), (2, Some(0), Some(1)));
    cluster.set_isolated(0, true).unwrap();
    cluster.produce("orders", 0, ["after"]).unwrap();
    assert_eq!(view(&cluster, 0), (2, Some(0), Some(1)));
    assert_eq!(view(&cluster, 1), (1, Some(1), Some(2)));
    let broker = &cluster.describe().brokers[0];
    assert!(broker.is_running && !broker.is_registered);

    cluster.set_isolated(0, false).unwrap();
    assert_eq!(view(&cluster, 0), (2, Some(1), None));
    cluster.move_leader("orders", 0, 0).unwrap();
    assert_eq!(view(&cluster, 0), (2, Some(0), Some(2)));
}

#[test]
fn isolated_broker_replicates_nothing() {
    let cluster = cluster();
    cluster.set_isolated(0, true).unwrap();
    assert_eq!(produce(&cluster, RequiredAcks::Leader), None);
    let error = produce(&cluster, RequiredAcks::All);
    assert_eq!(error, Some(ErrorCode::RequestTimedOut));
    assert_eq!(view(&cluster, 0).2, Some(1));
    assert_eq!(view(&cluster, 1).2, Some(1));
}

#[test]
fn a_crash_ends_the_isolation() {
    let cluster = cluster();
    cluster.set_isolated(0, true).unwrap();
    assert!(cluster.restart(0).is_err());
    cluster.kill(0).unwrap();
    assert!(cluster.set_isolated(0, true).is_err());
    cluster.restart(0).unwrap();
    assert_eq!(view(&cluster, 0), (2, Some(1), None));
}

/// Starts two brokers. Broker 0 leads a partition with one message.
fn cluster() -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.brokers(2).start().unwrap();
    cluster
        .create_assigned_topic("orders", &[vec![0, 1]])
        .unwrap();
    cluster.produce("orders", 0, ["before"]).unwrap();
    cluster
}

/// Returns the number of brokers, the leader and the log end, as `broker` reports them.
fn view(cluster: &EmbeddedCluster, broker: usize) -> (usize, Option<i32>, Option<i64>) {
    let address = cluster.bootstrap().remove(broker);
    let client = SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap();
    let metadata = client.topic_metadata(&["orders"]).unwrap();
    let leader = metadata.topics[0].partitions[0].leader;
    let end =
        client.earliest_or_latest_offset(&TopicPartition::new("orders", 0), OffsetTime::Latest);
    (metadata.brokers.len(), leader, end.ok())
}

/// Sends one message to broker 0.
fn produce(cluster: &EmbeddedCluster, acks: RequiredAcks) -> Option<ErrorCode> {
    let mut set = MessageSetBuilder::new();
    set.message(0, None, Some(b"lost")).unwrap();
    let request = ProduceRequest {
        transactional_id: None,
        acks,
        timeout: Duration::from_millis(50),
        partitions: vec![ProducePartition {
            topic_partition: TopicPartition::new("orders", 0),
            message_set: set.build().unwrap(),
        }],
    };
    let address = cluster.bootstrap().remove(0);
    let producer = SyncProducer::new(address, SyncProducerOptions::default()).unwrap();
    producer.send(&request).unwrap().unwrap().partitions[0].error
}
