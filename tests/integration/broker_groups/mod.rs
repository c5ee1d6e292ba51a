//! Groups that a broker coordinates.

mod faults;
mod names;
mod offset_expiry;
mod pending_offsets;
mod rebalances;
mod replaced_coordinators;
mod transactions;

use kafka_zk_consumer::embedded::{Api, BrokerVersion, ClusterBuilder, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConnector, Error};

use crate::members::*;
use crate::scenarios::{broker_groups, for_broker_groups, leaving_zookeeper};
use crate::support::*;

macro_rules! tests {
    ($($scenario:ident,)*) => {$(
        #[test]
        fn $scenario() {
            broker_groups::$scenario(&mut kafka_4().start().unwrap());
        }
    )*};
}

for_broker_groups!(tests);

#[test]
fn live_group_migrates_from_zookeeper() {
    let cluster = kafka_4().start().unwrap();
    assert!(std::net::TcpStream::connect(cluster.connect_string()).is_err());
    cluster.zookeeper().refuse_connections(false).unwrap();
    leaving_zookeeper::stopped_group_migrates_and_rolls_back(&cluster);
    leaving_zookeeper::migrates_and_rolls_back(&cluster, |topic, properties| {
        let config = config(&cluster.connect_string(), topic)
            .zookeeper_session_timeout(STEADY)
            .drain_timeout(LIMIT);
        let old = InProcess::join(config.properties(properties.iter().copied()), topic, 1);
        move || old.leave()
    });
    leaving_zookeeper::both_modes_at_once_lose_nothing(&cluster);
}

#[test]
fn rejects_brokers_before_2_4() {
    for version in &BrokerVersion::ALL[..4] {
        let cluster = version.start(1);
        let config = broker_config(&cluster.servers(), GROUP).build().unwrap();
        let error = ConsumerConnector::connect(config).unwrap_err();
        assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
        let cure = "use zookeeper.connect (--zookeeper)";
        assert!(error.to_string().contains(cure), "{error}");
    }
}

/// Broker 0 coordinates all groups.
fn kafka_4() -> ClusterBuilder {
    quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1)
}

/// Takes the requests of a client that are of one of these types.
fn requests(cluster: &EmbeddedCluster, client: &str, apis: &[Api]) -> Vec<Api> {
    let all = cluster.take_requests().into_iter();
    all.filter(|(api, id)| id == client && apis.contains(api))
        .map(|(api, _)| api)
        .collect()
}

#[track_caller]
fn wait_for_requests(cluster: &EmbeddedCluster, client: &str, api: Api, count: usize) {
    let mut seen = 0;
    wait_until(LIMIT, &format!("{count} {api:?} of {client}"), || {
        seen += requests(cluster, client, &[api]).len();
        seen >= count
    });
}
