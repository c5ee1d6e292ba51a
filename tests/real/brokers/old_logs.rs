//! Lookups by time in logs with a past, on real and on embedded brokers.

use kafka_zk_consumer::embedded::BrokerVersion;
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::{
    ListOffsetsRequest, MessageFormat, MessageSetBuilder, OffsetTime,
};
use kafka_zk_consumer::{ConsumerConfigBuilder, TopicPartition, TopicScan};

use crate::kit::old_logs::{
    OldBroker, OldCluster, PRESENT, Past, RECENT, UPGRADE, system_time, timed_message,
};
use crate::kit::*;
use crate::support::*;

pub(crate) fn embedded_brokers_find_the_same_times(version: KafkaVersion) {
    let settings = [
        ("log.cleaner.enable", "true"),
        ("log.cleaner.backoff.ms", "300"),
        ("log.cleaner.dedupe.buffer.size", "4194304"),
        ("log.retention.check.interval.ms", "300"),
    ];
    let mut cluster = RealCluster::start_with(version, 1, &settings);
    let real = OldBroker::new(
        cluster.address(0),
        &cluster.broker(0).partition_folder(TOPIC, 0),
    );
    let settings = zookeeper_config(&cluster.connect_string(), GROUP);
    compare(&real, settings, embedded_version(version));
}

/// The node must check the retention often.
pub(crate) fn embedded_brokers_find_the_times_of_kafka_4(node: &KRaftNode) {
    let real = OldBroker::new(node.address(), &node.partition_folder(TOPIC, 0));
    let settings = broker_config(&node.servers(), GROUP);
    compare(&real, settings, BrokerVersion::V4_4);
}

pub(crate) fn retention_excuses_a_late_start(version: KafkaVersion) {
    let cluster =
        RealCluster::start_with(version, 1, &[("log.retention.check.interval.ms", "300")]);
    let settings = zookeeper_config(&cluster.connect_string(), GROUP);
    check_retention(&cluster.address(0), &settings, |topic| {
        cluster.create_topic(topic, 1, 1)
    });
}

/// Reads windows of a topic with the default retention of seven days, which the broker must check often.
pub(crate) fn check_retention(
    address: &str,
    settings: &ConsumerConfigBuilder,
    create: impl Fn(&str),
) {
    let (topic, now) = ("quiet", epoch_millis());
    let days_ago = |days: i64| now - days * 86_400_000;
    let mut broker = BrokerConnection::open(address).unwrap();
    let mut append = |days| {
        let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
        set.add(0, &timed_message("x", days_ago(days))).unwrap();
        let set = set.build().unwrap();
        wait_until(LIMIT, "a leader", || {
            broker.produce_batch(topic, 0, None, set.as_bytes()).is_ok()
        });
    };
    create(topic);
    append(10);
    let client =
        SimpleConsumer::new(address.parse().unwrap(), SimpleConsumerOptions::default()).unwrap();
    wait_until(3 * LIMIT, "retention", || {
        client
            .earliest_or_latest_offset(&TopicPartition::new(topic, 0), OffsetTime::Earliest)
            .ok()
            == Some(1)
    });
    append(1);
    let read = |days| {
        let scan = TopicScan::new(topic).since(system_time(days_ago(days)));
        scan.open(settings.clone())
            .unwrap()
            .collect::<Result<Vec<_>, _>>()
    };
    assert_eq!(read(2).unwrap().len(), 1);
    let error = read(8).unwrap_err().to_string();
    assert!(error.contains("begins after the start time"), "{error}");
}

fn compare(real: &OldBroker, settings: ConsumerConfigBuilder, version: BrokerVersion) {
    let embedded = quick_cluster().version(version).start().unwrap();
    let of_embedded = embedded.consumer_config(GROUP);
    for past in Past::ALL {
        let found = look_up(real, &real.address, settings.clone(), past);
        let imitated = look_up(&embedded, &embedded.address(0), of_embedded.clone(), past);
        assert_eq!(imitated, found, "{past:?}");
        if past == Past::Compacted {
            assert_eq!(found[3], (None, 2), "the broker misses the message");
        }
    }
}

/// Returns for each time the broker's result, and that of the consumer.
fn look_up(
    cluster: &impl OldCluster,
    address: &str,
    settings: ConsumerConfigBuilder,
    past: Past,
) -> [(Option<i64>, i64); 6] {
    let partition = TopicPartition::new(format!("{past:?}"), 0);
    cluster.create_old(partition.topic(), 1, past == Past::Compacted);
    cluster.fill(&partition, past, |it| it.to_string());
    let options = SimpleConsumerOptions::default();
    let broker = SimpleConsumer::new(address.parse().unwrap(), options).unwrap();
    let connector = connect(settings);
    let tomorrow = epoch_millis() + 86_400_000;
    [0, UPGRADE, UPGRADE + 5000, RECENT[1], PRESENT, tomorrow].map(|time| {
        let time = OffsetTime::Timestamp(time);
        let request = ListOffsetsRequest::default().list(partition.clone(), time);
        let listed = broker
            .offsets_before(&request)
            .unwrap()
            .partitions
            .remove(0);
        assert_eq!(listed.error, None);
        let found = connector
            .offsets_for_times([(partition.clone(), time)])
            .unwrap();
        (listed.offset(), found[0].1)
    })
}
