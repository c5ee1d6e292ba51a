//! Reads a topic with a `TopicScan`.

use std::time::SystemTime;

use kafka_zk_consumer::net::{
    OutgoingMessage, Partitioner, SyncProducer, SyncProducerOptions, TopicProducer,
};
use kafka_zk_consumer::protocol::MessageFormat;
use kafka_zk_consumer::{Checkpoint, ConsumerConfig, ConsumerConfigBuilder, Error, TopicScan};

use crate::kit::old_logs::system_time;
use crate::kit::*;
use crate::support::*;

pub(crate) fn scan_reads_a_window_unless_timestamps_are_missing(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, 3, 1);
    let config = zookeeper_config(&cluster.connect_string(), GROUP)
        .build()
        .unwrap();
    let mut producer = TopicProducer::connect(&config, TOPIC, Partitioner::HashCode).unwrap();
    // Retention would delete much older messages.
    let first = epoch_millis() - 60_000;
    // The third partition stays empty.
    for (time, value) in (first..).zip(["a", "b", "c", "d", "e", "f"]) {
        let key = (time % 2).to_string();
        let message = OutgoingMessage::new(Some(key.as_bytes()), Some(value.as_bytes()));
        producer.send([message.with_timestamp(time)]).unwrap();
    }
    let client = SyncProducer::new(
        cluster.address(0).parse().unwrap(),
        SyncProducerOptions::default(),
    );
    let has_timestamps = client.unwrap().message_format().unwrap() > MessageFormat::V0;

    for config in [
        ConsumerConfig::builder().zookeeper_connect(cluster.connect_string()),
        ConsumerConfig::builder().bootstrap_servers(cluster.broker_list()),
    ] {
        let read = |scan: &TopicScan| -> Result<String, Error> {
            let stream = scan.open(config.clone())?;
            let mut values = Vec::from_iter(stream.map(|it| value(&it.unwrap())));
            values.sort();
            Ok(values.concat())
        };
        let whole = TopicScan::new(TOPIC);
        assert_eq!(read(&whole).unwrap(), "abcdef", "{config:?}");
        let since = whole.clone().since(system_time(first + 2));
        for (scan, method, right) in [
            (whole.until(SystemTime::now()), "until", "abcdef"),
            (since.clone(), "since", "cdef"),
            (since.until(system_time(first + 5)), "until", "cde"),
        ] {
            println!("{scan:?} with {config:?}");
            match (read(&scan), has_timestamps) {
                (Ok(values), true) => assert_eq!(values, right),
                (Err(Error::InvalidArgument { name, reason, .. }), false) => {
                    assert_eq!(name, method);
                    assert!(reason.contains("needs Kafka 0.10.1"), "{reason}");
                }
                (result, _) => panic!("{result:?}"),
            }
        }
    }
}

/// The scans change between ZooKeeper and `bootstrap.servers`.
pub(crate) fn scans_continue_a_checkpoint_until_a_recreation(version: impl Version) {
    let cluster = version.start(2);
    cluster.create_topic(TOPIC, 1, 2);
    let with_zookeeper = ConsumerConfig::builder().zookeeper_connect(cluster.connect_string());
    let without = ConsumerConfig::builder().bootstrap_servers(cluster.broker_list());
    let read = |checkpoint: &mut Checkpoint, config: &ConsumerConfigBuilder| {
        let mut stream = TopicScan::new(TOPIC)
            .after(checkpoint.clone())
            .open(config.clone())?;
        let mut values = Vec::from_iter(stream.by_ref().map(|it| value(&it.unwrap())));
        *checkpoint = stream.checkpoint()?;
        println!("{checkpoint}");
        values.sort();
        Ok::<_, Error>(values.concat())
    };
    let checkpoint = &mut Checkpoint::default();
    cluster.produce(TOPIC, 0, &["a", "b"]);
    assert_eq!(read(checkpoint, &with_zookeeper).unwrap(), "ab");

    // A clean election begins another leader epoch.
    cluster.wait_for_isr(TOPIC, 1, 2);
    cluster.move_leader(TOPIC, 0, 1 - cluster.leader(TOPIC, 0));
    cluster.produce(TOPIC, 0, &["c"]);
    assert_eq!(read(checkpoint, &without).unwrap(), "c");
    cluster.add_partitions(TOPIC, 2, 2);
    cluster.produce(TOPIC, 1, &["d"]);
    assert_eq!(read(checkpoint, &with_zookeeper).unwrap(), "d");
    assert_eq!(read(checkpoint, &without).unwrap(), "");

    cluster.delete_topic(TOPIC);
    cluster.create_topic(TOPIC, 1, 2);
    cluster.produce(TOPIC, 0, &["w", "x", "y", "z"]);
    let error = read(checkpoint, &with_zookeeper).unwrap_err().to_string();
    assert!(error.contains("was deleted and created again"), "{error}");
    checkpoint.forget(TOPIC);
    assert_eq!(read(checkpoint, &with_zookeeper).unwrap(), "wxyz");
}
