//! The members and checks of `tests/support/kit`, on a simulated cluster.

// The other test binaries use the rest.
#![allow(dead_code)]

#[path = "../../../tests/support/kit/blocking_listener.rs"]
mod blocking_listener;
#[path = "../../../tests/support/kit/broker_group.rs"]
mod broker_group;
#[path = "../../../tests/support/kit/embedded.rs"]
mod embedded;
#[path = "../../../tests/support/kit/events.rs"]
mod events;
#[path = "../../../tests/support/kit/job_cluster.rs"]
pub(super) mod job_cluster;
#[path = "../../../tests/support/kit/journal.rs"]
mod journal;
#[path = "../../../tests/support/kit/kafka_offsets.rs"]
pub(super) mod kafka_offsets;
#[path = "../../../tests/support/kit/member.rs"]
mod member;
#[path = "../../../tests/support/kit/numbers.rs"]
mod numbers;
#[path = "../../../tests/support/kit/old_logs.rs"]
pub(crate) mod old_logs;
#[path = "../../../tests/support/kit/one_coordinator.rs"]
pub(super) mod one_coordinator;
#[path = "../../../tests/support/kit/owners.rs"]
mod owners;
#[path = "../../../tests/support/kit/producer.rs"]
mod producer;
#[path = "../../../tests/support/kit/reader.rs"]
mod reader;
#[cfg(feature = "security")]
#[path = "../../../tests/support/kit/secure_cluster.rs"]
pub(super) mod secure_cluster;
#[path = "../../../tests/support/kit/settings.rs"]
mod settings;
#[path = "../../../tests/support/kit/two_brokers.rs"]
pub(super) mod two_brokers;
#[path = "../../../tests/support/kit/watch.rs"]
mod watch;

pub(super) use std::time::Duration;

pub(super) use crossbeam_channel::unbounded;

pub(super) use self::blocking_listener::*;
pub(super) use self::broker_group::*;
pub(crate) use self::embedded::*;
pub(crate) use self::events::*;
pub(super) use self::journal::*;
pub(super) use self::member::*;
pub(super) use self::numbers::*;
pub(super) use self::owners::*;
pub(super) use self::producer::*;
pub(crate) use self::reader::*;
pub(crate) use self::settings::*;
pub(super) use self::watch::*;
pub(super) use super::harness::{millis, seconds};
use crate::embedded::ClusterBuilder;
pub(super) use crate::runtime::{now, receive_within, scope, sleep, spawn};
pub(super) use crate::support::{Cluster, LIMIT, POLL, wait_until};
pub(super) use crate::tests::simulator::{SimulatedCluster, simulate};

/// The pause between two messages of a [`BrokerGroup`]. Each message costs CPU time.
const PAUSE: Duration = millis(150);

type Servers = SimulatedCluster;

fn start_servers(builder: ClusterBuilder) -> Servers {
    SimulatedCluster::start(builder)
}

/// Reads a node of ZooKeeper.
pub(super) fn node(cluster: &SimulatedCluster, path: &str) -> Option<String> {
    Some(cluster.sessions.with(|it| it.node(path))?.0)
}

/// Offset of the group `g` for a partition of `orders`.
pub(super) fn stored(cluster: &SimulatedCluster, partition: i32) -> Option<i64> {
    node(cluster, &offset_path(GROUP, TOPIC, partition)).map(|it| it.parse().unwrap())
}
