//! A broker of Kafka 2.3 with four messages in one partition.

use crate::tests::kit::*;

pub(super) fn cluster() -> SimulatedCluster {
    let cluster = start(modern().version(BrokerVersion::V2_3), 1);
    cluster.produce(TOPIC, 0, ["2", "3"]).unwrap();
    cluster
}
