//! `classic_group.rs`, the solution of the labs.

use std::collections::BTreeSet;
use std::process::Command;

use super::programs::assert_passes;
use crate::kit::example::example;
use crate::kit::*;
use crate::support::*;

#[test]
fn passes_read() {
    assert_passes("read", &[example("classic_group")]);
}

#[test]
fn passes_slow_broker() {
    assert_passes("slow-broker", &[example("classic_group")]);
}

#[test]
fn passes_leader() {
    assert_passes("leader", &[example("classic_group")]);
}

#[test]
fn passes_crash() {
    assert_passes("crash", &[example("classic_group")]);
}

#[test]
fn passes_join() {
    assert_passes("join", &[example("classic_group")]);
}

#[test]
fn passes_zombie() {
    assert_passes("zombie", &[example("classic_group")]);
}

/// Five partitions, so that both must give the remainder to the same member.
#[test]
fn shares_a_group_with_kzc_consume() {
    let cluster = cluster_with_orders(5, 10);
    let zookeeper = cluster.connect_string();
    let mut classic = Process::start(
        Command::new(example("classic_group"))
            .env("ZOOKEEPER", &zookeeper)
            .env("BROKERS", cluster.bootstrap()[0].to_string())
            .envs([("TOPIC", TOPIC), ("GROUP", GROUP)]),
    );
    classic.wait_for(50);

    let mut kzc = Process::start(&mut kzc_consume(&zookeeper, GROUP, TOPIC));
    wait_until(LIMIT, "two owners of all partitions", || {
        let owners = owners(&cluster.shell(), GROUP, TOPIC);
        owners.len() == 5 && BTreeSet::from_iter(owners.values()).len() == 2
    });
    produce_numbers(&cluster, TOPIC, 5, 10..20);
    // The example's id starts with a digit, so its range is the first one.
    classic.wait_for(80);
    kzc.wait_for(20);

    kzc.stop();
    produce_numbers(&cluster, TOPIC, 5, 20..30);
    classic.wait_for(130);
    classic.kill();
    let (mut of_classic, mut of_kzc) = (each(5, 0, 30), Numbers::new());
    for partition in [3, 4] {
        let taken = of_classic.get_mut(&partition).unwrap().drain(10..20);
        of_kzc.insert(partition, taken.collect());
    }
    assert_eq!(numbers(classic.lines()), of_classic);
    assert_eq!(numbers(kzc.lines()), of_kzc);
}
