//! The connections that a client keeps, closes or cannot open.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector};

use crate::kit::*;
use crate::support::*;

#[test]
fn a_shutdown_closes_all_connections() {
    for version in [
        BrokerVersion::V0_8_2,
        BrokerVersion::V2_3,
        BrokerVersion::V4_4,
    ] {
        let cluster = start(version);
        let (relay, config) = relayed(&cluster, GROUP);
        let connector = connect(config.set("offsets.storage", "kafka"));
        let mut stream = only_stream(&connector, TOPIC);
        take(&mut stream, 8);
        assert!(relay.open() > 0, "{version}");
        connector.shutdown();
        wait_until(LIMIT, "closed connections", || relay.open() == 0);
    }
}

#[test]
fn connections_that_were_closed_while_idle_fail_no_call() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let cluster = start(version);
        let config = cluster.consumer_config(GROUP).build().unwrap();
        let connector = ConsumerConnector::connect(config).unwrap();
        for _ in 0..3 {
            assert_eq!(connector.log_ranges([orders(0)]).unwrap()[&orders(0)], 0..2);
            cluster.cut_connections(0).unwrap();
        }
    }
}

#[test]
fn a_job_that_gets_no_connection_for_its_last_check_warns() {
    // This start needs no lookup, which would compete with the fetcher for the connection.
    let options = "--partition 0 --offset earliest --property stop.wait.ms=1500";
    let log = run_limited(&start(BrokerVersion::V4_4), 1, options, 1);
    assert!(
        log.contains("cannot check the topics after the last fetch"),
        "{log}"
    );
}

#[test]
fn a_job_of_a_group_ends_with_two_connections() {
    let log = run_limited(&start(BrokerVersion::V4_4), 2, "--from-beginning", 0);
    assert!(log.contains("8 messages"), "{log}");
}

/// Runs a job with at most `limit` connections, and returns its log.
fn run_limited(cluster: &EmbeddedCluster, limit: usize, options: &str, status: i32) -> String {
    let broker = cluster.bootstrap().remove(0);
    let relay = Relay::start(broker.port);
    relay.limit(limit);
    let words = format!(
        "consume --topic {TOPIC} --exit-at-end {options} --property broker.address.map={broker}={}",
        relay.connect_string()
    );
    Operator::of_brokers(&cluster.servers())
        .run(&words, "", status)
        .1
}

fn start(version: BrokerVersion) -> EmbeddedCluster {
    let builder = quick_cluster().version(version).offsets_topic(1, 1);
    let cluster = builder.topic(TOPIC, 4, 1).start().unwrap();
    cluster.create_topic("__consumer_offsets", 1, 1).unwrap();
    produce_numbers(&cluster, TOPIC, 4, 0..2);
    cluster
}

/// Returns a relay to the only broker, and the default configuration of a member that uses it.
fn relayed(cluster: &EmbeddedCluster, group: &str) -> (Relay, ConsumerConfigBuilder) {
    let broker = cluster.bootstrap().remove(0);
    let relay = Relay::start(broker.port);
    let map = format!("{broker}={}", relay.connect_string());
    let config = cluster.consumer_config(group);
    (relay, config.set("broker.address.map", map))
}
