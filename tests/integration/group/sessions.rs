//! Members of one group, and their ZooKeeper sessions.

use std::sync::mpsc;

use kafka_zk_consumer::ConsumerConnector;
use kafka_zk_consumer::embedded::CreateMode;
use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

#[test]
fn shutdown_returns_while_partitions_are_added() {
    // KAFKA-4409: a shutdown deadlocked with a change of topics.
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    for round in 0..10 {
        let connector = connect(steady_config(&cluster, "g"));
        let _reading = Reader::start(streams(&connector, "orders", 1));
        for more in 0..=round % 3 {
            cluster
                .add_partitions("orders", 2 + 3 * round + more)
                .unwrap();
        }
        assert_shuts_down(connector);
    }
}

#[test]
fn consumes_after_damaged_reads_of_its_nodes() {
    // A single damaged response left the member without partitions until the next change.
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let zookeeper = cluster.zookeeper();
    let topic = "/brokers/topics/orders";
    zookeeper.damage_reads(topic, 1);
    let connector = connect(steady_config(&cluster, "g").consumer_id("a"));
    let own = "/consumers/g/ids/g_a";
    zookeeper.damage_reads(own, 1);
    let reading = Reader::start(streams(&connector, "orders", 1));
    assert_eq!(connector.owned_partitions().len(), 2);
    assert_eq!(connector.stats().unusable_znodes, 0);

    // Another member triggers a read of both nodes. The topic stays damaged for longer than a rebalance takes.
    zookeeper.damage_reads(own, 1);
    zookeeper.damage_reads(topic, 4);
    let other = connect(steady_config(&cluster, "g").consumer_id("b"));
    let _streams = streams(&other, "bills", 1);
    wait_for_event(
        &connector.events(),
        "a report of the damage",
        |event| matches!(event, Event::UnusableZnode { path, .. } if path == topic),
    );
    wait_until(LIMIT, "both partitions", || {
        connector.owned_partitions().len() == 2
    });
    produce_numbers(&cluster, "orders", 2, 0..10);
    reading.until_numbers(2, 10);
    assert_eq!(connector.stats().unusable_znodes, 1);
    assert_eq!(connector.stats().nodes_lost, 0);
}

#[test]
fn shares_partitions_once_a_registration_is_written() {
    // Some clients create the node first and write their registration later.
    let cluster = quick_cluster().topic("orders", 6, 1).start().unwrap();
    let connector = connect(steady_config(&cluster, "g").consumer_id("a"));
    let _reading = Reader::start(streams(&connector, "orders", 1));
    let other = cluster.zookeeper().local_session();
    let path = "/consumers/g/ids/x";
    other.create(path, b"", CreateMode::Ephemeral).unwrap();
    wait_for_event(
        &connector.events(),
        "a read of the empty node",
        |event| matches!(event, Event::UnusableZnode { path: it, .. } if it == path),
    );
    assert_eq!(connector.owned_partitions().len(), 6);
    let registration =
        br#"{"version":1,"subscription":{"orders":1},"pattern":"white_list","timestamp":"1"}"#;
    other.set(path, registration, None).unwrap();
    wait_until(
        LIMIT,
        "the release of the other member's partitions",
        || connector.owned_partitions().len() == 3,
    );
}

#[test]
fn rebalances_without_loss_after_damaged_responses() {
    // One damaged response stopped a partition, delayed a takeover, or caused a false report.
    let cluster = cluster_with_orders(2, 10);
    let first = connect(steady_config(&cluster, "g").consumer_id("a"));
    let reading = Reader::start(streams(&first, "orders", 1));
    reading.until_numbers(2, 10);
    for path in [
        "/brokers/ids/0",
        "/brokers/topics/orders",
        "/consumers/g/ids/g_a",
        "/consumers/g/owners/orders/0",
        "/consumers/g/owners/orders/1",
        "/consumers/g/offsets/orders/0",
        "/consumers/g/offsets/orders/1",
    ] {
        cluster.zookeeper().damage_reads(path, 1);
    }
    let second = connect(steady_config(&cluster, "g").consumer_id("b"));
    let others = Reader::start(streams(&second, "orders", 1));
    wait_until(LIMIT, "a partition for each member", || {
        [&first, &second].map(|member| member.owned_partitions().len()) == [1, 1]
    });
    produce_numbers(&cluster, "orders", 2, 10..20);
    others.until("messages of the second partition", |others| {
        others.seen().get(&1).is_some_and(|seen| seen.len() == 10)
    });
    reading.until("messages of the first partition", |reading| {
        reading.seen()[&0].len() == 20
    });
    assert_eq!(others.seen()[&1][0], "1/10");
    for member in [first, second] {
        let stats = member.stats();
        assert_eq!((stats.unusable_znodes, stats.nodes_lost), (0, 0));
    }
}

/// Shuts down and fails if that takes long.
#[track_caller]
fn assert_shuts_down(connector: ConsumerConnector) {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        connector.shutdown();
        sender.send(())
    });
    let is_over = receiver.recv_timeout(LIMIT);
    assert_eq!(is_over, Ok(()), "the shutdown hangs");
}
