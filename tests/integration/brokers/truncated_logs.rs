//! Logs whose new leader has lost messages.

use std::time::Duration;

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::embedded::{
    Api, BrokerVersion, ConnectionFault, EmbeddedCluster, ResponseFault,
};
use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::protocol::ErrorCode;

use crate::kit::*;
use crate::support::*;

/// A cluster with the messages 0 to 99 in one partition.
fn cluster() -> EmbeddedCluster {
    let cluster = quick_cluster()
        .version(BrokerVersion::V2_3)
        .topic("orders", 1, 1);
    let cluster = cluster.start().unwrap();
    produce_numbers(&cluster, "orders", 1, 0..100);
    cluster
}

/// Replaces the messages from offset 50 on with 100 others, so that the position remains within the log.
fn restart_with_another_log(cluster: &EmbeddedCluster) {
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    cluster.truncate("orders", 0, 50).unwrap();
    produce_numbers(cluster, "orders", 1, 100..200);
    cluster.heal(0).unwrap();
}

fn truncations(connector: &ConsumerConnector) -> Vec<Event> {
    events_so_far(connector)
        .filter(|event| matches!(event, Event::LogTruncated { .. }))
        .collect()
}

fn truncation() -> Event {
    Event::LogTruncated {
        topic_partition: orders(0),
        from: 100,
        to: 50,
    }
}

#[test]
fn notices_a_truncated_log_after_a_restart_during_a_pause() {
    let cluster = cluster();
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(1, 100);
    let of = [orders(0)];
    connector.pause(&of).unwrap();
    restart_with_another_log(&cluster);
    connector.resume(&of).unwrap();
    reading.until_numbers(1, 200);
    reading.assert_once_in_order(1, 200);
}

#[test]
fn notices_a_log_that_has_lost_all_its_messages() {
    let cluster = cluster();
    let connector = connect(steady_config(&cluster, "g"));
    let mut stream = only_stream(&connector, "orders");
    take(&mut stream, 100);
    cluster.disturb(0, ConnectionFault::Refuse).unwrap();
    cluster.truncate("orders", 0, 0).unwrap();
    produce_numbers(&cluster, "orders", 1, 100..250);
    cluster.heal(0).unwrap();
    assert_eq!(value(&next(&mut stream).unwrap()), numbered(0, 100));
}

#[test]
fn notices_a_truncation_although_no_request_fails() {
    // The leadership moves away and back while the queue is full.
    let cluster = quick_cluster().version(BrokerVersion::V2_3).brokers(2);
    let cluster = cluster.topic("orders", 1, 2).start().unwrap();
    produce_numbers(&cluster, "orders", 1, 0..100);
    let connector = connect(steady_config(&cluster, "g").queued_max_message_chunks(1));
    let mut stream = only_stream(&connector, "orders");
    wait_until(LIMIT, "all messages to be fetched", || {
        let partitions = connector.stats().partitions;
        partitions.iter().all(|it| it.fetched == Some(100))
    });
    cluster.move_leader("orders", 0, 1).unwrap();
    cluster.truncate("orders", 0, 50).unwrap();
    produce_numbers(&cluster, "orders", 1, 100..200);
    cluster.move_leader("orders", 0, 0).unwrap();
    let old = values(0, 0..100);
    let mut all = std::iter::repeat_with(|| value(&next(&mut stream).unwrap()));
    assert_eq!(all.find(|it| !old.contains(it)), Some(numbered(0, 100)));
}

#[test]
fn commits_no_offset_after_the_end_of_a_truncated_log() {
    // The queue holds 60 to 99 when the log ends at 50. Once consumed, they must not be committed.
    let cluster = cluster();
    let connector = connect(steady_config(&cluster, "g").auto_commit_enable(false));
    let mut stream = only_stream(&connector, "orders");
    let mut read = |numbers: std::ops::Range<i32>| {
        for number in numbers {
            assert_eq!(value(&next(&mut stream).unwrap()), numbered(0, number));
        }
    };
    read(0..60);
    wait_until(LIMIT, "all messages to be fetched", || {
        let partitions = connector.stats().partitions;
        partitions.iter().all(|it| it.fetched == Some(100))
    });
    restart_with_another_log(&cluster);
    wait_until(LIMIT, "a report of the truncation", || {
        truncations(&connector) == [truncation()]
    });
    assert_eq!(connector.commit_offsets().unwrap(), [(orders(0), 50)]);
    read(100..200);
    assert_eq!(connector.commit_offsets().unwrap(), [(orders(0), 149)]);
    connector.shutdown();
}

#[test]
fn commits_immediately_after_a_truncation() {
    // After a crash, the next owner would start at 100 and skip the new messages before it.
    let cluster = cluster();
    let settings = steady_config(&cluster, "g").auto_commit_interval(Duration::from_hours(1));
    let connector = connect(settings.auto_commit_enable(true));
    let mut stream = only_stream(&connector, "orders");
    take(&mut stream, 100);
    assert_eq!(stream.commit().unwrap(), [(orders(0), 100)]);
    restart_with_another_log(&cluster);
    wait_until(LIMIT, "the commit", || stored(&cluster, 0) == Some(50));
}

#[test]
fn retries_failed_requests_for_leader_epochs() {
    let cluster = cluster();
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(1, 100);
    let codes = [
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownServerError,
    ];
    let faults = codes.map(ResponseFault::Error);
    for fault in faults.into_iter().chain([ResponseFault::NoResponse; 3]) {
        let api = Api::OffsetForLeaderEpoch;
        cluster.spoil_response(0, api, fault).unwrap();
    }
    restart_with_another_log(&cluster);
    reading.until_numbers(1, 200);
    reading.assert_once_in_order(1, 200);
    assert_eq!(truncations(&connector), [truncation()]);
    assert_eq!(cluster.responses_to_spoil(0).unwrap(), 0);
}

#[test]
fn fetches_where_acls_forbid_requests_for_leader_epochs() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V2_3)
        .topic("orders", 1, 2)
        .brokers(2);
    let cluster = cluster.start().unwrap();
    let refused = ResponseFault::Error(ErrorCode::ClusterAuthorizationFailed);
    cluster
        .spoil_response(1, Api::OffsetForLeaderEpoch, refused)
        .unwrap();
    produce_numbers(&cluster, "orders", 1, 0..10);
    let connector = connect(steady_config(&cluster, "g"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(1, 10);
    cluster.move_leader("orders", 0, 1).unwrap();
    produce_numbers(&cluster, "orders", 1, 10..20);
    reading.until_numbers(1, 20);
    reading.assert_once_in_order(1, 20);
    assert_eq!(cluster.responses_to_spoil(1).unwrap(), 0);
}
