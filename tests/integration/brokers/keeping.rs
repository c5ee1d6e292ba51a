//! Embedded clusters that keep their data in a folder.

use std::fs;
use std::path::Path;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::*;

fn start(folder: &Path, brokers: i32) -> EmbeddedCluster {
    quick_cluster()
        .brokers(brokers)
        .data_dir(folder)
        .topic("orders", 2, 2)
        .offsets_topic(4, 2)
        .log_segment_bytes(500)
        .start()
        .unwrap()
}

#[test]
fn keeps_topics_and_messages_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let first = start(folder.path(), 2);
    produce_numbers(&first, "orders", 2, 0..50);
    first.create_topic("later", 1, 1).unwrap();
    first.create_topic("deleted", 1, 1).unwrap();
    first.produce("deleted", 0, ["gone"]).unwrap();
    first.delete_topic("deleted").unwrap();
    first.add_partitions("orders", 3).unwrap();
    first.set_log_start("orders", 2, 7).unwrap();
    first.kill(0).unwrap();
    let before = first.describe();
    drop(first);
    let second = start(folder.path(), 2);
    for partition in &before.partitions {
        let topic_partition = &partition.topic_partition;
        let after = second.describe();
        let after = after
            .partition(topic_partition.topic(), topic_partition.partition())
            .unwrap();
        assert_eq!(after.replicas, partition.replicas, "{topic_partition}");
        assert_eq!(after.isr, after.replicas, "{topic_partition}");
        let bounds = |p: &kafka_zk_consumer::embedded::PartitionDescription| {
            (p.log_start, p.log_end, p.bytes)
        };
        assert_eq!(bounds(after), bounds(partition), "{topic_partition}");
        assert_eq!(after.high_watermark, after.log_end, "{topic_partition}");
    }
    assert_eq!(before.partitions.len(), second.describe().partitions.len());
    second.create_topic("deleted", 1, 1).unwrap();
    assert_eq!(
        second.describe().partition("deleted", 0).unwrap().log_end,
        0
    );
    produce_numbers(&second, "orders", 2, 50..60);
    let connector = connect(steady_config(&second, "g"));
    let reading = Reader::start(streams(&connector, "orders", 1));
    reading.until_numbers(2, 60);
    connector.shutdown();
    reading.assert_once_in_order(2, 60);
}

#[test]
fn keeps_topic_ids_and_invents_none_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let id = || {
        let builder = quick_cluster().version(BrokerVersion::V4_4);
        let cluster = builder
            .data_dir(folder.path())
            .topic("orders", 2, 1)
            .start()
            .unwrap();
        let topics = connect(cluster.consumer_config("g")).describe_topics("orders");
        topics.unwrap()["orders"].id
    };
    let first = id().unwrap();
    assert_eq!(id(), Some(first));
    fs::remove_file(folder.path().join("logs/orders/id")).unwrap();
    assert_eq!(id(), None);
}

#[test]
fn restarts_with_fewer_brokers() {
    let folder = tempfile::tempdir().unwrap();
    let first = start(folder.path(), 2);
    produce_numbers(&first, "orders", 2, 0..10);
    first.create_assigned_topic("alone", &[vec![1]]).unwrap();
    first.produce("alone", 0, ["x"]).unwrap();
    drop(first);
    let second = start(folder.path(), 1);
    produce_numbers(&second, "orders", 2, 10..20);
    let description = second.describe();
    assert_eq!(description.partition("orders", 1).unwrap().isr, [0]);
    assert_eq!(description.partition("alone", 0).unwrap().leader, None);
    drop(second);
    let third = start(folder.path(), 2);
    third.produce("alone", 0, ["y"]).unwrap();
    assert_eq!(third.describe().partition("alone", 0).unwrap().log_end, 2);
    let end = third.describe().partition("orders", 1).unwrap().log_end;
    assert_eq!(end, 20);
}

#[test]
fn names_an_unusable_folder() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "x").unwrap();
    let error = EmbeddedCluster::builder().data_dir(&file).start();
    let error = error.unwrap_err().to_string();
    assert!(error.contains("file/zookeeper"), "{error}");
}
