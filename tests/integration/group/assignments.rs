//! Round-robin assignment.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kafka_zk_consumer::configuration::{PartitionAssignmentStrategy, RoundRobinVersion};
use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::monitoring::ConnectorState;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Error};

use crate::kit::*;
use crate::support::*;

#[test]
fn round_robin_uses_the_order_of_the_configured_version() {
    // Kafka 1.0 changed the order of round robin.
    let cluster = quick_cluster()
        .topic("orders", 1, 1)
        .topic("clicks", 2, 1)
        .start()
        .unwrap();
    let topics = [("orders", 1), ("clicks", 1)];
    for (group, version, clicks) in [
        ("old", RoundRobinVersion::V0_8_2, ["b-0", "a-0"]),
        ("later", RoundRobinVersion::V0_10_2, ["b-0", "a-0"]),
        ("new", RoundRobinVersion::V1_0, ["a-0", "b-0"]),
    ] {
        println!("group {group:?}, version {version:?}");
        let a = connect(round_robin(&cluster, group, "a", version));
        let _by_a = a.create_message_streams(topics).unwrap();
        let b = connect(round_robin(&cluster, group, "b", version));
        let _by_b = b.create_message_streams(topics).unwrap();
        let expected = [
            ("orders/0", "a-0"),
            ("clicks/0", clicks[0]),
            ("clicks/1", clicks[1]),
        ];
        wait_for_assignment(&cluster, group, &expected);
        b.shutdown();
        wait_for_assignment(
            &cluster,
            group,
            &expected.map(|(partition, _)| (partition, "a-0")),
        );
    }
}

/// With different orders, both members can claim the same partition and leave the other one unowned.
#[test]
fn reports_the_owner_if_round_robin_versions_differ() {
    let cluster = quick_cluster()
        .topic("orders", 1, 1)
        .topic("clicks", 1, 1)
        .start()
        .unwrap();
    let topics = [("orders", 1), ("clicks", 1)];
    let a = connect(round_robin(&cluster, "g", "a", RoundRobinVersion::V1_0));
    let _streams_of_a = a.create_message_streams(topics).unwrap();
    let alone = [("orders/0", "a-0"), ("clicks/0", "a-0")];
    wait_for_assignment(&cluster, "g", &alone);

    let other = round_robin(&cluster, "g", "b", RoundRobinVersion::V0_8_2);
    let b = connect(other.rebalance_max_retries(1_000));
    std::thread::scope(|scope| {
        let joining = scope.spawn(|| b.create_message_streams(topics));
        let reports_conflict = |member: &ConsumerConnector| match member.state() {
            ConnectorState::Rebalancing { last_failure, .. } => {
                last_failure.is_some_and(|failure| failure.contains("is owned by g_"))
            }
            _ => false,
        };
        wait_until(LIMIT, "a reported conflict", || {
            reports_conflict(&a) || reports_conflict(&b)
        });
        b.shutdown();
        // Fails if member `a` was faster.
        let _ = joining.join().unwrap();
    });
    wait_for_assignment(&cluster, "g", &alone);
}

#[test]
fn different_subscriptions_fail_only_the_new_member() {
    let cluster = quick_cluster()
        .topic("orders", 2, 1)
        .topic("bills", 2, 1)
        .start()
        .unwrap();
    let version = RoundRobinVersion::V0_8_2;
    let a = connect(round_robin(&cluster, "g", "a", version));
    let mut streams = a.create_message_streams([("orders", 2)]).unwrap();
    let reading = Reader::start(streams.remove("orders").unwrap());
    produce_numbers(&cluster, "orders", 2, 0..10);
    reading.until_numbers(2, 10);

    let reason = "round robin requires equal subscriptions";
    let b = connect(round_robin(&cluster, "g", "b", version).rebalance_max_retries(1_000));
    let b = Arc::new(b);
    let joiner = Arc::clone(&b);
    // A scoped thread would hang if an assertion fails.
    let joining =
        std::thread::spawn(move || joiner.create_message_streams([("orders", 2), ("bills", 2)]));
    for member in [&a, &*b] {
        wait_until(LIMIT, "a reported reason", || match member.state() {
            ConnectorState::Rebalancing { last_failure, .. } => {
                last_failure.is_some_and(|failure| failure.contains(reason))
            }
            _ => false,
        });
    }
    produce_numbers(&cluster, "orders", 2, 10..20);
    reading.until_numbers(2, 20);
    b.shutdown();
    assert_matches!(joining.join().unwrap(), Err(Error::Closed));
    wait_until(LIMIT, "member a to consume again", || {
        matches!(a.state(), ConnectorState::Consuming { partitions: 2, .. })
    });
    reading.assert_once_in_order(2, 20);

    let c = connect(round_robin(&cluster, "g", "c", version).rebalance_max_retries(1));
    match c.create_message_streams([("bills", 2)]) {
        Err(error @ Error::RebalanceFailed { .. }) => {
            let text = error.chain();
            assert!(text.contains(reason) && text.contains("bills"), "{text}");
        }
        other => panic!("{:?}", other.map(|streams| streams.len())),
    }
    produce_numbers(&cluster, "orders", 2, 20..30);
    reading.until_numbers(2, 30);
    reading.assert_once_in_order(2, 30);
}

fn round_robin(
    cluster: &EmbeddedCluster,
    group: &str,
    member: &str,
    version: RoundRobinVersion,
) -> ConsumerConfigBuilder {
    steady_config(cluster, group)
        .consumer_id(member)
        .partition_assignment_strategy(PartitionAssignmentStrategy::RoundRobin)
        .round_robin_version(version)
}

/// Owning thread by `<topic>/<partition>`.
fn all_owners(cluster: &EmbeddedCluster, group: &str) -> BTreeMap<String, String> {
    let shell = cluster.shell();
    let topics = shell.children(&format!("/consumers/{group}/owners"));
    let topics = topics.unwrap_or_default().into_iter();
    let nodes = topics.flat_map(|topic| {
        let owners = owners(&shell, group, &topic).into_iter();
        owners.map(move |(partition, thread)| (format!("{topic}/{partition}"), thread))
    });
    nodes.collect()
}

#[track_caller]
fn wait_for_assignment(cluster: &EmbeddedCluster, group: &str, expected: &[(&str, &str)]) {
    let expected: BTreeMap<String, String> = expected
        .iter()
        .map(|(partition, thread)| ((*partition).to_owned(), format!("{group}_{thread}")))
        .collect();
    let begun = Instant::now();
    while all_owners(cluster, group) != expected {
        let now = all_owners(cluster, group);
        assert!(
            begun.elapsed() < Duration::from_mins(1),
            "{now:?}, expected {expected:?}"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}
