//! A bad broker, topic or partition stops only itself, and the error has its cause.

use std::fs;
use std::num::NonZeroU32;
use std::time::Duration;

use kafka_zk_consumer::embedded::AccessRight;
use kafka_zk_consumer::embedded::BrokerVersion::{V2_3, V4_4};

use super::fixture::Archive;
use crate::kit::*;
use crate::kzc::running::Running;
use crate::support::*;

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
    let (status, _, stderr) = archive.run(&["--whitelist", "o.*", "--quiet"]);
    assert!(
        status == 0 && stderr.contains("others was deleted"),
        "{stderr}"
    );
    archive.succeed(&filter);
}

#[test]
fn a_denied_topic_in_zookeeper_stops_only_itself() {
    for right in [AccessRight::DescribeTopic, AccessRight::ReadTopic] {
        let archive = Archive::new(V2_3, 1, 0);
        let cluster = &archive.cluster;
        let options = ["--whitelist", "o.*", "--property", "stop.wait.ms=2000"];
        cluster.create_topic("others", 1, 1).unwrap();
        archive.succeed(&options);
        cluster.produce("others", 0, ["a"]).unwrap();
        cluster.set_denied(right, "others", true);
        archive.add(0, 0..3);
        let (status, _, stderr) = archive.run(&options);
        assert!(status == 1 && stderr.contains("topic others"), "{stderr}");
        assert_eq!(archive.offsets(0), [0, 1, 2], "{stderr}");
        cluster.set_denied(right, "others", false);
        assert_eq!(archive.succeed(&options), 1);
    }
}

#[test]
fn a_healthy_topic_does_not_wait_for_stalled_partitions() {
    let archive = Archive::new(V4_4, 1, 3);
    let cluster = &archive.cluster;
    cluster.create_topic("denied", 40, 1).unwrap();
    produce_numbers(cluster, "denied", 40, 0..1);
    cluster.set_denied(AccessRight::ReadTopic, "denied", true);
    let options = |wait| {
        [
            "--whitelist",
            "denied|orders",
            "--streams",
            "1",
            "--property",
            wait,
        ]
    };
    let words = archive.words(&options("stop.wait.ms=3600000"));
    let patient = Running::start(&Vec::from_iter(words.iter().map(|it| &**it)));
    wait_until(LIMIT, "the healthy topic", || archive.files().len() == 1);
    drop(patient);
    let (status, _, stderr) = archive.run(&options("stop.wait.ms=1500"));
    assert!(
        status == 1 && stderr.contains("topic denied; grant READ"),
        "{stderr}"
    );
    cluster.set_denied(AccessRight::ReadTopic, "denied", false);
    assert_eq!(archive.succeed(&["--topic", "denied"]), 40);
}

#[test]
fn a_partition_that_stalls_halfway_commits_and_continues() {
    let archive = Archive::new(V4_4, 1, 0);
    for _ in 0..2 {
        archive.cluster.produce(TOPIC, 0, [[b'a'; 600]]).unwrap();
    }
    // The broker ignores the connection for minutes after its first response.
    archive.cluster.set_quota(0, NonZeroU32::new(1)).unwrap();
    let words = archive.words(&["--property", "fetch.message.max.bytes=1000"]);
    let mut run = Running::start(&Vec::from_iter(words.iter().map(|it| &**it)));
    wait_until(LIMIT, "the first file", || !archive.files().is_empty());
    archive.cluster.set_quota(0, None).unwrap();
    assert_eq!((run.end(), archive.offsets(0)), (0, vec![0, 1]));
    assert_eq!(archive.files().len(), 2);
}

/// Without a new message, the run still needs the last archived one for its comparison.
#[test]
fn a_log_that_stays_silent_fails_the_run() {
    for end in [3, 5] {
        println!("end {end}");
        let archive = Archive::new(V4_4, 1, 3);
        archive.succeed(&[]);
        produce_numbers(&archive.cluster, TOPIC, 1, 3..end);
        let slow = |time| {
            archive
                .cluster
                .slow_remote_reads(TOPIC, 0, 5, time)
                .unwrap()
        };
        slow(LIMIT);
        archive.refuse(&["--property", "stop.wait.ms=200"], 1, "orders/0: ");
        slow(Duration::ZERO);
        archive.succeed(&[]);
        archive.assert_holds(0..end.into());
    }
}

#[test]
fn a_groups_offset_is_kept_for_a_log_without_a_leader() {
    let mut archive = Archive::new(V2_3, 1, 0);
    archive.cluster = quick_cluster().brokers(2).start().unwrap();
    let cluster = &archive.cluster;
    cluster
        .create_assigned_topic(TOPIC, &[vec![1], vec![0]])
        .unwrap();
    produce_numbers(cluster, TOPIC, 2, 0..3);
    let member = connect(cluster.consumer_config("nightly"));
    member
        .commit_offsets_for([(orders(0), 2), (orders(1), 1)])
        .unwrap();
    cluster.stop(1).unwrap();
    let more = ["--from-group", "nightly", "--property", "stop.wait.ms=200"];
    let (status, _, stderr) = archive.run(&more);
    assert!(
        status == 1 && stderr.contains("orders/0: no leader"),
        "{stderr}"
    );
    cluster.restart(1).unwrap();
    assert_eq!(archive.run(&[]).0, 0);
    assert_eq!(
        [archive.offsets(0), archive.offsets(1)],
        [vec![2], vec![1, 2]]
    );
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
