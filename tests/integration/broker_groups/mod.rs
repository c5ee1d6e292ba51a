//! Groups that a broker coordinates.

mod denied_topics;
mod names;
mod offset_expiry;
mod rebalances;
mod transactions;

use std::assert_matches;

use kafka_zk_consumer::embedded::{BrokerVersion, ClusterBuilder, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConnector, Error};

use crate::kit::one_coordinator::*;
use crate::kit::*;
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
        let config = zookeeper_config(&cluster.connect_string(), topic)
            .zookeeper_session_timeout(STEADY)
            .drain_timeout(LIMIT);
        let old = InProcess::join(config.properties(properties.iter().copied()), topic, 1);
        move || old.leave()
    });
    leaving_zookeeper::both_modes_at_once_lose_nothing(&cluster);
}

#[test]
fn rejects_brokers_before_2_4() {
    for version in BrokerVersion::VARIANTS
        .iter()
        .filter(|it| **it < BrokerVersion::V4_4)
    {
        let cluster = version.start(1);
        let config = broker_config(&cluster.servers(), GROUP).build().unwrap();
        let error = ConsumerConnector::connect(config).unwrap_err();
        assert_matches!(error, Error::UnsupportedVersion { .. });
        let advice = "use zookeeper.connect (--zookeeper)";
        assert!(error.to_string().starts_with(advice), "{error}");
    }
}
