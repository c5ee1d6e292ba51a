//! Members of one group, and their ZooKeeper sessions.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use kafka_zk_consumer::embedded::{CreateMode, EmbeddedCluster, LocalSession};
use kafka_zk_consumer::{ConsumerConnector, Error, Event, TopicFilter};

use crate::members::*;
use crate::support::*;

/// Shuts down and fails if that takes long.
#[track_caller]
fn assert_shuts_down(connector: ConsumerConnector) {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        connector.shutdown();
        sender.send(())
    });
    let is_over = receiver.recv_timeout(Duration::from_secs(20));
    assert_eq!(is_over, Ok(()), "the shutdown hangs");
}

/// Returns a member that owns partition 0 and waits long before its next attempt to claim partition 1.
fn in_a_long_pause(cluster: &EmbeddedCluster) -> (ConsumerConnector, Reader, LocalSession) {
    let patient = quick_config(cluster, "g").rebalance_backoff(Duration::from_secs(600));
    let connector = connect(patient);
    let reading = Reader::start(streams(&connector, "orders", 1));
    produce_numbers(cluster, "orders", 1, 0..10);
    reading.until_numbers(1, 10);
    let other = cluster.zookeeper().local_session();
    let taken = "/consumers/g/owners/orders/1";
    other
        .create(taken, b"g_stranger-0", CreateMode::Ephemeral)
        .unwrap();
    cluster.add_partitions("orders", 2).unwrap();
    wait_for_failed_attempt(&connector.events());
    (connector, reading, other)
}

#[test]
fn failed_start_returns_and_can_be_retried() {
    // The failed start waited forever for the auto-commit thread.
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let other = cluster.zookeeper().local_session();
    let taken = "/consumers/g/owners/orders/1";
    other
        .create_with_parents(taken, b"g_stranger-0", CreateMode::Ephemeral)
        .unwrap();
    let builder = quick_config(&cluster, "g").auto_commit_enable(true);
    let connector = Arc::new(connect(builder));
    let (sender, receiver) = mpsc::channel();
    let starting = Arc::clone(&connector);
    std::thread::spawn(move || sender.send(starting.create_message_streams([("orders", 1)])));
    let outcome = receiver.recv_timeout(Duration::from_secs(30));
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
        let connector = connect(quick_config(&cluster, "g"));
        let _reading = Reader::start(streams(&connector, "orders", 1));
        for more in 0..=round % 3 {
            cluster
                .add_partitions("orders", 2 + 3 * round + more)
                .unwrap();
        }
        let begun = Instant::now();
        connector.shutdown();
        assert!(begun.elapsed() < Duration::from_secs(5), "a slow shutdown");
    }
}

#[test]
fn shutdown_returns_while_a_filter_reads_topics() {
    // KAFKA-4409: a shutdown deadlocked with a change of topics.
    let cluster = quick_cluster().topic("orders-0", 1, 1).start().unwrap();
    let delay = Duration::from_millis(60);
    for round in 0..10_u32 {
        let connector = connect(quick_config(&cluster, "g"));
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
fn retries_a_failed_rebalance_in_a_new_session() {
    // Kafka 0.8.2.2: an error in a new session was only logged.
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let connector = connect(quick_config(&cluster, "g").consumer_id("a"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    produce_numbers(&cluster, "orders", 1, 0..10);
    reading.until_numbers(1, 10);
    let zookeeper = cluster.zookeeper();
    let other = zookeeper.local_session();
    let session = other
        .exists("/consumers/g/ids/g_a")
        .unwrap()
        .unwrap()
        .ephemeral_owner;
    zookeeper.refuse_connections(true).unwrap();
    assert!(zookeeper.expire_session(session.unwrap()));
    // Another session claims the partition first.
    let owner = "/consumers/g/owners/orders/0";
    other
        .create(owner, b"g_stranger-0", CreateMode::Ephemeral)
        .unwrap();
    zookeeper.refuse_connections(false).unwrap();
    wait_for_failed_attempt(&connector.events());
    other.close();
    produce_numbers(&cluster, "orders", 1, 10..20);
    reading.until_numbers(1, 20);
}

#[test]
fn retries_a_rebalance_after_a_zookeeper_error() {
    // Kafka 0.8.2.2: an error outside an attempt ended the rebalance.
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let connector = connect(quick_config(&cluster, "g"));
    let topics = [("bills", 1), ("orders", 1)];
    let streams = connector.create_message_streams(topics).unwrap();
    let reading = Reader::start(streams.into_values().flatten());
    produce_numbers(&cluster, "orders", 1, 0..10);
    reading.until_numbers(1, 10);
    let other = cluster.zookeeper().local_session();
    // ZooKeeper allows no children of an ephemeral node.
    other
        .create("/consumers/g/owners/bills", b"", CreateMode::Ephemeral)
        .unwrap();
    cluster.create_topic("bills", 1, 1).unwrap();
    wait_for_failed_attempt(&connector.events());
    other.close();
    wait_until(LIMIT, "all partitions", || {
        connector.owned_partitions().len() == 2
    });
}

#[test]
fn releases_claimed_partitions_after_an_error() {
    // Kafka 0.8.2.2: owner nodes were forgotten after an error.
    let cluster = quick_cluster()
        .topic("orders", 2, 1)
        .topic("bills", 1, 1)
        .start()
        .unwrap();
    let other = cluster.zookeeper().local_session();
    // ZooKeeper allows no children of an ephemeral node.
    other
        .create_with_parents("/consumers/g/owners/bills", b"", CreateMode::Ephemeral)
        .unwrap();
    let member = |id| {
        connect(
            quick_config(&cluster, "g")
                .consumer_id(id)
                .rebalance_max_retries(50),
        )
    };
    let (first, second) = (member("a"), member("b"));
    let _streams = std::thread::scope(|scope| {
        let starting = scope.spawn(|| first.create_message_streams([("bills", 1), ("orders", 1)]));
        wait_for_failed_attempt(&first.events());
        let by_second = second.create_message_streams([("orders", 1)]);
        assert!(by_second.is_ok(), "{:?}", by_second.map(drop));
        assert_eq!(second.owned_partitions(), [orders(1)]);
        other.close();
        (starting.join().unwrap().unwrap(), by_second)
    });
    assert_eq!(first.owned_partitions().len(), 2);
}

#[test]
fn change_ends_the_pause_between_attempts() {
    // KAFKA-1139: events waited until the rebalance ended.
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let (connector, reading, other) = in_a_long_pause(&cluster);
    other.close();
    cluster.add_partitions("orders", 3).unwrap();
    produce_numbers(&cluster, "orders", 3, 10..20);
    let deadline = Instant::now() + Duration::from_secs(30);
    wait_until(LIMIT, "all partitions", || {
        assert!(
            Instant::now() < deadline,
            "the change was noticed only after the pause"
        );
        connector.owned_partitions().len() == 3
    });
    reading.until("messages of all partitions", |reading| {
        let counts: Vec<usize> = reading.seen().values().map(Vec::len).collect();
        counts == [20, 10, 10]
    });
}

#[test]
fn consumes_after_damaged_reads_of_its_nodes() {
    // A single damaged response left the member without partitions until the next change.
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let zookeeper = cluster.zookeeper();
    let topic = "/brokers/topics/orders";
    zookeeper.damage_reads(topic, 1);
    let connector = connect(quick_config(&cluster, "g").consumer_id("a"));
    let own = "/consumers/g/ids/g_a";
    zookeeper.damage_reads(own, 1);
    let reading = Reader::start(streams(&connector, "orders", 1));
    assert_eq!(connector.owned_partitions().len(), 2);
    assert_eq!(connector.stats().unusable_znodes, 0);

    // Another member triggers a read of both nodes. The topic stays damaged for longer than a rebalance takes.
    zookeeper.damage_reads(own, 1);
    zookeeper.damage_reads(topic, 4);
    let other = connect(quick_config(&cluster, "g").consumer_id("b"));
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
    let connector = connect(quick_config(&cluster, "g").consumer_id("a"));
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
fn start_waits_for_the_session_of_a_crashed_member() {
    // All attempts together take 0.8 s, but the old session lasts 4 s.
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let crashed = cluster.zookeeper().local_session();
    let owner = "/consumers/g/owners/orders/0";
    crashed
        .create_with_parents(owner, b"g_crashed-0", CreateMode::Ephemeral)
        .unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(4_500));
            crashed.close();
        });
        let connector = connect(quick_config(&cluster, "g"));
        let _streams = streams(&connector, "orders", 1);
        assert_eq!(connector.owned_partitions().len(), 1);
    });
}

#[test]
fn rebalances_without_loss_after_damaged_responses() {
    // One damaged response stopped a partition, delayed a takeover, or caused a false report.
    let cluster = cluster_with_orders(2, 10);
    let first = connect(quick_config(&cluster, "g").consumer_id("a"));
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
    let second = connect(quick_config(&cluster, "g").consumer_id("b"));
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
