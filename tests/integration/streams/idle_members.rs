//! Members whose partitions are all idle, and whose fetchers send long polls.

use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{Api, BrokerVersion, ConnectionFault, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConnector, Event, MessageStream};

use crate::members::*;
use crate::support::*;

#[test]
fn a_long_poll_returns_a_message_over_the_same_connection() {
    let (cluster, connector, mut stream) = idle_member(|_| ());
    cluster.produce(TOPIC, 1, values(1, 2..3)).unwrap();
    assert_eq!(take(&mut stream, 1), values(1, 2..3));
    assert_eq!(count(&cluster, Api::ApiVersions), 0);
    assert_no_failure(&connector);
}

#[test]
fn a_seek_replaces_the_connection_of_a_long_poll() {
    let (cluster, connector, mut stream) = idle_member(|_| ());
    // The poll then cannot end by itself.
    cluster.disturb(0, ConnectionFault::Silence).unwrap();
    connector.seek(&orders(0), 0).unwrap();
    wait_until(LIMIT, "a connection", || {
        count(&cluster, Api::ApiVersions) > 0
    });
    cluster.heal(0).unwrap();
    assert_eq!(take(&mut stream, 2), values(0, 0..2));
    assert_no_failure(&connector);
}

#[test]
fn a_resume_replaces_the_connection_of_a_long_poll() {
    let (cluster, connector, mut stream) = idle_member(|it| it.pause(&[orders(1)]).unwrap());
    cluster.produce(TOPIC, 1, values(1, 2..3)).unwrap();
    cluster.disturb(0, ConnectionFault::Silence).unwrap();
    connector.resume(&[orders(1)]).unwrap();
    wait_until(LIMIT, "a connection", || {
        count(&cluster, Api::ApiVersions) > 0
    });
    cluster.heal(0).unwrap();
    assert_eq!(take(&mut stream, 1), values(1, 2..3));
    assert_no_failure(&connector);
}

#[test]
fn a_long_poll_ends_when_its_topic_is_created_again() {
    let (cluster, _connector, mut stream) = idle_member(|_| ());
    cluster.delete_topic(TOPIC).unwrap();
    cluster.create_topic(TOPIC, 2, 1).unwrap();
    // The new log is shorter than the position, so a fetch fails even if none saw the deletion.
    cluster.produce(TOPIC, 0, values(0, 10..11)).unwrap();
    assert_eq!(take(&mut stream, 1), values(0, 10..11));
}

#[test]
fn a_broker_that_falls_silent_in_a_long_poll_is_reported() {
    let (cluster, connector, _stream) = idle_member(|_| ());
    cluster.disturb(0, ConnectionFault::Silence).unwrap();
    let is_silent = |event: &Event| matches!(event, Event::BrokerSilent { .. });
    wait_for_event(&connector.events(), "a silent broker", is_silent);
    cluster.heal(0).unwrap();
}

/// Returns a member that has read two partitions, just after the start of a long poll.
fn idle_member(
    prepare: impl FnOnce(&ConsumerConnector),
) -> (EmbeddedCluster, ConsumerConnector, MessageStream) {
    let builder = quick_cluster().version(BrokerVersion::V4_4);
    let cluster = builder.topic(TOPIC, 2, 1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..2);
    let connector = connect(cluster.consumer_config(GROUP).consumer_timeout(Some(LIMIT)));
    let mut stream = only_stream(&connector, TOPIC);
    take(&mut stream, 4);
    prepare(&connector);
    let (mut last, mut pauses) = (Instant::now(), 0);
    // A stall of the machine can look like one long poll.
    wait_until(LIMIT, "two long polls", || {
        if count(&cluster, Api::Fetch) > 0 {
            let is_long = last.elapsed() > Duration::from_millis(700);
            (last, pauses) = (Instant::now(), if is_long { pauses + 1 } else { 0 });
        }
        pauses == 2
    });
    (cluster, connector, stream)
}

/// Takes the requests, and counts those of one type.
fn count(cluster: &EmbeddedCluster, api: Api) -> usize {
    let requests = cluster.take_requests();
    requests.iter().filter(|(it, _)| *it == api).count()
}

#[track_caller]
fn assert_no_failure(connector: &ConsumerConnector) {
    let mut events = events_so_far(connector);
    let failure = events.find(|it| matches!(it, Event::FetchFailed { .. }));
    assert!(failure.is_none(), "{failure:?}");
}
