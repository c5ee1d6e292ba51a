//! A cluster whose nodes are below a chroot.

use std::assert_matches;

use kafka_zk_consumer::{ConsumerConnector, Error};

use crate::kit::*;
use crate::support::*;

#[test]
fn uses_a_chroot_but_does_not_create_it() {
    let zookeeper = ZooKeeper::start();
    let root = ZooKeeperShell::connect(&zookeeper.connect_string());
    root.put("/kafka/one", "").unwrap();
    let connect_string = format!("{}/kafka/one", zookeeper.connect_string());
    let broker = Kafka::start(KafkaVersion::V0_9_0_1, 0, &connect_string, &[]);
    let shell = ZooKeeperShell::connect(&connect_string);
    shell
        .put("/config/topics/orders", r#"{"version":1,"config":{}}"#)
        .unwrap();
    shell
        .create(
            "/brokers/topics/orders",
            r#"{"version":1,"partitions":{"0":[0]}}"#,
        )
        .unwrap();
    wait_until(LIMIT, "a leader", || {
        BrokerConnection::open(&broker.address())
            .and_then(|mut connection| connection.leaders("orders"))
            .is_ok_and(|leaders| leaders == [(0, 0)])
    });
    let mut leader = BrokerConnection::open(&broker.address()).unwrap();
    for number in 0..10 {
        let value = number.to_string();
        leader
            .produce("orders", 0, &[(None, value.as_bytes())])
            .unwrap();
    }

    let missing = format!("{}/kafka/none", zookeeper.connect_string());
    let missing = zookeeper_config(&missing, "g").build().unwrap();
    let error = ConsumerConnector::connect(missing).unwrap_err();
    assert_matches!(&error, Error::MissingChroot { chroot, hosts }
            if chroot == "/kafka/none" && *hosts == zookeeper.connect_string());
    assert_eq!(root.children("/kafka").unwrap(), ["one"]);

    let (connector, reader) = join_reading(
        zookeeper_config(&connect_string, "g").consumer_id("m"),
        &["orders"],
    );
    reader.wait_for_numbers("orders", 0, 0..10);
    assert_eq!(
        root.children("/kafka/one/consumers/g/ids").unwrap(),
        ["g_m"]
    );
    assert_eq!(
        root.get("/kafka/one/consumers/g/owners/orders/0").unwrap(),
        "g_m-0"
    );
    // Watches must work below a chroot as well.
    let (second, other) = join_reading(
        zookeeper_config(&connect_string, "g").consumer_id("n"),
        &["orders"],
    );
    shut_down(&connector);
    wait_until(LIMIT, "the second member to take over", || {
        second.owned_partitions().len() == 1
    });
    leader.produce("orders", 0, &[(None, b"10")]).unwrap();
    other.wait_for_numbers("orders", 0, 10..11);
    shut_down(&second);
    assert_eq!(
        root.get("/kafka/one/consumers/g/offsets/orders/0").unwrap(),
        "11"
    );
    assert!(!root.exists("/consumers"));
    reader.finish();
    other.finish();
}
