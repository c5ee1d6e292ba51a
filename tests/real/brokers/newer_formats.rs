//! Timestamps, headers, zstd and transactions of message formats 1 and 2.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka_zk_consumer::MessageStream;
use kafka_zk_consumer::configuration::IsolationLevel;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{OffsetTime, Timestamp, TimestampType};

use crate::kit::*;
use crate::support::*;

/// The topic chooses between the producer's and the broker's timestamp. Format 0 has none.
pub(crate) fn timestamps_follow_the_topic_configuration(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    let has_time = version >= KafkaVersion::V0_10_2_2;
    let topics = [
        ("made", TimestampType::CreateTime),
        ("appended", TimestampType::LogAppendTime),
    ];
    let topics = &topics[..if has_time { 2 } else { 1 }];
    for (topic, timestamp_type) in topics {
        let settings = match timestamp_type {
            TimestampType::CreateTime => [].as_slice(),
            TimestampType::LogAppendTime => &[("message.timestamp.type", "LogAppendTime")],
        };
        cluster.create_topic_with(topic, 1, 1, settings);
        let before = now();
        let brokers = cluster.broker_list();
        ConsoleProducer::produce(version, &brokers, topic, "gzip", &["a", "b"]);
        let after = now();
        let connector = connect(zookeeper_config(&cluster.connect_string(), topic));
        let mut stream = only_stream(&connector, topic);
        for _ in 0..2 {
            let message = stream.next().unwrap().unwrap();
            let Some(Timestamp {
                millis,
                timestamp_type: found,
            }) = message.timestamp()
            else {
                assert!(!has_time, "{message:?}");
                continue;
            };
            assert!(
                has_time && (before..=after).contains(&millis),
                "{message:?}"
            );
            assert_eq!(found, *timestamp_type);
        }
        shut_down(&connector);
    }
}

fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(now.as_millis()).unwrap()
}

pub(crate) fn delivers_headers_in_order(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 1, 1);
    let headers: [(&str, Option<&[u8]>); 4] = [
        ("trace", Some(b"1")),
        ("trace", Some(b"2")),
        ("null", None),
        ("", Some(b"")),
    ];
    let batch = RecordBatch::default()
        .record("with", &headers)
        .record("without", &[]);
    BrokerConnection::open(&cluster.broker_list())
        .and_then(|mut broker| broker.produce_batch("orders", 0, None, &batch.encode(None)))
        .unwrap();
    let connector = connect(zookeeper_config(&cluster.connect_string(), "g"));
    let mut stream = only_stream(&connector, "orders");
    let with = stream.next().unwrap().unwrap();
    let found: Vec<_> = with.headers().collect();
    let found: Vec<_> = found.iter().map(|h| (h.name.as_ref(), h.value)).collect();
    assert_eq!(found, headers);
    let without = stream.next().unwrap().unwrap();
    assert_eq!(without.headers().count(), 0);
    shut_down(&connector);
}

pub(crate) fn delivers_zstd_messages_of_kafkas_producer(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("words", 1, 1);
    let lines: Vec<String> = (0..50).map(|n| n.to_string()).collect();
    let words: Vec<&str> = lines.iter().map(String::as_str).collect();
    ConsoleProducer::produce(version, &cluster.broker_list(), "words", "zstd", &words);
    let (connector, reader) =
        join_reading(zookeeper_config(&cluster.connect_string(), "g"), &["words"]);
    reader.wait_for_numbers("words", 0, 0..50);
    reader.leave(&connector);
}

pub(crate) fn read_committed_hides_open_and_aborted_transactions(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 1, 1);
    begin(&cluster, "aborted", &["x", "y"]).abort();
    wait_for_end(&cluster, 3);
    begin(&cluster, "committed", &["0", "1"]).commit();
    wait_for_end(&cluster, 6);
    cluster.produce("orders", 0, &["2"]);
    let open = begin(&cluster, "open", &["3"]);
    cluster.produce("orders", 0, &["4"]);

    let settings = zookeeper_config(&cluster.connect_string(), "g");
    let connector = connect(settings);
    let mut stream = only_stream(&connector, "orders");
    assert_next(&mut stream, 3, b"0");
    assert_next(&mut stream, 4, b"1");
    assert_next(&mut stream, 6, b"2");
    // Messages after an open transaction are held back until it ends.
    let batch = stream.next_batch(Duration::from_secs(1)).unwrap();
    assert!(batch.is_some_and(|batch| batch.is_empty()));
    open.commit();
    assert_next(&mut stream, 7, b"3");
    assert_next(&mut stream, 8, b"4");
    shut_down(&connector);
}

#[track_caller]
fn assert_next(stream: &mut MessageStream, offset: i64, value: &[u8]) {
    let message = stream.next().unwrap().unwrap();
    assert_eq!((message.offset(), message.value()), (offset, Some(value)));
}

/// A marker uses an offset, which is committed like any other.
pub(crate) fn delivers_transactions_without_their_markers(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 1, 1);
    begin(&cluster, "first", &["0", "1", "2"]).commit();
    wait_for_end(&cluster, 4);
    begin(&cluster, "second", &["3", "4"]).abort();
    wait_for_end(&cluster, 7);
    cluster.produce("orders", 0, &["5"]);
    let open = begin(&cluster, "third", &["6"]);

    let config = zookeeper_config(&cluster.connect_string(), "g")
        .isolation_level(IsolationLevel::ReadUncommitted);
    let (connector, reader) = join_reading(config, &["orders"]);
    reader.wait_for_numbers("orders", 0, 0..7);
    assert_eq!(reader.offsets("orders", 0), [0, 1, 2, 4, 5, 7, 8]);
    open.commit();
    wait_for_end(&cluster, 10);
    cluster.produce("orders", 0, &["7"]);
    reader.wait_for_numbers("orders", 0, 0..8);
    reader.leave(&connector);
    assert_eq!(stored_offset(&cluster.shell(), "g", "orders", 0), Some(11));
}

pub(crate) fn begin(cluster: &RealCluster, id: &str, values: &[&str]) -> Transaction {
    let batch = RecordBatch::of(values);
    Transaction::of(&cluster.broker_list(), id, "orders", 0, &batch)
}

/// Waits until the log end reaches `end`.
pub(crate) fn wait_for_end(cluster: &RealCluster, end: i64) {
    let address = cluster.broker_list().parse().unwrap();
    let consumer = SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap();
    wait_until(LIMIT, "a marker in the log", || {
        let latest = consumer.earliest_or_latest_offset(&orders(0), OffsetTime::Latest);
        latest.unwrap() == end
    });
}
