//! A coordinator or ZooKeeper fails just before a shutdown.

use crate::ConsumerConnector;
use crate::embedded::{BrokerVersion, ConnectionFault};
use crate::monitoring::Event;
use crate::tests::kit::*;
use crate::zk::SHUTDOWN_GRACE;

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

#[test]
fn only_a_member_warns_that_it_can_stay_in_its_group() {
    for (label, has_group, joins) in [
        ("a member", true, true),
        ("chosen partitions", true, false),
        ("no group", false, false),
    ] {
        println!("{label}");
        simulate(move || {
            let cluster = SimulatedCluster::start(quick_cluster().topic(TOPIC, 1, 1));
            let config = zookeeper_config(&cluster.connect_string(), GROUP)
                .zookeeper_session_timeout(STEADY);
            let connector = if has_group {
                connect(config)
            } else {
                ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap()
            };
            let _stream = if joins {
                only_stream(&connector, TOPIC)
            } else {
                let streams = connector.create_message_streams_for([orders(0)], 1);
                streams.unwrap().remove(0)
            };
            cluster.sessions.with(|it| it.disconnect(0, 0, 600_000));
            sleep(seconds(1));
            connector.shutdown();
            let warning =
                events_so_far(&connector).find(|it| matches!(it, Event::ShutdownIncomplete { .. }));
            let text = warning.expect(label).to_string();
            assert_eq!(text.contains("stay in its group"), joins, "{label}: {text}");
        });
    }
}

#[test]
fn a_silent_automatic_commit_does_not_delay_the_shutdown() {
    simulate(|| {
        let cluster = quick_cluster().version(BrokerVersion::V2_3);
        let cluster = SimulatedCluster::start(cluster.topic(TOPIC, 1, 1));
        let config = config_in_kafka(&cluster.connect_string(), GROUP)
            .auto_commit_enable(true)
            .auto_commit_interval(millis(100))
            .offsets_channel_socket_timeout(SHUTDOWN_GRACE * 10);
        let connector = connect(config);
        let _stream = only_stream(&connector, TOPIC);
        sleep(seconds(1));
        cluster.disturb(0, ConnectionFault::Silence).unwrap();
        sleep(millis(200));
        // This rebalance waits for the automatic commit.
        cluster.add_partitions(TOPIC, 2).unwrap();
        sleep(millis(200));
        let ((), took) = timed(|| connector.shutdown());
        assert!(took < SHUTDOWN_GRACE * 2, "{took:?}");
    });
}
