//! Members of one group, and their ZooKeeper sessions.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use kafka_zk_consumer::embedded::CreateMode;
use kafka_zk_consumer::{ConsumerConnector, Error, Event, TopicFilter};

use crate::members::*;
use crate::support::*;

#[test]
fn failed_start_returns_and_can_be_retried() {
    // The failed start waited forever for the auto-commit thread.
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let other = cluster.zookeeper().local_session();
    let taken = "/consumers/g/owners/orders/1";
    other
        .create_with_parents(taken, b"g_stranger-0", CreateMode::Ephemeral)
        .unwrap();
    let builder = steady_config(&cluster, "g")
        .zookeeper_session_timeout(SHORT_SESSION)
        .auto_commit_enable(true);
    let connector = Arc::new(connect(builder));
    let (sender, receiver) = mpsc::channel();
    let starting = Arc::clone(&connector);
    std::thread::spawn(move || sender.send(starting.create_message_streams([("orders", 1)])));
    let outcome = receiver.recv_timeout(LIMIT);
    match outcome.expect("the start to return") {
        Err(Error::RebalanceFailed { .. }) => (),
        other => panic!("{:?}", other.map(|streams| streams.len())),
    }
    other.close();
    produce_numbers(&cluster, "orders", 2, 0..10);
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(2, 10);
    reading.assert_once_in_order(2, 10);
}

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
fn shutdown_returns_while_a_filter_reads_topics() {
    // KAFKA-4409: a shutdown deadlocked with a change of topics.
    let cluster = quick_cluster().topic("orders-0", 1, 1).start().unwrap();
    let delay = Duration::from_millis(60);
    for round in 0..10_u32 {
        let connector = connect(steady_config(&cluster, "g"));
        let filter = TopicFilter::whitelist("orders-.*").unwrap();
        let streams = connector.create_message_streams_by_filter(&filter, 1);
        let _reading = Reader::start(streams.unwrap());
        cluster.zookeeper().delay(delay);
        let topic = format!("orders-{}", round + 1);
        cluster.create_topic(&topic, 1, 1).unwrap();
        // Covers shutdowns before the event, while the topics are read, and after that.
        std::thread::sleep(delay / 3 * round);
        assert_shuts_down(connector);
        cluster.zookeeper().delay(Duration::ZERO);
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
