//! A coordinator goes silent just before a shutdown.

use crate::embedded::{BrokerVersion, ConnectionFault};
use crate::tests::simulated::members::*;

#[test]
fn failed_last_commit_names_the_coordinator() {
    simulate(|| {
        for version in [BrokerVersion::V2_3, BrokerVersion::V4_4] {
            let cluster = quick_cluster().version(version);
            let cluster = SimulatedCluster::start(cluster.topic(TOPIC, 1, 1));
            cluster.produce(TOPIC, 0, ["a"]).unwrap();
            let config = match version {
                BrokerVersion::V4_4 => broker_config(&cluster.servers(), GROUP),
                _ => config_in_kafka(&cluster.connect_string(), GROUP),
            };
            let config = config
                .session_timeout(STEADY)
                .zookeeper_session_timeout(STEADY)
                .offsets_channel_socket_timeout(STEADY);
            let silence = || cluster.disturb(0, ConnectionFault::Silence).unwrap();
            assert_eq!(
                shut_down_after(config, silence).unwrap(),
                "the group's coordinator did not respond within the time limit of the shutdown"
            );
        }
    });
}
