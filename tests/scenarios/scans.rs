//! Reads a topic with a `TopicScan`.

use std::time::SystemTime;

use kafka_zk_consumer::net::{
    OutgoingMessage, Partitioner, SyncProducer, SyncProducerOptions, TopicProducer,
};
use kafka_zk_consumer::protocol::MessageFormat;
use kafka_zk_consumer::{ConsumerConfig, Error, TopicScan};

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
                (Err(Error::InvalidArgument { name, reason }), false) => {
                    assert_eq!(name, method);
                    assert!(reason.contains("needs Kafka 0.10.1"), "{reason}");
                }
                (result, _) => panic!("{result:?}"),
            }
        }
    }
}
