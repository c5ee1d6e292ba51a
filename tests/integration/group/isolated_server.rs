//! A member whose ZooKeeper server is cut off from its ensemble.

use std::assert_matches;
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::monitoring::{ConnectorState, Event};

use crate::kit::*;
use crate::support::*;

#[test]
fn isolated_member_stops_before_takeover() {
    let (cluster, group) = start();
    let shell = cluster.shell();
    let since = Instant::now();
    isolate_a(&cluster);
    cluster.zookeeper().refuse_connections(true).unwrap();
    wait_for_owners(&shell, &["b", "b"]);
    let is_end = |event: &Event| *event == Event::LeaseEnded;
    group.a.wait_for_event(since, "the lease to end", is_end);
    group.journal.wait_for_flow(2);
    cluster.zookeeper().refuse_connections(false).unwrap();
    wait_for_owners(&shell, &["a", "b"]);
    group.finish();
}

#[test]
fn isolated_member_continues_at_another_server() {
    let (cluster, group) = start();
    let before = group.a.connector.state();
    assert_matches!(before, ConnectorState::Consuming { .. });
    let since = Instant::now();
    isolate_a(&cluster);
    let is_back = |event: &Event| *event == Event::ZooKeeperReconnected;
    group.a.wait_for_event(since, "another connection", is_back);
    group.journal.wait_for_flow(2);
    // A short rebalance finds that nothing has changed.
    wait_until(LIMIT, "the same generation", || {
        group.a.connector.state() == before
    });
    group.finish().assert_without_repeats();
}

fn start() -> (EmbeddedCluster, Pair) {
    let cluster = BrokerVersion::V0_8_2.start(1);
    Cluster::create_topic(&cluster, TOPIC, 2, 1);
    let producer = NumberedProducer::start(&cluster, TOPIC, 2, Duration::from_millis(10));
    let zookeeper = cluster.connect_string();
    // A member changes servers after 40% of this time, and its lease ends after 75%. A stall fits between them.
    let session = Duration::from_secs(12);
    let pair = Pair::join(producer, [&zookeeper, &zookeeper], session);
    (cluster, pair)
}

/// Cuts off the server of member `a`.
fn isolate_a(cluster: &EmbeddedCluster) {
    let registration = cluster.shell().stat(&id_path("a")).unwrap();
    let session = registration.ephemeral_owner.unwrap();
    assert!(cluster.zookeeper().isolate_session(session));
}
