//! The README's first program, with its property file, on the clusters that the README names.

use kafka_zk_consumer::embedded::BrokerVersion::{self, V2_3, V4_4};

use super::JOB;
use super::trial::{Disk, Trial};

const PAGE: &str = include_str!("../../../README.md");

#[test]
fn the_first_address_fits_the_first_cluster() {
    let (before, _) = PAGE.split_once("```properties").unwrap();
    let trial = trial_on(V2_3, before);
    let properties = properties().replace("127.0.0.1:2181", &trial.cluster.connect_string());
    assert_prints_all_once(trial, &properties);
}

#[test]
fn the_second_address_fits_the_cluster_of_its_comment() {
    let (comment, rest) = properties().split_once('\n').unwrap();
    let trial = trial_on(V4_4, comment);
    assert!(comment.contains("write bootstrap.servers=127.0.0.1:9092 instead"));
    let address = format!("bootstrap.servers={}", trial.cluster.bootstrap()[0]);
    let properties = rest.replace("zookeeper.connect=127.0.0.1:2181", &address);
    assert_prints_all_once(trial, &properties);
}

fn properties() -> &'static str {
    let (_, rest) = PAGE.split_once("```properties\n").unwrap();
    rest.split_once("```").unwrap().0
}

/// Starts a cluster of `version`, which `text` must recommend.
fn trial_on(version: BrokerVersion, text: &str) -> Trial {
    let command = format!("dev-cluster --kafka-version {version}");
    assert!(text.contains(&command), "{text} lacks {command}");
    Trial::on(version, "readme", "")
}

/// Runs the program twice as a job. The second run must continue after the first.
fn assert_prints_all_once(mut trial: Trial, properties: &str) {
    assert!(!properties.contains(":2181\n"), "{properties}");
    trial.replace_properties(&format!("{properties}{JOB}\n"));
    trial.run(Disk::Free, true);
    assert_eq!(trial.missing(), [0; 0]);
    let printed = trial.numbers();
    trial.run(Disk::Free, true);
    assert_eq!(trial.numbers(), printed);
}
