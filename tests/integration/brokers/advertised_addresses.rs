//! Brokers that advertise an address that the client cannot reach.

use kafka_zk_consumer::configuration::BrokerAddressMap;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::monitoring::Event;

use crate::kit::*;
use crate::support::*;

/// A host name that never resolves (RFC 2606).
const NOWHERE: &str = "kafka.invalid";

fn cluster(version: BrokerVersion, host: &str) -> EmbeddedCluster {
    let cluster = quick_cluster()
        .version(version)
        .brokers(2)
        .topic("orders", 4, 2)
        .advertised_host_name(host)
        .start()
        .unwrap();
    produce_numbers(&cluster, "orders", 4, 0..20);
    cluster
}

/// Maps the advertised address of each broker to its real one, like ssh tunnels.
fn map(cluster: &EmbeddedCluster, advertised: &str) -> BrokerAddressMap {
    let entries: Vec<String> = cluster
        .bootstrap()
        .iter()
        .map(|reachable| format!("{advertised}:{}={reachable}", reachable.port))
        .collect();
    entries.join(",").parse().unwrap()
}

#[test]
fn reads_through_the_broker_address_map() {
    for (version, host, advertised) in [
        (BrokerVersion::V0_8_2, NOWHERE, "Kafka.Invalid"),
        (BrokerVersion::V0_9_0, NOWHERE, "Kafka.Invalid"),
        (BrokerVersion::V0_8_2, "2001:db8::7", "[2001:DB8:0::7]"),
        (BrokerVersion::V2_3, "2001:db8::7", "[2001:DB8:0::7]"),
    ] {
        println!("version {version:?}, host {host:?}");
        let cluster = cluster(version, host);
        let map = map(&cluster, advertised);
        let connector = connect(steady_config(&cluster, "mapped").broker_address_map(&map));
        let reading = Reader::start(streams(&connector, "orders", 2));
        reading.until_numbers(4, 20);
        // The address of a new leader comes from a metadata response.
        cluster.kill(0).unwrap();
        produce_numbers(&cluster, "orders", 4, 20..30);
        reading.until_numbers(4, 30);
        cluster.restart_on_new_port(0).unwrap();
        connector.shutdown();
        reading.assert_nothing_lost(4, 30);
    }
}

#[test]
fn reports_brokers_without_the_configured_listener() {
    let cluster = cluster(BrokerVersion::V0_9_0, NOWHERE);
    let connector = connect(steady_config(&cluster, "g").broker_listener_name("TUNNEL"));
    let unread = streams(&connector, "orders", 1);
    let mut reports = Vec::new();
    wait_until(LIMIT, "a report for each broker", || {
        let events = events_so_far(&connector);
        reports.extend(events.filter_map(|event| match event {
            Event::UnusableZnode { path, reason } => Some((path, reason)),
            _ => None,
        }));
        reports.len() >= 2
    });
    reports.sort();
    for (id, (path, reason)) in reports.iter().enumerate() {
        assert_eq!(path, &format!("/brokers/ids/{id}"));
        assert!(reason.contains("no listener TUNNEL"), "{reason}");
        assert!(reason.contains(NOWHERE), "{reason}");
    }
    drop(unread);
    drop(connector);
    let map = map(&cluster, "Kafka.Invalid");
    let by_name = steady_config(&cluster, "other").broker_listener_name("plaintext");
    let connector = connect(by_name.broker_address_map(&map));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(4, 20);
}
