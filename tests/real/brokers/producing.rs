//! `kzc produce`, `TopicProducer`, and clients that detect the version of a broker.

use std::assert_matches;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kafka_zk_consumer::net::{
    OutgoingMessage, Partitioner, ProtocolVersion, SimpleConsumer, SimpleConsumerOptions,
    TopicProducer,
};
use kafka_zk_consumer::protocol::{FetchRequest, MessageAndOffset, OffsetTime};
use kafka_zk_consumer::{Error, TopicPartition};

use crate::kit::{Coordinators, broker_config, kzc_command};
use crate::scenarios::sending::send_and_read;
use crate::servers::run_kcat;
use crate::support::*;

const TOPIC: &str = "orders";
const CODECS: [&str; 4] = ["none", "gzip", "snappy", "lz4"];
const HEADER: &[&str] = &["--header", "trace=7"];

pub(crate) fn kzc_produces_what_the_broker_can_store(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic(TOPIC, 1, 1);
    // These brokers do not support ApiVersions.
    let fallback = match version {
        KafkaVersion::V0_8_2_2 => Some("0.8.2.2"),
        KafkaVersion::V0_9_0_1 => Some("0.9.0.1"),
        _ => None,
    };
    let has_headers = version >= KafkaVersion::V0_11_0_3;
    let has_time = version >= KafkaVersion::V0_10_2_2;
    check(&cluster.broker_list(), fallback, has_time, has_headers);
    cluster.create_topic("large", 1, 1);
    check_large_input(&cluster.broker_list(), fallback);
}

/// Writes more lines than one message set holds.
fn check_large_input(brokers: &str, fallback: Option<&str>) {
    let lines: String = (0..150_000).map(|number| format!("{number}\n")).collect();
    let line = format!("produce --broker {brokers} --topic large --compression lz4");
    let mut kzc = kzc_command();
    let kzc = kzc.args(line.split(' ')).write_stdin(lines.clone());
    kzc.assert().success();
    let arguments = ["-C", "-t", "large", "-o", "beginning", "-eq"];
    assert!(run_kcat(brokers, fallback, &arguments, "") == lines);
}

/// Runs the scenario of the other brokers, and sends a message without a key to a compacted topic.
fn send_without_zookeeper(version: &'static str) {
    let node = KRaftNode::start(version);
    node.create(TOPIC, 3);
    let config = broker_config(&node.servers(), "readers");
    send_and_read(config.clone(), &node.address());

    node.open()
        .create_topic_with("table", 1, &[("cleanup.policy", "compact")])
        .unwrap();
    wait_until(LIMIT, "its leader", || node.open().leaders("table").is_ok());
    let producer = TopicProducer::connect(&config.build().unwrap(), "table", Partitioner::Murmur2);
    let mut messages = vec![OutgoingMessage::new(Some(b"key"), None); 20];
    messages[13] = OutgoingMessage::new(None, None);
    let result = producer.unwrap().send(messages);
    assert_matches!(result, Err(Error::MessageRejected { index: 13, .. }));
}

mod on_1_1_1 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn producer_sends_no_headers_to_a_topic_of_an_old_format() {
        let cluster = RealCluster::start(KafkaVersion::V1_1_1, 1);
        cluster.create_topic_with(TOPIC, 1, 1, &[("message.format.version", "0.10.2")]);
        let config = broker_config(&cluster.addresses(), "unused")
            .build()
            .unwrap();
        let mut producer = TopicProducer::connect(&config, TOPIC, Partitioner::Murmur2).unwrap();
        let message = OutgoingMessage::new(None, Some(b"value"));
        producer.send([&message]).unwrap();
        producer.set_timeout(Duration::from_secs(3));
        let error = producer
            .send([message.with_header("trace", None)])
            .unwrap_err();
        assert!(error.chain().contains("message.format.version"), "{error}");
    }
}

mod on_4_0_0 {
    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn producer_sends_what_the_broker_can_store() {
        super::send_without_zookeeper("4.0.0");
    }
}

mod on_4_4_0 {
    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn producer_sends_what_the_broker_can_store() {
        super::send_without_zookeeper("4.4.0");
    }

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn kzc_produces_what_the_broker_can_store() {
        let node = crate::support::KRaftNode::start("4.4.0");
        super::check(&node.address(), None, true, true);
    }
}

/// Writes a message with each codec, and reads them with two clients.
fn check(brokers: &str, fallback: Option<&str>, has_time: bool, has_headers: bool) {
    let before = now();
    for codec in CODECS {
        let header = if has_headers { HEADER } else { &[] };
        let (is_success, stderr) = produce(brokers, codec, header);
        assert!(is_success, "{codec}: {stderr}");
    }
    let times = before..=now();
    if !has_headers {
        let (is_success, stderr) = produce(brokers, "none", HEADER);
        let is_clear = stderr.contains("before Kafka 0.11");
        assert!(!is_success && is_clear, "{stderr}");
    }

    let header = if has_headers { "trace=7" } else { "" };
    let expected = CODECS.map(|codec| format!("key {codec} {header}\n"));
    let messages = fetch_all(brokers);
    assert_eq!(messages.iter().map(line).collect::<Vec<_>>(), expected);
    for message in &messages {
        let time = message.timestamp.map(|timestamp| timestamp.millis);
        let is_right = time.map(|time| times.contains(&time));
        assert_eq!(is_right, has_time.then_some(true), "{time:?}");
    }

    let arguments = ["-C", "-t", TOPIC, "-o", "beginning", "-eq"];
    let arguments = [&arguments[..], &["-f", "%k %s %h\n"]].concat();
    let read = run_kcat(brokers, fallback, &arguments, "");
    assert_eq!(read, expected.concat());

    // A broker's address is enough for one partition, in every version.
    let line = format!(
        "consume --broker {brokers} --topic {TOPIC} --partition 0 --offset -2 --exit-at-end"
    );
    let mut kzc = kzc_command();
    let last = kzc.args(line.split(' ')).assert();
    last.success().stdout("snappy\nlz4\n");
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn reading_a_missing_partition_creates_no_topic() {
    let settings = [("auto.create.topics.enable", "true")];
    let cluster = RealCluster::start_with(KafkaVersion::V0_8_2_2, 1, &settings);
    cluster.create_topic(TOPIC, 1, 1);
    let line = format!(
        "consume --broker {} --topic typo --partition 0",
        cluster.broker_list()
    );
    let mut kzc = kzc_command();
    kzc.args(line.split(' ')).assert().code(1);
    assert_eq!(
        cluster.shell().children("/brokers/topics").unwrap(),
        [TOPIC]
    );
}

/// Returns whether `kzc produce` succeeded, and standard error.
fn produce(brokers: &str, codec: &str, header: &[&str]) -> (bool, String) {
    let output = kzc_command()
        .args(["produce", "--broker", brokers, "--topic", TOPIC])
        .args(["--key-separator", ":", "--compression", codec])
        .args(["--partitioner", "hash-code"])
        .args(header)
        .write_stdin(format!("key:{codec}\n"))
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    (output.status.success(), stderr)
}

/// Reads all messages of the only partition with default options.
fn fetch_all(brokers: &str) -> Vec<MessageAndOffset> {
    let consumer = SimpleConsumer::new(brokers.parse().unwrap(), SimpleConsumerOptions::default());
    let consumer = consumer.unwrap();
    let partition = TopicPartition::new(TOPIC, 0);
    let offset = |time| consumer.earliest_or_latest_offset(&partition, time);
    assert_eq!(offset(OffsetTime::Earliest).unwrap(), 0);
    assert_eq!(offset(OffsetTime::Latest).unwrap(), 4);
    let request = FetchRequest::default().fetch(partition, 0, 10_000);
    let fetched = consumer.fetch(&request).unwrap().partitions.remove(0);
    fetched.message_set.messages().map(Result::unwrap).collect()
}

/// Formats key, value and headers like kcat.
fn line(message: &MessageAndOffset) -> String {
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
    let headers = message.headers();
    let headers: Vec<String> = headers
        .map(|header| format!("{}={}", header.name, text(header.value)))
        .collect();
    let (key, value) = (message.key.as_deref(), message.value.as_deref());
    format!("{} {} {}\n", text(key), text(value), headers.join(","))
}

fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    i64::try_from(now.as_millis()).unwrap()
}

#[test]
fn version_probes_do_not_disturb_a_0_9_broker() {
    // After an ApiVersions request, a 0.9 broker loses simultaneous requests of other clients.
    const TIMEOUT: Duration = Duration::from_secs(20);
    let cluster = RealCluster::start(KafkaVersion::V0_9_0_1, 1);
    cluster.create_topic(TOPIC, 1, 1);
    let client = |broker_version| {
        let options = SimpleConsumerOptions {
            socket_timeout: TIMEOUT,
            broker_version,
            ..SimpleConsumerOptions::default()
        };
        SimpleConsumer::new(cluster.broker_list().parse().unwrap(), options).unwrap()
    };
    // Ends with the last probing thread, even after a panic.
    let probing = Arc::new(());
    let is_probing = Arc::downgrade(&probing);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let consumer = client(ProtocolVersion::V0_9);
                while is_probing.strong_count() > 0 {
                    let began = Instant::now();
                    consumer.topic_metadata(&[TOPIC]).unwrap();
                    assert!(began.elapsed() < TIMEOUT, "a request without a response");
                }
            });
        }
        for probing in [(); 4].map(|()| Arc::clone(&probing)) {
            scope.spawn(|| {
                let _probing = probing;
                for _ in 0..100 {
                    let consumer = client(ProtocolVersion::Probe);
                    consumer.topic_metadata(&[TOPIC]).unwrap();
                }
            });
        }
        drop(probing);
    });
}

/// A broker never responds to the first bytes of a ZooKeeper client.
pub(crate) fn names_a_broker_port_used_for_zookeeper(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    let address = cluster.broker_list();
    let output = kzc_command()
        .args(["consume", "--topic", "orders", "--zookeeper", &address])
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let reason = format!("{address} is a Kafka broker, not ZooKeeper");
    assert!(stderr.contains(&reason), "{stderr}");
}
