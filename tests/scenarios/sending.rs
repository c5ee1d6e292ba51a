//! Sends messages with a `TopicProducer`, and reads them again.

use std::assert_matches;

use kafka_zk_consumer::configuration::ConsumedOn;
use kafka_zk_consumer::net::{
    OutgoingMessage, Partitioner, SyncProducer, SyncProducerOptions, TopicProducer,
};
use kafka_zk_consumer::protocol::{Codec, MessageFormat};
use kafka_zk_consumer::{ConsumerConfigBuilder, Error, Message};

use crate::kit::*;
use crate::support::*;

pub(crate) fn producer_sends_what_the_broker_can_store(version: impl Version) {
    let cluster = version.start(1);
    cluster.create_topic(TOPIC, 3, 1);
    send_and_read(
        zookeeper_config(&cluster.connect_string(), GROUP),
        &cluster.address(0),
    );
}

/// Needs an empty topic with three partitions, in which the keys `0`, `1` and `2` select the one with their number.
pub(crate) fn send_and_read(config: ConsumerConfigBuilder, broker: &str) {
    let [mut producer, mut by_bootstrap] =
        [config.clone(), broker_config(&[broker.to_owned()], GROUP)].map(|it| {
            TopicProducer::connect(&it.build().unwrap(), TOPIC, Partitioner::HashCode).unwrap()
        });
    let message =
        |key: &str, value: &str| OutgoingMessage::new(Some(key.as_bytes()), Some(value.as_bytes()));

    // Partition 0 gets more than one request can carry.
    let large = Vec::from_iter((0..150).map(|it| format!("{it:010000}")));
    producer
        .send(large.iter().map(|it| message("0", it)))
        .unwrap();
    let result = producer.send([message("1", "plain"), message("1", &"x".repeat(1_200_000))]);
    assert_matches!(result, Err(Error::MessageRejected { index: 1, .. }));

    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4] {
        by_bootstrap.set_compression(Some(codec));
        by_bootstrap
            .send([message("1", &format!("{codec:?}"))])
            .unwrap();
    }

    let client = SyncProducer::new(broker.parse().unwrap(), SyncProducerOptions::default());
    let format = client.unwrap().message_format().unwrap();
    // Retention would delete a much older message.
    let time =
        i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap() - 60_000;
    let tombstone = OutgoingMessage::new(Some(b"2"), None).with_timestamp(time);
    match producer.send([tombstone.clone().with_header("trace", Some(b"7"))]) {
        Ok(()) => assert_eq!(format, MessageFormat::V2),
        Err(Error::MessageRejected { index: 0, .. }) => producer.send([tombstone]).unwrap(),
        Err(error) => panic!("{error}"),
    }

    let mut logs: [Vec<Message>; 3] = Default::default();
    for message in connect(config.stop_at_end(true).consumed_on(ConsumedOn::Next))
        .create_message_stream(TOPIC)
        .unwrap()
    {
        let message = message.unwrap();
        logs[usize::try_from(message.partition()).unwrap()].push(message);
    }
    assert!(logs[0].iter().map(value).eq(large));
    assert_eq!(
        Vec::from_iter(logs[1].iter().map(value)),
        ["plain", "Gzip", "Snappy", "Lz4"]
    );
    let [tombstone] = &logs[2][..] else {
        panic!("{:?}", logs[2])
    };
    assert_eq!(
        (tombstone.key(), tombstone.value()),
        (Some(&b"2"[..]), None)
    );
    assert_eq!(
        tombstone.timestamp().map(|it| it.millis),
        (format > MessageFormat::V0).then_some(time)
    );
    let has_header = tombstone
        .headers()
        .any(|it| it.name == "trace" && it.value == Some(b"7"));
    assert_eq!(has_header, format == MessageFormat::V2);
}
