//! `kzc consume` with the property file of an application that commits by itself.

use std::fs;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::NamedTempFile;

use crate::kit::*;

const KEYS: [&str; 2] = ["auto.commit.enable", "enable.auto.commit"];

#[test]
fn a_file_that_stops_the_commits_of_a_group_is_refused() {
    let (_cluster, kzc) = start();
    for (key, more) in [
        (KEYS[0], ""),
        (KEYS[1], ""),
        // Our own key overrides Java's.
        (KEYS[0], "--property enable.auto.commit=true"),
    ] {
        let (_file, path) = file_without_commits(key);
        let words =
            format!("consume --topic orders --exit-at-end --group g --config {path} {more}");
        let (stdout, stderr) = kzc.run(&words, "", 2);
        assert_eq!(stdout, "");
        for advice in ["--no-commit", "--property auto.commit.enable=true"] {
            assert!(stderr.contains(advice), "{key}: {stderr}");
        }
    }
}

#[test]
fn the_command_line_decides_about_the_commits() {
    for key in KEYS {
        let (cluster, kzc) = start();
        let (_file, path) = file_without_commits(key);
        for (more, committed) in [
            ("--group g --no-commit --config", None),
            (
                "--group g --property auto.commit.enable=false --config",
                None,
            ),
            (
                "--group g --consumer-property enable.auto.commit=False --config",
                None,
            ),
            ("--group g --consumer.config", None),
            ("--command-config", None),
            ("--no-group --config", None),
            (
                "--group g --property auto.commit.enable=true --config",
                Some(3),
            ),
        ] {
            let words = format!("consume --topic orders --exit-at-end {more} {path}");
            assert_eq!(kzc.run(&words, "", 0).0.lines().count(), 3, "{words}");
            let offsets = coordinated_offsets(&cluster.servers(), "g", TOPIC, 1);
            assert_eq!(offsets, [committed], "{key}: {words}");
        }
        kzc.run(
            &format!("perf --topic orders --group h --config {path}"),
            "",
            0,
        );
    }
}

#[test]
fn a_file_for_kcat_can_disable_the_offset_store() {
    // `kzc` commits only what it has printed, so it needs no choice of the user.
    for more in ["", "--property consumed.on=return"] {
        let (cluster, kzc) = start();
        let (_file, path) = file_without_commits("enable.auto.offset.store");
        let words =
            format!("consume --topic orders --exit-at-end --group g --config {path} {more}");
        assert_eq!(kzc.run(&words, "", 0).0.lines().count(), 3, "{words}");
        let offsets = coordinated_offsets(&cluster.servers(), "g", TOPIC, 1);
        assert_eq!(offsets, [Some(3)], "{words}");
    }
}

fn start() -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(BrokerVersion::V4_4);
    let builder = builder.topic(TOPIC, 1, 1).offsets_topic(1, 1);
    let cluster = builder.start().unwrap();
    produce_numbers(&cluster, TOPIC, 1, 0..3);
    let kzc = Operator::of_brokers(&cluster.servers());
    (cluster, kzc)
}

fn file_without_commits(key: &str) -> (NamedTempFile, String) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, format!("group.id=g\n{key}=false\n")).unwrap();
    let path = file.path().display().to_string();
    (file, path)
}
