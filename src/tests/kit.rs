//! The kit on a simulated cluster. `tests/support/kit/mod.rs` lists its helpers.

// The other test binaries use the rest.
#![allow(dead_code)]

#[path = "../../tests/support/kit/blocking_listener.rs"]
mod blocking_listener;
#[path = "../../tests/support/kit/broker_group.rs"]
mod broker_group;
#[path = "../../tests/support/kit/defaults.rs"]
mod defaults;
#[path = "../../tests/support/kit/embedded.rs"]
mod embedded;
#[path = "../../tests/support/kit/events.rs"]
mod events;
#[path = "../../tests/support/injected_bug.rs"]
pub(crate) mod injected_bug;
#[path = "../../tests/support/kit/job_cluster.rs"]
pub(crate) mod job_cluster;
#[path = "../../tests/support/kit/journal.rs"]
mod journal;
#[path = "../../tests/support/kit/kafka_offsets.rs"]
pub(crate) mod kafka_offsets;
#[path = "../../tests/support/kit/member.rs"]
mod member;
#[path = "../../tests/support/kit/numbers.rs"]
mod numbers;
#[path = "../../tests/support/kit/old_logs.rs"]
pub(crate) mod old_logs;
#[path = "../../tests/support/kit/one_coordinator.rs"]
pub(crate) mod one_coordinator;
#[path = "../../tests/support/kit/owners.rs"]
mod owners;
#[path = "../../tests/support/kit/producer.rs"]
mod producer;
#[path = "../../tests/support/kit/reader.rs"]
mod reader;
#[cfg(feature = "security")]
#[path = "../../tests/support/kit/secure_cluster.rs"]
pub(crate) mod secure_cluster;
#[path = "../../tests/support/kit/settings.rs"]
mod settings;
#[path = "../../tests/support/kit/two_brokers.rs"]
pub(crate) mod two_brokers;
#[path = "../../tests/support/kit/watch.rs"]
mod watch;

pub(crate) use crossbeam_channel::unbounded;

pub(crate) use self::blocking_listener::*;
pub(crate) use self::broker_group::*;
pub(crate) use self::defaults::*;
pub(crate) use self::embedded::*;
pub(crate) use self::events::*;
pub(crate) use self::journal::*;
pub(crate) use self::member::*;
pub(crate) use self::numbers::*;
pub(crate) use self::owners::*;
pub(crate) use self::producer::*;
pub(crate) use self::reader::*;
pub(crate) use self::settings::*;
pub(crate) use self::watch::*;
pub(crate) use crate::TopicPartition;
use crate::config::{GroupCoordination, OffsetsStorage};
pub(crate) use crate::embedded::ConnectionFault;
pub(crate) use crate::runtime::{now, receive_within, scope, sleep, spawn};
pub(crate) use crate::support::{Cluster, LIMIT, POLL, wait_until};
pub(crate) use crate::tests::simulator::{
    FOREVER, NetworkFault, Route, SimulatedCluster, network, simulate,
};

/// The pause between two messages of a [`BrokerGroup`]. Each message costs CPU time.
const PAUSE: Duration = millis(150);

/// The registration of a member that is not patient.
pub(crate) const UNMARKED_REGISTRATION: &str = r#"{"subscription":{"bills":1},"pattern":"static"}"#;

type Servers = SimulatedCluster;

fn start_servers(builder: ClusterBuilder) -> Servers {
    SimulatedCluster::start(builder)
}

/// Reads a node of ZooKeeper.
pub(crate) fn node(cluster: &SimulatedCluster, path: &str) -> Option<String> {
    Some(cluster.sessions.with(|it| it.node(path))?.0)
}

/// Offset of the group `g` for a partition of `orders`.
pub(crate) fn stored(cluster: &SimulatedCluster, partition: i32) -> Option<i64> {
    node(cluster, &offset_path(GROUP, TOPIC, partition)).map(|it| it.parse().unwrap())
}

/// Returns the offset at which the next owner of a partition of `orders` would start, in any storage.
pub(crate) fn next_start(connector: &ConsumerConnector, partition: i32) -> Option<i64> {
    let (delivery, partition) = (&connector.core.delivery, orders(partition));
    let stored = delivery
        .committer
        .peek(std::slice::from_ref(&partition), &delivery.shutdown_begun);
    // The offset of a deleted topic has no number, and means the first message.
    Some(
        stored
            .unwrap()
            .offsets
            .get(&partition)?
            .number()
            .unwrap_or(0),
    )
}

/// Registers a member of the group `g` that is not patient, like a JVM consumer. It reads another topic.
pub(crate) fn add_unmarked_member(cluster: &SimulatedCluster) {
    let path = id_path("jvm");
    cluster
        .sessions
        .with(|it| it.occupy(&path, UNMARKED_REGISTRATION));
}

/// Connects with a listener that does nothing. So each rebalance revokes all partitions, instead of handing them over.
pub(crate) fn connect_with_listener(config: ConsumerConfigBuilder) -> ConsumerConnector {
    struct Passive;
    impl crate::RebalanceListener for Passive {}

    let connector = connect(config);
    connector.set_rebalance_listener(Passive).unwrap();
    connector
}

/// Makes the brokers refuse commits until the result is dropped.
#[must_use]
pub(crate) fn refuse_commits() -> impl Sized {
    refuse(Api::OffsetCommit)
}

/// Makes the coordinator refuse the requests of one type until the result is dropped.
#[must_use]
pub(crate) fn refuse(refused: Api) -> impl Sized {
    let refusal = crate::error::ErrorCode::CoordinatorLoadInProgress;
    crate::tests::simulator::before_requests(move |api, _| {
        (api == refused).then_some(crate::embedded::ResponseFault::Error(refusal))
    })
}

/// Runs a test on one partition, with each place for the members and the offsets of the group.
pub(crate) fn in_each_kind_of_group(test: fn(&SimulatedCluster, ConsumerConfigBuilder)) {
    for (coordination, storage) in [
        (GroupCoordination::ZooKeeper, OffsetsStorage::ZooKeeper),
        (GroupCoordination::ZooKeeper, OffsetsStorage::Kafka),
        (GroupCoordination::Kafka, OffsetsStorage::Kafka),
    ] {
        println!("members in {coordination}, offsets in {storage}");
        simulate(move || {
            let cluster = start(modern(), 1);
            let config = config(&cluster)
                .zookeeper_connect(cluster.connect_string())
                .group_coordination(coordination)
                .offsets_storage(storage)
                .dual_commit_enabled(false);
            test(&cluster, config);
        });
    }
}

/// Cuts all members off until their sessions have ended, calls `change`, and waits until they have joined again.
pub(crate) fn during_outage(cluster: &SimulatedCluster, change: impl FnOnce()) {
    const OUTAGE_MILLIS: u64 = 90_000;
    let (outage, end) = (millis(OUTAGE_MILLIS), now() + millis(OUTAGE_MILLIS));
    for client in 0..cluster.sessions.clients() {
        cluster
            .sessions
            .with(|it| it.disconnect(client, 0, OUTAGE_MILLIS));
    }
    network(|it| {
        it.cut(Route::All, Some(Duration::ZERO));
        it.disturb(Route::All, NetworkFault::Close(usize::MAX), outage);
    });
    sleep(outage * 2 / 3);
    change();
    sleep(end.saturating_duration_since(now()) + seconds(20));
}

/// Counts the connections of all clients so far.
pub(crate) fn connections() -> usize {
    network(|it| it.connections(Route::All))
}

/// Takes the events so far, and returns the warnings and errors.
pub(crate) fn warnings(connector: &ConsumerConnector) -> Vec<Event> {
    let mut warnings = events(connector);
    warnings.retain(|it| it.level() <= log::Level::Warn);
    warnings
}

#[track_caller]
pub(crate) fn assert_no_warning(connector: &ConsumerConnector) {
    let warnings = warnings(connector);
    assert!(warnings.is_empty(), "{warnings:?}");
}
