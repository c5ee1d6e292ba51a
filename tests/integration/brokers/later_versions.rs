//! Embedded brokers from 0.10 on, and rolling upgrades.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{FetchRequest, MessageFormat, NewMessage, OffsetTime};
use kafka_zk_consumer::{ConsumerConnector, StreamError, TopicPartition};

use crate::kit::*;
use crate::support::*;

const FIRST_TIME: i64 = 1_000_000;

fn cluster(version: BrokerVersion) -> EmbeddedCluster {
    let builder = quick_cluster().version(version).topic("orders", 1, 1);
    builder.log_segment_bytes(1_000).start().unwrap()
}

/// Appends messages with timestamps one second apart.
fn produce_seconds(cluster: &EmbeddedCluster, count: i64) {
    for number in 0..count {
        let value = number.to_string();
        let message = NewMessage {
            value: Some(value.as_bytes()),
            timestamp: Some(FIRST_TIME + 1_000 * number),
            headers: &[("number", Some(value.as_bytes())), ("none", None)],
            ..NewMessage::default()
        };
        cluster.produce_messages("orders", 0, [message]).unwrap();
    }
}

fn find(connector: &ConsumerConnector, time: OffsetTime) -> i64 {
    connector.offsets_for_times([(orders(0), time)]).unwrap()[0].1
}

#[test]
fn start_by_time_uses_message_timestamps_if_stored() {
    for version in [BrokerVersion::V0_10_2, BrokerVersion::V2_3] {
        let cluster = cluster(version);
        produce_seconds(&cluster, 30);
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = only_stream(&connector, "orders");
        assert_eq!(next(&mut stream).unwrap().offset(), 0);
        for (millis, offset) in [(0, 0), (9_000, 9), (9_001, 10), (29_000, 29), (29_001, 30)] {
            let time = OffsetTime::Timestamp(FIRST_TIME + millis);
            assert_eq!(find(&connector, time), offset, "{version}: {millis}");
        }
        assert_eq!(find(&connector, OffsetTime::Timestamp(0)), 0);
        assert_eq!(find(&connector, OffsetTime::Latest), 30);
        let time = OffsetTime::Timestamp(FIRST_TIME + 10_500);
        let offset = find(&connector, time);
        assert_eq!(offset, 11);
        connector.seek(&orders(0), offset).unwrap();
        let message = next(&mut stream).unwrap();
        assert_eq!(message.offset(), 11);
        assert_eq!(message.timestamp().unwrap().millis, FIRST_TIME + 11_000);
    }
}

#[test]
fn start_by_time_uses_file_times_without_timestamps() {
    // Brokers from 0.10.1 on return error 43 for logs in format 0.
    for (version, format) in [
        (BrokerVersion::V0_9_0, MessageFormat::V0),
        (BrokerVersion::V0_10_2, MessageFormat::V0),
        (BrokerVersion::V2_3, MessageFormat::V0),
    ] {
        let builder = quick_cluster().version(version).message_format(format);
        let cluster = builder.topic("orders", 1, 1).start().unwrap();
        produce_seconds(&cluster, 10);
        let connector = connect(steady_config(&cluster, "g"));
        let mut stream = only_stream(&connector, "orders");
        assert_eq!(next(&mut stream).unwrap().offset(), 0);
        let is_young = OffsetTime::Timestamp(FIRST_TIME);
        assert_eq!(find(&connector, is_young), 0, "{version}: all is younger");
        let far = OffsetTime::Timestamp(4_102_444_800_000);
        assert_eq!(find(&connector, far), 10, "{version}: all is older");
    }
}

#[test]
fn only_old_brokers_need_a_fetch_size_for_large_messages() {
    // KAFKA-994: the same bad message was queued again and again.
    let large = "x".repeat(5_000);
    for version in BrokerVersion::VARIANTS
        .iter()
        .copied()
        .filter(|it| *it < BrokerVersion::V4_4)
    {
        let cluster = quick_cluster().version(version).topic("orders", 1, 1);
        let cluster = cluster.start().unwrap();
        cluster.produce("orders", 0, ["first"]).unwrap();
        cluster.produce("orders", 0, [&large]).unwrap();
        cluster.produce("orders", 0, ["last"]).unwrap();
        let connector = connect(steady_config(&cluster, "g").fetch_message_max_bytes(1_000));
        let mut stream = only_stream(&connector, "orders");
        assert_eq!(next(&mut stream).unwrap().offset(), 0);
        if version < BrokerVersion::V0_10_2 {
            let error = next(&mut stream).unwrap_err();
            let timestamp = 8 * u64::from(version == BrokerVersion::V0_10_0);
            let is_too_large = matches!(
                error,
                StreamError::TooLarge { offset: 1, needed: Some(needed), .. }
                    if needed == 5_026 + timestamp
            );
            assert!(is_too_large, "{version}: {error}");
            connector.skip_bad_message(&orders(0)).unwrap();
            assert_eq!(next(&mut stream).unwrap().offset(), 2);
        } else {
            let sizes = [0; 2].map(|_| next(&mut stream).unwrap().value().unwrap().len());
            assert_eq!(sizes, [5_000, 4], "{version}");
        }
    }
}

/// Follows Kafka's upgrade guide: restart all brokers with the new version, then change their protocol, then the
/// message format.
#[test]
fn survives_a_rolling_upgrade_from_0_9_0_to_2_3() {
    const PARTITIONS: i32 = 2;
    let cluster = Version::start(BrokerVersion::V0_9_0, 2);
    cluster.create_topic(TOPIC, PARTITIONS, 2).unwrap();
    let journal = Journal::default();
    let config = member_config(&cluster.connect_string(), "a", Duration::from_secs(20));
    let member = Member::join(config, &journal);
    let producer = NumberedProducer::start(&cluster, TOPIC, PARTITIONS, Duration::from_millis(5));
    journal.wait_for_flow(PARTITIONS);
    let state = member.connector.state();

    let session = cluster.zookeeper().local_session();
    let mut registered = BTreeSet::new();
    for version in [
        BrokerVersion::V0_10_2,
        BrokerVersion::V0_10_2,
        BrokerVersion::V2_3,
        BrokerVersion::V2_3,
    ] {
        for id in [0, 1] {
            cluster.stop(id).unwrap();
            cluster.restart_as(id, version).unwrap();
            wait_until(LIMIT, "in-sync replicas", || {
                let partitions = cluster.describe().partitions;
                partitions.iter().all(|partition| partition.isr.len() == 2)
            });
            let node = session.get(&format!("/brokers/ids/{id}")).unwrap().0;
            let node: serde_json::Value = serde_json::from_slice(&node).unwrap();
            registered.insert(node["version"].as_i64().unwrap());
            journal.wait_for_flow(PARTITIONS);
        }
    }
    assert_eq!(
        registered,
        BTreeSet::from([2, 4]),
        "registrations after the first round"
    );

    let written = producer.stop();
    journal.wait_for_all(&written);
    assert_eq!(member.connector.state(), state, "the same generation");
    member.leave();
    journal.assert_without_gap(&written);
    journal.assert_without_repeats();
    check_mixed_log(&cluster);
}

/// Reads the log with a consumer that accepts all formats and with one that requests the oldest.
fn check_mixed_log(cluster: &EmbeddedCluster) {
    let description = cluster.describe();
    let partition = description.partition(TOPIC, 0).unwrap();
    let expected: Vec<i64> = (0..partition.log_end).collect();
    let config =
        zookeeper_config(&cluster.connect_string(), "all").zookeeper_session_timeout(STEADY);
    let (connector, reader) = join_reading(config, &[TOPIC]);
    wait_until(LIMIT, "all messages", || {
        reader.offsets(TOPIC, 0).len() >= expected.len()
    });
    assert_eq!(reader.offsets(TOPIC, 0), expected);
    let values = reader.values(TOPIC, 0);
    shut_down(&connector);
    reader.finish();

    let leader = usize::try_from(partition.leader.unwrap()).unwrap();
    let address = cluster.bootstrap().swap_remove(leader);
    let options = SimpleConsumerOptions {
        broker_version: kafka_zk_consumer::net::ProtocolVersion::V0_8,
        ..SimpleConsumerOptions::default()
    };
    let consumer = SimpleConsumer::new(address, options).unwrap();
    let topic_partition = TopicPartition::new(TOPIC, 0);
    let mut old = Vec::new();
    while old.len() < expected.len() {
        let offset = i64::try_from(old.len()).unwrap();
        let request = FetchRequest::default().fetch(topic_partition.clone(), offset, 10_000);
        let fetched = consumer.fetch(&request).unwrap().partitions.remove(0);
        assert_eq!(fetched.header.error, None);
        let before = old.len();
        for message in fetched.message_set.messages() {
            let message = message.unwrap();
            assert_eq!(message.timestamp, None, "format 0 has none");
            if message.offset >= offset {
                let value = message.value.unwrap().to_vec();
                old.push(String::from_utf8(value).unwrap());
            }
        }
        assert!(old.len() > before, "stuck at {offset}");
    }
    assert_eq!(old, values);
}
