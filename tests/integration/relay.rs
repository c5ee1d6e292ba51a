//! The results and dead letters of the example `relay`.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;

use crate::kit::example::RunningExample;
use crate::kit::*;

#[test]
fn divides_the_values_once_both_topics_exist() {
    let cluster = quick_cluster()
        .topic(TOPIC, 1, 1)
        .topic("orders-valid", 1, 1);
    let cluster = cluster.start().unwrap();
    let values: [Option<&[u8]>; 5] = [
        Some(b"{}"),
        Some(b"{"),
        None,
        Some(b"\"\xff\""),
        Some(b"[1]"),
    ];
    let messages = b"abcde"
        .chunks(1)
        .zip(values)
        .map(|(key, value)| NewMessage {
            key: Some(key),
            value,
            ..NewMessage::default()
        });
    let messages = Vec::from_iter(messages);
    cluster
        .produce_messages(TOPIC, 0, messages.clone())
        .unwrap();
    let job = || RunningExample::start("relay", &cluster, "stop.at.end=true", &[]);

    // The final error must not commit the batch.
    job().assert_exit(1, "orders-dead: it does not exist");
    cluster.create_topic("orders-dead", 1, 1).unwrap();
    job().assert_exit(0, "");
    assert_topic(&cluster, "orders-valid", &[messages[0], messages[4]]);
    assert_topic(&cluster, "orders-dead", &messages[1..4]);
}

#[test]
fn an_aborted_message_is_not_copied() {
    let builder = quick_cluster()
        .version(BrokerVersion::V2_3)
        .auto_create_topics(1, 1);
    let cluster = builder.topic(TOPIC, 1, 1).start().unwrap();
    let [aborted, ordinary] = [b"1", b"2"].map(|value| NewMessage {
        value: Some(value),
        ..NewMessage::default()
    });
    let id = cluster.begin_transaction().unwrap();
    cluster
        .produce_in_transaction(id, TOPIC, 0, [aborted])
        .unwrap();
    cluster.abort_transaction(id).unwrap();
    cluster.produce_messages(TOPIC, 0, [ordinary]).unwrap();
    RunningExample::start("relay", &cluster, "stop.at.end=true", &[]).assert_exit(0, "");
    assert_topic(&cluster, "orders-valid", &[ordinary]);
}

#[track_caller]
fn assert_topic(cluster: &EmbeddedCluster, topic: &str, expected: &[NewMessage<'_>]) {
    let job = steady_config(cluster, topic).stop_at_end(true);
    let connector = connect(job.auto_commit_enable(false));
    let stream = connector.create_message_stream(topic).unwrap();
    let found = Vec::from_iter(stream.map(Result::unwrap));
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| (it.key(), it.value()))),
        Vec::from_iter(expected.iter().map(|it| (it.key, it.value)))
    );
}
