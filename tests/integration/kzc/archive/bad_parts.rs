//! A bad broker, topic or partition stops only itself, and the error has its cause.

use std::fs;

use kafka_zk_consumer::embedded::AccessRight;
use kafka_zk_consumer::embedded::BrokerVersion::V4_4;

use super::fixture::Archive;
use crate::members::*;

#[test]
fn a_first_run_defers_the_start_of_an_unreachable_log() {
    for (start, offsets) in [
        (&[][..], &[1, 2, 3][..]),
        (&["--from-time", "1970-01-10"], &[2, 3]),
    ] {
        let mut archive = Archive::new(V4_4, 1, 0);
        archive.cluster = quick_cluster().version(V4_4).brokers(3).start().unwrap();
        let cluster = &archive.cluster;
        cluster
            .create_assigned_topic(TOPIC, &[vec![0], vec![2]])
            .unwrap();
        for partition in 0..2 {
            archive.add_days(partition, 4, 100);
            cluster.set_log_start(TOPIC, partition, 1).unwrap();
        }
        cluster.stop(2).unwrap();
        let (status, _, stderr) =
            archive.run(&[start, &["--property", "stop.wait.ms=1000"]].concat());
        assert!(
            status == 1 && stderr.contains("orders/1: no leader"),
            "{stderr}"
        );
        assert_eq!(archive.offsets(0), offsets);
        cluster.restart(2).unwrap();
        assert_eq!((archive.run(&[]).0, archive.verify(&[]).0), (0, 0));
        assert_eq!(archive.offsets(1), offsets);
    }
}

#[test]
fn each_bad_topic_is_named_and_the_rest_is_stored() {
    let names = ["damaged", "deleted", "denied", "unwritable", TOPIC];
    let (archive, topics) = (
        with_topics(&names[..4]),
        names.map(|it| ["--topic", it]).concat(),
    );
    archive.succeed(&topics);
    fs::write(archive.root.join("_kzc/damaged/0/0000000000.receipt"), "").unwrap();
    archive.cluster.delete_topic("deleted").unwrap();
    archive
        .cluster
        .set_denied(AccessRight::DescribeTopic, "denied", true);
    fs::remove_dir_all(archive.root.join("unwritable")).unwrap();
    fs::write(archive.root.join("unwritable"), "").unwrap();
    archive.add(0, 0..3);
    let (status, stdout, stderr) = archive.run(&topics);
    assert!(
        status == 1 && stdout.starts_with("archived 3 messages"),
        "{stderr}"
    );
    for part in [
        "0.receipt is damaged",
        "no topic matches deleted",
        "deny access to topic denied",
        "cannot write to",
    ] {
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn a_filter_reports_a_hidden_topic_and_a_deleted_one_once() {
    let (archive, filter) = (with_topics(&["others"]), ["--whitelist", "o.*"]);
    archive.succeed(&filter);
    let deny = |is_denied| {
        archive
            .cluster
            .set_denied(AccessRight::DescribeTopic, "others", is_denied)
    };
    deny(true);
    for regex in ["o.*", "oth.*", "others"] {
        let (status, _, stderr) = archive.run(&["--whitelist", regex]);
        assert!(
            status == 1 && stderr.contains("deny access to topic others"),
            "{stderr}"
        );
    }
    archive.succeed(&["--whitelist", "ord.*"]);
    deny(false);
    archive.cluster.delete_topic("others").unwrap();
    let (status, _, stderr) = archive.run(&filter);
    assert!(
        status == 0 && stderr.contains("others was deleted"),
        "{stderr}"
    );
    archive.succeed(&filter);
}

/// Adds topics with one message each to an empty `orders`.
fn with_topics(names: &[&str]) -> Archive {
    let archive = Archive::new(V4_4, 1, 0);
    for name in names {
        archive.cluster.create_topic(name, 1, 1).unwrap();
        archive.cluster.produce(name, 0, ["a"]).unwrap();
    }
    archive
}
