//! The content of the topic, and messages that it cannot store.

use std::assert_matches;

use crate::embedded::AccessRight;
use crate::protocol::Codec;
use crate::runtime::spawn;
use crate::tests::kit::old_logs::OldCluster;
use crate::tests::simulated::producer::harness::*;

#[test]
fn messages_without_keys_rotate_across_calls() {
    simulate(|| {
        let cluster = empty(modern(), 2);
        let mut producer = producer(&cluster);
        for value in [b"0", b"1", b"2"] {
            producer
                .send([OutgoingMessage::new(None, Some(value))])
                .unwrap();
        }
        assert_eq!([0, 1].map(|it| log_of(&cluster, it)), [&[0, 2][..], &[1]]);
    });
}

#[test]
fn uses_the_login_and_the_client_id_of_the_configuration() {
    for protocol in PROTOCOLS {
        simulate(|| {
            let cluster = empty(over(*protocol), 1);
            let mut producer = try_producer(config(&cluster).client_id("team a/b")).unwrap();
            producer.send(numbered(0..2)).unwrap();
            assert!(
                cluster
                    .take_requests()
                    .contains(&(Api::Produce, "team a/b".into()))
            );
            assert_eq!(log_of(&cluster, 0), [0, 1]);
        });
    }
}

#[test]
#[cfg(feature = "security")]
fn a_wrong_password_is_a_final_error() {
    for version in [V2_3, V4_4] {
        simulate(move || {
            let cluster = empty(over(SecurityProtocol::SaslPlaintext).version(version), 1);
            let config = config(&cluster);
            let mut connected = producer(&cluster);
            cluster.set_password("alice", "another");
            cluster.cut_connections(0).unwrap();
            assert!(!connected.send(numbered(0..1)).unwrap_err().is_retriable());
            let error = try_producer(config).unwrap_err();
            assert_matches!(error, Error::Authentication { .. });
        });
    }
}

#[test]
fn a_missing_or_denied_topic_is_a_final_error() {
    simulate(|| {
        let assert_final = |error: Error, advice: &str| {
            assert!(
                !error.is_retriable() && error.chain().contains(advice),
                "{error}"
            );
        };
        let cluster = SimulatedCluster::start(modern());
        assert_final(try_producer(config(&cluster)).unwrap_err(), "create it");
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        let mut producer = producer(&cluster);
        cluster.set_denied(AccessRight::DescribeTopic, TOPIC, true);
        for advice in ["grant WRITE", "create the topic"] {
            assert_final(try_producer(config(&cluster)).unwrap_err(), advice);
        }
        assert_final(producer.send(numbered(0..1)).unwrap_err(), "grant WRITE");
    });
}

#[test]
fn connects_to_a_topic_that_the_broker_creates() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().version(V0_8_2).auto_create_topics(1, 1));
        producer(&cluster).send(numbered(0..1)).unwrap();
        assert_eq!(log_of(&cluster, 0), [0]);
    });
}

#[test]
fn connects_to_a_topic_that_is_unknown_at_first() {
    // Brokers since 2.8 report a topic as unknown while they create it.
    simulate(|| {
        let cluster = SimulatedCluster::start(modern());
        let config = config(&cluster);
        let sending = spawn(move || try_producer(config)?.send(numbered(0..1)));
        sleep(seconds(2));
        cluster.create_topic(TOPIC, 1, 1).unwrap();
        sending.join().unwrap().unwrap();
        assert_eq!(log_of(&cluster, 0), [0]);
    });
}

#[test]
fn uses_and_shows_the_chosen_partitioner() {
    use Partitioner::{Crc32, HashCode, Murmur2};
    for (partitioner, partition) in [(HashCode, 2), (Murmur2, 0), (Crc32, 6)] {
        simulate(move || {
            let cluster = empty(modern(), 7);
            let config = config(&cluster).build().unwrap();
            let mut producer = TopicProducer::connect(&config, TOPIC, partitioner).unwrap();
            producer
                .send([OutgoingMessage::new(Some(b"foobar"), Some(b"1"))])
                .unwrap();
            assert_eq!(log_of(&cluster, partition), [1]);
            assert_eq!(
                format!("{producer:?}"),
                format!(r#"TopicProducer {{ topic: "orders", partitioner: {partitioner:?}, .. }}"#)
            );
        });
    }
}

#[test]
fn follows_added_and_removed_partitions() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = empty(modern().version(version), 1);
            let config = config(&cluster).metadata_max_age(seconds(5));
            let mut producer = try_producer(config).unwrap();
            cluster.add_partitions(TOPIC, 4).unwrap();
            sleep(seconds(5));
            producer.send(numbered(0..4)).unwrap();
            assert_eq!(
                [0, 1, 2, 3].map(|it| log_of(&cluster, it)),
                [[0], [1], [2], [3]]
            );
            cluster.replace(TOPIC, 2);
            producer.send(numbered(4..8)).unwrap();
            assert_eq!([0, 1].map(|it| log_of(&cluster, it)), [[4, 6], [5, 7]]);
        });
    }
}

#[test]
fn names_a_large_message_and_sends_it_with_compression() {
    for version in [V0_8_2, V4_4] {
        simulate(move || {
            let cluster = empty(modern().version(version).message_max_bytes(1_000), 1);
            let mut producer = producer(&cluster);
            let messages = [padded(0..30, 100), padded(30..31, 2_000), numbered(31..40)].concat();
            assert_eq!(rejected(producer.send(&messages)), 30);
            producer.set_compression(Some(Codec::Gzip));
            producer.send(&messages[30..]).unwrap();
            assert_eq!(log_of(&cluster, 0), Vec::from_iter(0..40));
            producer.set_compression(None);
            assert_eq!(rejected(producer.send(&messages[30..])), 0);
        });
    }
}

#[test]
fn names_a_message_that_exceeds_any_request() {
    simulate(|| {
        let cluster = empty(modern(), 1);
        // Only the other fields make its request larger than 100 MiB.
        let huge = OutgoingMessage::new(None, Some(&vec![0; (100 << 20) - 20]));
        assert_eq!(
            rejected(producer(&cluster).send([&numbered(0..1)[0], &huge])),
            1
        );
        assert_eq!(requests(&cluster, Api::Produce), 0);
    });
}

#[test]
fn names_a_message_with_a_negative_timestamp() {
    simulate(|| {
        let cluster = empty(modern(), 1);
        let mut producer = producer(&cluster);
        let at = |millis| OutgoingMessage::new(None, Some(b"7")).with_timestamp(millis);
        for millis in [-2, i64::MIN] {
            assert_eq!(rejected(producer.send([0, millis].map(at))), 1);
        }
        producer.send([-1, 0, i64::MAX].map(at)).unwrap();
        assert_eq!(log_of(&cluster, 0), [7; 3]);
    });
}

#[test]
fn names_the_message_whose_headers_the_broker_cannot_store() {
    simulate(|| {
        let cluster = empty(modern().version(V0_10_2), 3);
        let mut messages = numbered(0..9);
        for index in [5, 7] {
            messages[index] = messages[index].clone().with_header("trace", None);
        }
        assert_eq!(rejected(producer(&cluster).send(messages)), 5);
    });
}

#[test]
fn finds_the_message_that_makes_a_set_invalid() {
    use ErrorCode::{CorruptMessage, InvalidRecord, InvalidTimestamp};
    for (code, index) in [
        (CorruptMessage, 0),
        (InvalidRecord, 37),
        (InvalidTimestamp, 99),
    ] {
        simulate(move || {
            let cluster = empty(modern(), 1);
            // Like a compacted topic.
            let _tap = fail_requests(move |request: &ProduceRequest| {
                let mut messages = request.partitions[0].message_set.messages();
                let lacks_key = messages.any(|it| it.unwrap().key.is_none());
                lacks_key.then_some(ResponseFault::Error(code))
            });
            let (mut producer, mut messages) = (producer(&cluster), numbered(0..99));
            messages.insert(index, OutgoingMessage::new(None, None));
            assert_eq!(rejected(producer.send(&messages)), index);
            assert!(requests(&cluster, Api::Produce) < 20);
            producer.send(&messages[index + 1..]).unwrap();
            assert_eq!(log_of(&cluster, 0), Vec::from_iter(0..99));
        });
    }
}

#[test]
fn debug_output_omits_the_data_of_a_message() {
    let message = OutgoingMessage::new(Some(b"alice"), None).with_header("card", Some(b"1234"));
    assert_eq!(
        format!("{message:?}"),
        "OutgoingMessage { key_bytes: Some(5), value_bytes: None, headers: 1, timestamp: Now }"
    );
}

#[test]
fn sends_and_follows_a_leader_without_further_threads() {
    simulate(|| {
        let cluster = SimulatedCluster::start(modern().brokers(2));
        cluster.create_assigned_topic(TOPIC, &[vec![0, 1]]).unwrap();
        let mut producer = producer(&cluster);
        network(|it| it.refused_threads = Some("producer"));
        cluster.move_leader(TOPIC, 0, 1).unwrap();
        producer.send(numbered(0..2)).unwrap();
        assert_eq!(log_of(&cluster, 0), [0, 1]);
    });
}

/// Returns the index of the rejected message.
#[track_caller]
fn rejected(result: Result<(), Error>) -> usize {
    match result {
        Err(ref error @ Error::MessageRejected { index, .. }) if !error.is_retriable() => index,
        other => panic!("{other:?}"),
    }
}
