//! A group on a ZooKeeper ensemble whose servers fail.

use std::time::{Duration, Instant};

use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

#[test]
fn isolated_follower_never_has_a_second_owner_on_3_4_6() {
    isolated_follower_never_has_a_second_owner(ZooKeeperVersion::V3_4_6);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn isolated_follower_never_has_a_second_owner_on_3_8() {
    isolated_follower_never_has_a_second_owner(ZooKeeperVersion::V3_8);
}

/// Member `a` knows only the isolated follower. It must stop before `b` claims its partition.
fn isolated_follower_never_has_a_second_owner(version: ZooKeeperVersion) {
    let mut ensemble = ZooKeeperEnsemble::start_with_relays(version);
    let [leader, follower, isolated] = ensemble.by_role();
    let [leader, follower, only] =
        [leader, follower, isolated].map(|server| ensemble.server(server).connect_string());
    let others = format!("{leader},{follower}");
    let (_broker, group) = start(&others, [&only, &others]);
    let shell = ZooKeeperShell::connect(&others);
    let since = Instant::now();
    ensemble.isolate(isolated, true);
    wait_for_owners(&shell, &["b", "b"]);
    group.journal.wait_for_flow(2);
    let is_end = |event: &Event| *event == Event::LeaseEnded;
    let ended = group.a.wait_for_event(since, "the lease to end", is_end);
    let is_takeover =
        |event: &Event| matches!(event, Event::RebalanceFinished { owned, .. } if owned.len() == 2);
    let taken = group.b.wait_for_event(since, "the takeover", is_takeover);
    println!(
        "stopped after {:?}, taken over after {:?}",
        ended - since,
        taken - since
    );
    assert!(ended < taken);
    ensemble.isolate(isolated, false);
    wait_for_owners(&shell, &["a", "b"]);
    group.finish();
}

#[test]
fn group_survives_killed_and_restarted_servers() {
    let mut ensemble = ZooKeeperEnsemble::start(ZooKeeperVersion::V3_4_6);
    let all = ensemble.connect_string();
    let (_broker, group) = start(&all, [&all, &all]);
    let [leader, ..] = ensemble.by_role();
    ensemble.server(leader).kill();
    group.journal.wait_for_flow(2);
    let [_, follower, other] = ensemble.by_role();
    ensemble.server(leader).restart();
    let follower = if follower == leader { other } else { follower };
    ensemble.server(follower).kill();
    group.journal.wait_for_flow(2);
    ensemble.server(follower).restart();
    for server in ensemble.by_role() {
        ensemble.server(server).restart();
    }
    // Two servers are a quorum, and the third closes connections until it has joined them.
    for server in ensemble.by_role() {
        ensemble.server(server).wait_until_serving();
    }
    wait_for_owners(&ZooKeeperShell::connect(&all), &["a", "b"]);
    group.finish();
}

/// Starts a broker at `zookeeper`, and each member at its own address.
fn start(zookeeper: &str, members: [&str; 2]) -> (Kafka, Pair) {
    let session = [("zookeeper.session.timeout.ms", "30000")];
    let broker = Kafka::start(KafkaVersion::V0_8_2_2, 0, zookeeper, &session);
    let topic = r#"{"version":1,"partitions":{"0":[0],"1":[0]}}"#;
    ZooKeeperShell::connect(zookeeper)
        .put(&format!("/brokers/topics/{TOPIC}"), topic)
        .unwrap();
    let pause = Duration::from_millis(10);
    let producer = NumberedProducer::start_at(vec![broker.address()], TOPIC, 2, 0, pause);
    (
        broker,
        Pair::join(producer, members, Duration::from_secs(6)),
    )
}
