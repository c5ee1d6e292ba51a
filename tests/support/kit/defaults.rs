//! Clusters and members with the default timers, which cost no time in the simulator.

pub(crate) use std::time::Duration;

pub(crate) use kafka_zk_consumer::configuration::SecurityProtocol;
pub(crate) use kafka_zk_consumer::embedded::{Api, BrokerVersion, ClusterBuilder, EmbeddedCluster};
pub(crate) use kafka_zk_consumer::monitoring::Event;
pub(crate) use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, MessageStream};

use super::{GROUP, Servers, TOPIC, connect, events_so_far, start_servers};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Clear text, and TLS with a login.
pub(crate) const PROTOCOLS: &[SecurityProtocol] = &[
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
pub(crate) fn modern() -> ClusterBuilder {
    EmbeddedCluster::builder().version(BrokerVersion::V4_4)
}

/// As [`modern`], with a user for the `protocol`.
pub(crate) fn over(protocol: SecurityProtocol) -> ClusterBuilder {
    match protocol {
        #[cfg(feature = "security")]
        _ if protocol != SecurityProtocol::Plaintext => {
            modern().listener(protocol).user("alice", "secret")
        }
        _ => modern(),
    }
}

/// Starts a cluster whose topic has two messages in each partition. Broker 0 coordinates all groups.
///
/// So a long fault of broker 0 ends the member's lease, and its uncommitted messages come again.
pub(crate) fn start(builder: ClusterBuilder, partitions: i32) -> Servers {
    let cluster = start_servers(
        builder
            .topic(TOPIC, partitions, 1)
            .topic(OFFSETS_TOPIC, 1, 1),
    );
    for partition in 0..partitions {
        cluster.produce(TOPIC, partition, ["0", "1"]).unwrap();
    }
    cluster
}

/// Returns the default configuration, whose streams time out after a minute.
pub(crate) fn config(cluster: &EmbeddedCluster) -> ConsumerConfigBuilder {
    cluster
        .consumer_config(GROUP)
        .consumer_timeout(Some(seconds(60)))
}

pub(crate) fn join(config: ConsumerConfigBuilder) -> (ConsumerConnector, MessageStream) {
    let connector = connect(config);
    let stream = connector.create_message_stream(TOPIC).unwrap();
    (connector, stream)
}

/// Names a member. In both kinds of group, the first name in the alphabet gets the first partition.
pub(crate) fn named(config: ConsumerConfigBuilder, name: &str) -> ConsumerConfigBuilder {
    config.consumer_id(name).client_id(name)
}

/// Takes the requests so far, and counts those of one type.
pub(crate) fn requests(cluster: &EmbeddedCluster, api: Api) -> usize {
    cluster
        .take_requests()
        .iter()
        .filter(|it| it.0 == api)
        .count()
}

/// Takes the events so far.
pub(crate) fn events(connector: &ConsumerConnector) -> Vec<Event> {
    events_so_far(connector).collect()
}
