//! A server goes silent just before a shutdown.

use kafka_zk_consumer::ConsumerConfigBuilder;
use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::*;
use crate::support::*;

#[test]
fn last_commit_uses_another_zookeeper_server() {
    let cluster = cluster_with_orders(1, 1);
    let (servers, config) = ensemble(&cluster);
    let failure = shut_down_after(config, || stall_used(&servers));
    assert_eq!(failure, None);
    let path = "/consumers/g/offsets/orders/0";
    assert_eq!(cluster.shell().get(path).unwrap(), "1");
    assert!(!cluster.shell().exists(&owner_path(0)));
}

#[test]
fn member_without_a_commit_leaves_through_another_server() {
    let cluster = cluster_with_orders(1, 1);
    let (servers, config) = ensemble(&cluster);
    shut_down_after(config.auto_commit_enable(false), || stall_used(&servers));
    assert!(!cluster.shell().exists(&owner_path(0)));
}

#[test]
fn failed_last_commit_names_zookeeper() {
    let cluster = cluster_with_orders(1, 1);
    let (servers, config) = ensemble(&cluster);
    let list = config.get("zookeeper.connect").unwrap();
    let expected =
        format!("ZooKeeper {list} did not respond within the time limit of the shutdown");
    let failure = shut_down_after(config, || servers.iter().for_each(|it| it.stall(true)));
    assert_eq!(failure, Some(expected));
}

/// Returns three addresses of the cluster's ZooKeeper, and a configuration with them.
fn ensemble(cluster: &EmbeddedCluster) -> ([Relay; 3], ConsumerConfigBuilder) {
    let address = cluster.connect_string();
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    let servers = [port; 3].map(Relay::start);
    let list = servers.each_ref().map(Relay::connect_string).join(",");
    (
        servers,
        zookeeper_config(&list, GROUP).zookeeper_session_timeout(STEADY),
    )
}

fn stall_used(servers: &[Relay]) {
    servers.iter().for_each(|it| it.stall(it.open() > 0));
}
