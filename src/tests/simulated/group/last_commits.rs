//! A coordinator goes silent just before a shutdown.

use crate::embedded::{BrokerVersion, ConnectionFault};
use crate::tests::simulated::members::*;
use crate::{ConsumedOn, ConsumerConfigBuilder, Event};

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

/// Consumes one message during a `fault`, and shuts down. Returns the reason of a failed commit.
fn shut_down_after(config: ConsumerConfigBuilder, fault: impl FnOnce()) -> Option<String> {
    let connector = connect(
        config
            .consumed_on(ConsumedOn::Ack)
            .auto_commit_interval(LIMIT),
    );
    let mut stream = only_stream(&connector, TOPIC);
    let message = stream.next().unwrap().unwrap();
    connector.commit_offsets().unwrap();
    fault();
    message.ack();
    connector.shutdown();
    events_so_far(&connector).find_map(|event| match event {
        Event::CommitFailed { reason, .. } => Some(reason),
        _ => None,
    })
}
