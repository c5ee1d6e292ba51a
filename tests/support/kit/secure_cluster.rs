//! Embedded clusters with TLS or logins, and their clients.

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::configuration::SecurityProtocol;
use kafka_zk_consumer::embedded::{BrokerVersion, ClusterBuilder, EmbeddedCluster};
use kafka_zk_consumer::net::{SyncProducer, SyncProducerOptions};

use super::*;
use crate::support::Cluster;

pub(crate) fn secure(version: BrokerVersion, protocol: SecurityProtocol) -> ClusterBuilder {
    quick_cluster()
        .version(version)
        .listener(protocol)
        .user("alice", "alice-secret")
}

pub(crate) fn start_secure(builder: ClusterBuilder) -> Servers {
    with_numbers(builder.offsets_topic(1, 1), 2, 5)
}

pub(crate) fn member(cluster: &EmbeddedCluster, version: BrokerVersion) -> ConsumerConfigBuilder {
    let config = match version {
        BrokerVersion::V4_4 => broker_config(&cluster.addresses(), GROUP),
        _ => zookeeper_config(&cluster.connect_string(), GROUP).zookeeper_session_timeout(STEADY),
    };
    config.properties(cluster.client_properties())
}

pub(crate) fn producer(cluster: &EmbeddedCluster, config: ConsumerConfigBuilder) -> SyncProducer {
    let options = SyncProducerOptions {
        security: config.build().unwrap().security().clone(),
        ..SyncProducerOptions::default()
    };
    SyncProducer::new(cluster.bootstrap().remove(0), options).unwrap()
}
