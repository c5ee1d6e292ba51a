//! The clusters and members that the tests share.

pub(super) use std::time::Duration;

use crate::cluster::OFFSETS_TOPIC;
pub(super) use crate::config::SecurityProtocol;
use crate::config::{GroupCoordination, OffsetsStorage};
pub(super) use crate::embedded::{
    Api, BrokerVersion, ClusterBuilder, ConnectionFault, EmbeddedCluster,
};
use crate::tests::kit::events_so_far;
pub(super) use crate::tests::kit::{GROUP, TOPIC, connect, orders, take, timed};
pub(super) use crate::tests::simulator::{
    FOREVER, NetworkFault, Route, SimulatedCluster, network, now, simulate, sleep,
};
pub(super) use crate::{
    ConsumerConfigBuilder, ConsumerConnector, Event, MessageStream, TopicPartition,
};

/// Clear text, and TLS with a login.
pub(super) const PROTOCOLS: &[SecurityProtocol] = &[
    SecurityProtocol::Plaintext,
    #[cfg(feature = "security")]
    SecurityProtocol::SaslSsl,
];

pub(crate) const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(crate) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Configures one broker of Kafka 4.4.
pub(super) fn modern() -> ClusterBuilder {
    EmbeddedCluster::builder().version(BrokerVersion::V4_4)
}

/// As [`modern`], with a user for the `protocol`.
pub(super) fn over(protocol: SecurityProtocol) -> ClusterBuilder {
    match protocol {
        #[cfg(feature = "security")]
        _ if protocol != SecurityProtocol::Plaintext => {
            modern().listener(protocol).user("alice", "secret")
        }
        _ => modern(),
    }
}

/// Starts a cluster whose topic has two messages in each partition. Broker 0 coordinates all groups.
pub(super) fn start(builder: ClusterBuilder, partitions: i32) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(builder.topic(TOPIC, partitions, 1).topic(
        OFFSETS_TOPIC,
        1,
        1,
    ));
    for partition in 0..partitions {
        cluster.produce(TOPIC, partition, ["0", "1"]).unwrap();
    }
    cluster
}

/// Returns the default configuration, whose streams time out after a minute.
pub(super) fn config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    cluster
        .consumer_config(GROUP)
        .consumer_timeout(Some(seconds(60)))
}

pub(super) fn join(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let connector = connect(config);
    let stream = connector.create_message_stream(TOPIC).unwrap();
    (connector, stream)
}

/// Runs a test on one partition, with each place for the members and the offsets of the group.
pub(super) fn in_each_kind_of_group(test: fn(&SimulatedCluster, ConsumerConfigBuilder)) {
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

/// Names a member. With and without ZooKeeper, the first name in the alphabet gets the first partition.
pub(super) fn named(config: ConsumerConfigBuilder, name: &str) -> ConsumerConfigBuilder {
    config.consumer_id(name).client_id(name)
}

/// Cuts all members off until their sessions have ended, calls `change`, and waits until they have joined again.
pub(super) fn during_outage(cluster: &SimulatedCluster, change: impl FnOnce()) {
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
pub(super) fn connections() -> usize {
    network(|it| it.connections(Route::All))
}

/// Takes the requests so far, and counts those of one type.
pub(super) fn requests(cluster: &EmbeddedCluster, api: Api) -> usize {
    cluster
        .take_requests()
        .iter()
        .filter(|it| it.0 == api)
        .count()
}

/// Takes the events so far.
pub(super) fn events(connector: &ConsumerConnector) -> Vec<Event> {
    events_so_far(connector).collect()
}

/// Takes the events so far, and returns the warnings and errors.
pub(super) fn warnings(connector: &ConsumerConnector) -> Vec<Event> {
    let mut warnings = events(connector);
    warnings.retain(|it| it.level() <= log::Level::Warn);
    warnings
}

#[track_caller]
pub(super) fn assert_no_warning(connector: &ConsumerConnector) {
    let warnings = warnings(connector);
    assert!(warnings.is_empty(), "{warnings:?}");
}
