//! ZooKeeper nodes without permission. The embedded server does not check ACLs.

use std::time::Instant;

use kafka_zk_consumer::{ConsumerConnector, Error};

use crate::kit::*;
use crate::support::*;

const READ_AND_ADMIN: i32 = 17;
const ADMIN: i32 = 16;

#[test]
fn denied_access_names_node_and_permission_on_3_4_6() {
    denied_access_names_node_and_permission(ZooKeeperVersion::V3_4_6);
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn denied_access_names_node_and_permission_on_3_8() {
    denied_access_names_node_and_permission(ZooKeeperVersion::V3_8);
}

fn denied_access_names_node_and_permission(version: ZooKeeperVersion) {
    let zookeeper = ZooKeeper::start_version(version);
    let root = ZooKeeperShell::connect(&zookeeper.connect_string());
    root.put("/kafka/consumers", "").unwrap();
    let chroot = format!("{}/kafka", zookeeper.connect_string());
    let broker = r#"{"version":1,"host":"127.0.0.1","port":1}"#;
    root.put("/kafka/brokers/ids/0", broker).unwrap();
    let topic = r#"{"version":1,"partitions":{"0":[0]}}"#;
    root.put("/kafka/brokers/topics/t", topic).unwrap();

    // With `zookeeper.set.acl=true`, Kafka leaves these permissions on the chroot.
    root.set_permissions("/kafka", READ_AND_ADMIN).unwrap();
    join(&chroot, "g").unwrap();
    root.set_permissions("/kafka", ADMIN).unwrap();
    join(&chroot, "h").unwrap();

    for (group, path, permissions, permission) in [
        ("g", "/kafka/consumers/g/owners", READ_AND_ADMIN, "CREATE"),
        ("h", "/kafka/consumers/h/owners/t", READ_AND_ADMIN, "CREATE"),
        ("i", "/kafka/consumers", READ_AND_ADMIN, "CREATE"),
        ("h", "/kafka/brokers/ids", ADMIN, "READ"),
    ] {
        println!("group {group:?}, path {path:?}, permissions {permissions:?}");
        if path.ends_with("owners") {
            root.delete(&format!("{path}/t")).unwrap();
        }
        root.set_permissions(path, permissions).unwrap();
        let begun = Instant::now();
        let error = join(&chroot, group).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("zookeeper denied {permission} on {path}: grant it to this client with setAcl")
        );
        assert!(!error.is_retriable());
        assert!(begun.elapsed() < LIMIT, "retried");
    }
}

#[test]
fn kzc_consume_reports_a_denied_read_without_v() {
    let zookeeper = ZooKeeper::start_version(ZooKeeperVersion::V3_8);
    let root = ZooKeeperShell::connect(&zookeeper.connect_string());
    let broker = r#"{"version":1,"host":"127.0.0.1","port":1}"#;
    root.put("/brokers/ids/0", broker).unwrap();
    let topic = r#"{"version":1,"partitions":{"0":[0]}}"#;
    root.put("/brokers/topics/t", topic).unwrap();
    for path in ["/brokers/topics/t", "/brokers/ids"] {
        root.set_permissions(path, ADMIN).unwrap();
        let output = kzc_command()
            .args(["consume", "--topic", "t", "--group", "g"])
            .args(["--zookeeper", &zookeeper.connect_string()])
            .output()
            .unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        let reason = format!("zookeeper denied READ on {path}");
        assert!(stderr.contains(&reason), "{stderr}");
    }
}

/// Joins the group and leaves it.
fn join(zookeeper: &str, group: &str) -> Result<(), Error> {
    let config = zookeeper_config(zookeeper, group)
        .rebalance_backoff(LIMIT)
        .rebalance_max_retries(2);
    let connector = ConsumerConnector::connect(config.build()?)?;
    connector.create_message_streams([("t", 1)]).map(drop)
}
