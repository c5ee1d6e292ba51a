//! Error codes, and responses that lack a part.

use crate::error::ErrorCode::*;
use crate::protocol::MetadataResponse;
use crate::tests::logged_warnings::warnings_of;
use crate::tests::simulated::producer::harness::*;

#[test]
fn a_lasting_error_code_fails_at_once_or_at_the_timeout() {
    for (code, has_header, is_retriable) in [
        (NotEnoughReplicas, true, true),
        (NotEnoughReplicasAfterAppend, false, true),
        (RequestTimedOut, false, true),
        (UnknownServerError, false, true),
        (UnknownServerError, true, true),
        (UnsupportedCompressionType, false, false),
    ] {
        println!("{code}, header: {has_header}");
        simulate(move || {
            let cluster = empty(modern(), 1);
            let mut producer = producer(&cluster);
            producer.set_timeout(seconds(2));
            let mut messages = numbered(0..2);
            if has_header {
                messages[1] = messages[1].clone().with_header("trace", None);
            }
            // The fault ends, so that endless retries fail this test by a success.
            let began = now();
            let _tap = fail_requests(move |_: &ProduceRequest| {
                // The timeout would end the fifth request, which would hide the code.
                sleep(millis(220));
                (now() - began < LIMIT).then_some(ResponseFault::Error(code))
            });
            let mut result = Ok(());
            let log = warnings_of(|| result = producer.send(messages));
            let error = result.unwrap_err();
            assert_eq!(error.is_retriable(), is_retriable, "{error}");
            assert!(error.chain().contains(&code.to_string()), "{error}");
            let names_headers = has_header && code == UnknownServerError;
            assert_eq!(error.chain().contains("headers need"), names_headers);
            let expected = if is_retriable { (2, 1) } else { (0, 0) };
            assert_eq!(((now() - began).as_secs(), log.lines().count()), expected);
            assert!(requests(&cluster, Api::Produce) <= 5, "no backoff");
        });
    }
}

#[test]
fn a_partition_that_the_response_omits_is_not_acknowledged() {
    simulate(|| {
        let cluster = empty(modern(), 2);
        let mut producer = producer(&cluster);
        producer.set_timeout(seconds(2));
        let began = now();
        let _tap = edit_responses(move |response: &mut ProduceResponse| {
            assert!(now() - began < LIMIT, "endless retries");
            // The acknowledgement of the other partition restarts the timeout.
            if response.partitions.len() == 2 {
                sleep(seconds(1));
            }
            response
                .partitions
                .retain(|it| it.topic_partition == orders(0));
        });
        let (error, took) = timed(|| producer.send(numbered(0..2)).unwrap_err());
        assert!(error.chain().contains("respond for orders/1"), "{error}");
        assert_eq!((error.is_retriable(), took.as_secs()), (true, 3));
        assert_eq!(log_of(&cluster, 0), [0]);
    });
}

#[test]
fn a_final_error_ends_the_retries_of_other_partitions() {
    simulate(|| {
        let cluster = empty(modern(), 3);
        let _tap = edit_responses(|response: &mut ProduceResponse| {
            let codes = [NotEnoughReplicas, InvalidRequiredAcks, NotEnoughReplicas];
            for (partition, code) in response.partitions.iter_mut().zip(codes) {
                partition.error = Some(code);
            }
        });
        let error = producer(&cluster).send(numbered(0..3)).unwrap_err();
        assert!(!error.is_retriable(), "{error}");
        assert_eq!(requests(&cluster, Api::Produce), 1);
    });
}

#[test]
fn requests_shrink_until_the_broker_accepts_them() {
    simulate(|| {
        let cluster = empty(modern(), 1);
        // As above `socket.request.max.bytes`. But this broker appends the messages first.
        let _tap = fail_requests(|request: &ProduceRequest| {
            (request.partitions[0].message_set.len() > 300_000).then_some(ResponseFault::NoResponse)
        });
        producer(&cluster).send(padded(0..4, 100_000)).unwrap();
        assert_eq!(log_of(&cluster, 0), [0, 1, 2, 3, 0, 1, 2, 3]);
    });
}

#[test]
fn connect_fails_for_a_topic_that_stays_without_partitions() {
    for (code, expected, is_retriable, wait) in [
        (Some(LeaderNotAvailable), "LeaderNotAvailable", true, 15),
        (Some(InvalidTopic), "InvalidTopic", false, 0),
        (None, "LeaderNotAvailable", true, 15),
    ] {
        println!("{code:?}");
        simulate(move || {
            let cluster = empty(modern(), 1);
            let _tap = edit_responses(move |response: &mut MetadataResponse| {
                for topic in &mut response.topics {
                    topic.error = code;
                    topic.partitions.clear();
                }
            });
            let (error, took) = timed(|| try_producer(config(&cluster)).unwrap_err());
            assert!(error.to_string().contains(expected), "{error}");
            assert_eq!((error.is_retriable(), took.as_secs()), (is_retriable, wait));
        });
    }
}

#[test]
fn a_useless_lookup_keeps_the_known_leaders() {
    type Edit = fn(&mut MetadataResponse);
    let edits: [(&str, Edit); 3] = [
        ("no response in time", |_| sleep(seconds(20))),
        ("no topic", |it| it.topics.clear()),
        ("an error and one partition", |it| {
            it.topics[0].error = Some(LeaderNotAvailable);
            it.topics[0].partitions.truncate(1);
        }),
    ];
    for (label, edit) in edits {
        println!("{label}");
        simulate(move || {
            let cluster = empty(modern(), 2);
            let mut producer = try_producer(config(&cluster).metadata_max_age(seconds(1))).unwrap();
            producer.send(numbered(0..2)).unwrap();
            sleep(seconds(1));
            let tap = edit_responses(edit);
            producer.send(numbered(2..4)).unwrap();
            drop(tap);
            assert_eq!([0, 1].map(|it| log_of(&cluster, it)), [[0, 2], [1, 3]]);
        });
    }
}
