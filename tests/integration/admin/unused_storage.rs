//! A reset from the current offset of a group that has one in each storage, but uses only one.

use kafka_zk_consumer::embedded::EmbeddedCluster;

use crate::kit::kafka_offsets::{cluster, in_kafka};
use crate::kit::*;

const KAFKA: &str = "--property offsets.storage=kafka";
const ONLY_KAFKA: &str = "--property offsets.storage=kafka --property dual.commit.enabled=false";
const ZOOKEEPER: &str = "--property offsets.storage=zookeeper";
const IGNORED_DUAL: &str =
    "--property offsets.storage=zookeeper --property dual.commit.enabled=true";
const NOT_DUAL: &str = "--property dual.commit.enabled=false";

#[test]
fn a_reset_notes_a_larger_offset_in_the_unused_storage() {
    for (storage, properties, in_kafka, in_zookeeper) in [
        ("kafka", ONLY_KAFKA, 20, 90),
        ("zookeeper", ZOOKEEPER, 90, 20),
        ("zookeeper", IGNORED_DUAL, 90, 20),
    ] {
        let cluster = with_offsets(Some(in_kafka), in_zookeeper);
        let note =
            format!("g: orders/0: starting from offset 90 in the unused storage; {storage} has 20");
        for (target, expected) in [("--to-current", "90"), ("--shift-by -5 --execute", "85")] {
            println!("{storage} {target}");
            let (offset, notes) = reset(&cluster, &format!("{target} {properties}"));
            assert_eq!((&*offset, notes), (expected, vec![note.clone()]));
        }
    }
}

#[test]
fn a_reset_has_no_note_unless_that_offset_is_unused() {
    for (label, properties, in_kafka, in_zookeeper) in [
        ("dual commits", KAFKA, Some(20), 90),
        ("no explicit storage", "", Some(90), 20),
        ("only the other key", NOT_DUAL, Some(90), 20),
        ("the znode is behind", ONLY_KAFKA, Some(90), 20),
        ("Kafka is behind", ZOOKEEPER, Some(20), 90),
        ("equal offsets", ONLY_KAFKA, Some(90), 90),
        ("only a znode", ONLY_KAFKA, None, 90),
    ] {
        println!("{label}");
        let cluster = with_offsets(in_kafka, in_zookeeper);
        let (offset, notes) = reset(&cluster, &format!("--shift-by -5 {properties}"));
        assert_eq!((&*offset, notes), ("85", vec![]));
    }
}

#[test]
fn the_note_needs_no_request() {
    let cluster = with_offsets(Some(90), 20);
    let lookups = ["", ZOOKEEPER].map(|properties| {
        cluster.take_requests();
        reset(&cluster, &format!("--shift-by -5 {properties}"));
        requests(&cluster, Api::ListOffsets)
    });
    assert_eq!(lookups[0], lookups[1]);
}

#[test]
fn other_targets_and_other_partitions_get_no_note() {
    let cluster = with_offsets(Some(20), 90);
    let (offset, notes) = reset(&cluster, &format!("--to-offset 7 {ONLY_KAFKA}"));
    assert_eq!((&*offset, notes), ("7", vec![]));
    cluster.create_topic("bills", 1, 1).unwrap();
    let words = format!("groups reset-offsets g --topic bills --to-current {ONLY_KAFKA}");
    let (_, stderr) = Operator::of(&cluster).run(&words, "", 0);
    assert!(!stderr.contains("orders"), "{stderr}");
}

/// Starts a cluster with 100 messages in `orders`, and these offsets of the group `g`.
fn with_offsets(kafka_offset: Option<i64>, zookeeper_offset: i64) -> EmbeddedCluster {
    let cluster = cluster(1).start().unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..100);
    let in_zookeeper = steady_config(&cluster, "g");
    for (config, offset) in [
        (in_kafka(&cluster), kafka_offset),
        (in_zookeeper, Some(zookeeper_offset)),
    ] {
        if let Some(offset) = offset {
            connect(config)
                .commit_offsets_for([(orders(0), offset)])
                .unwrap();
        }
    }
    cluster
}

/// Resets `orders`. Returns the new offset, and the notes on the group.
fn reset(cluster: &EmbeddedCluster, options: &str) -> (String, Vec<String>) {
    let words = format!("groups reset-offsets g --topic orders {options}");
    let (table, stderr) = Operator::of(cluster).run(&words, "", 0);
    let notes = stderr.lines().filter(|it| it.starts_with("g: "));
    (
        columns(&table, &[3]).concat(),
        notes.map(String::from).collect(),
    )
}
