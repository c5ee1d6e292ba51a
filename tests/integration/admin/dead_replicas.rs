//! `kzc topics` lists the replicas on dead brokers, which the metadata omits before Kafka 0.11.
//!
//! Of the embedded brokers, only 4.4 has the later versions of Metadata.

use kafka_zk_consumer::embedded::BrokerVersion::{self, V0_8_2, V0_10_2, V2_3, V4_4};
use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::*;
use crate::support::*;

const NODE: &str = "/brokers/topics/orders";

#[test]
fn topics_lists_the_assigned_replicas_on_each_version() {
    for version in [V0_8_2, V0_10_2, V2_3, V4_4] {
        let cluster = with_dead_brokers(version);
        assert_eq!(replicas_and_isr(&cluster), ["1,0 0", "1,2 -"], "{version}");
    }
}

#[test]
fn an_unreadable_node_leaves_the_live_replicas() {
    let cluster = with_dead_brokers(V0_8_2);
    cluster.zookeeper().damage_reads(NODE, usize::MAX);
    assert_eq!(replicas_and_isr(&cluster), ["0 0", "- -"]);
}

#[test]
fn only_a_listing_that_lacks_replicas_reads_the_node() {
    for (version, words, is_read) in [
        (V0_8_2, "topics", true),
        (V0_8_2, "topics whole", false),
        (V0_8_2, "groups describe g", false),
        (
            V0_8_2,
            "groups reset-offsets g --all-topics --to-latest",
            false,
        ),
        (V4_4, "topics", false),
    ] {
        println!("version {version:?}, words {words:?}");
        let cluster = with_dead_brokers(version);
        cluster.create_assigned_topic("whole", &[vec![0]]).unwrap();
        let shell = cluster.shell();
        shell.put(&offset_path("g", "whole", 0), "0").unwrap();
        // Only the first read is damaged, so our own read shows whether it is the first.
        cluster.zookeeper().damage_reads(NODE, 1);
        Operator::of(&cluster).run(words, "", 0);
        let is_intact = shell.get(NODE).is_ok_and(|it| it.starts_with('{'));
        assert_eq!(is_intact, is_read, "{version}: {words}");
    }
}

/// Partition 0 has lost one of its two replicas, and partition 1 both.
fn with_dead_brokers(version: BrokerVersion) -> EmbeddedCluster {
    let cluster = quick_cluster().version(version).brokers(3).start().unwrap();
    // With 4.4, ZooKeeper refuses clients by default.
    cluster.zookeeper().refuse_connections(false).unwrap();
    cluster
        .create_assigned_topic(TOPIC, &[vec![1, 0], vec![1, 2]])
        .unwrap();
    cluster.stop(1).unwrap();
    cluster.stop(2).unwrap();
    cluster
}

fn replicas_and_isr(cluster: &EmbeddedCluster) -> Vec<String> {
    columns(&Operator::of(cluster).run("topics", "", 0).0, &[3, 4])
}
