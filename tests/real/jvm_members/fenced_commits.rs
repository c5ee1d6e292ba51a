//! Commits of a JVM member that has lost its partition.

use std::time::Duration;

use super::members::*;
use super::mixed_round_robin::store_offsets;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "fenced";
const TOPIC: &str = "orders";
const OWNER: &str = "/consumers/fenced/owners/orders/0";
const OFFSET: &str = "/consumers/fenced/offsets/orders/0";

/// Makes another session own the partition and store offset 50.
fn take_over(shell: &ZooKeeperShell) {
    shell.delete(OWNER).unwrap();
    shell.create_ephemeral(OWNER, "fenced_other-0").unwrap();
    shell.set(OFFSET, "50").unwrap();
}

fn cluster() -> RealCluster {
    let cluster = RealCluster::start(KafkaVersion::V0_8_2_2, 1);
    cluster.create_topic(TOPIC, 1, 1);
    produce(&cluster, TOPIC, 1, 0, 10);
    cluster
}

#[test]
fn stale_commit_of_kafka_overwrites_the_offset() {
    let cluster = cluster();
    let shell = cluster.shell();
    // Otherwise Kafka's tool starts at the end of the log.
    store_offsets(&shell, GROUP, TOPIC, 1);
    let properties = properties(GROUP, &[("consumer.id", "a")]);
    let topic = ["--topic", TOPIC];
    let mut original = theirs(&cluster, cluster.version(), topic, &properties);
    original.wait_for_lines(10, Duration::from_mins(1));
    let stored = || stored_offset(&shell, GROUP, TOPIC, 0);
    wait_until(LIMIT, "its commit", || stored() == Some(10));
    take_over(&shell);
    produce(&cluster, TOPIC, 1, 10, 11);
    wait_until(LIMIT, "the next commit", || stored() == Some(11));
}
