//! Brokers that deny access to a topic.

use kafka_zk_consumer::embedded::{Api, ResponseFault};
use kafka_zk_consumer::{ErrorCode, Event};

use super::kafka_4;
use crate::members::*;

#[test]
fn denied_topic_is_not_reported_as_missing() {
    let cluster = kafka_4().topic(TOPIC, 1, 1).start().unwrap();
    for _ in 0..1000 {
        cluster.spoil_response(0, Api::Metadata, fault(29)).unwrap();
    }
    let kzc = Operator::of_brokers(&cluster.servers());
    for words in [
        "consume --topic orders --exit-at-end",
        "consume --topic orders --partition 0",
        "groups reset-offsets g --topic orders --to-latest",
        "topics orders",
    ] {
        let (_, stderr) = kzc.run(words, "", 1);
        let reason = "deny access to topic orders; grant READ";
        assert!(stderr.contains(reason), "{words}: {stderr}");
    }
    let connector = connect(broker_config(&cluster.servers(), GROUP));
    let _stream = only_stream(&connector, TOPIC);
    assert!(events_so_far(&connector).any(|it| matches!(it, Event::TopicDenied { .. })));
}

fn fault(code: i16) -> ResponseFault {
    ErrorCode::from_wire(code).map_or(ResponseFault::NoResponse, ResponseFault::Error)
}
