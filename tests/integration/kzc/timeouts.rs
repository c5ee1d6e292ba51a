//! `--timeout-ms` succeeds only if the run has read all that was waiting.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};

use crate::kit::*;
use crate::support::Cluster;

const DUMP: &str = "consume --from-beginning --timeout-ms 500";

#[test]
fn a_timeout_fails_for_a_missing_topic() {
    for version in [BrokerVersion::V0_8_2, BrokerVersion::V4_4] {
        let (_cluster, kzc) = two_leaders(version);
        for (topics, lines) in [("--topic odrers", 0), ("--topic orders --topic odrers", 6)] {
            let (stdout, stderr) = kzc.run(&format!("{DUMP} --quiet {topics}"), "", 1);
            assert_eq!(stdout.lines().count(), lines);
            let error = stderr.split_once("kzc: ").unwrap().1;
            assert!(error.contains("odrers"), "{stderr}");
        }
    }
}

#[test]
fn a_timeout_fails_beside_a_dead_leader() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    cluster.stop(1).unwrap();
    let (stdout, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert_eq!(stdout.lines().count(), 3);
    assert!(stderr.contains("kzc: orders/1 "), "{stderr}");
    // The run needs only the partitions that it reads.
    kzc.run(&format!("{DUMP} --topic orders --partition 0"), "", 0);
}

#[test]
fn a_timeout_fails_if_a_leader_does_not_respond() {
    let (mut cluster, kzc) = two_leaders(BrokerVersion::V0_8_2);
    cluster.pause_broker(1);
    let (_, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert!(stderr.contains("timed out before"), "{stderr}");
}

// The leader responds to each fetch, but without the messages.
#[test]
fn a_timeout_fails_before_the_end_of_a_slow_log() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    cluster.slow_remote_reads(TOPIC, 0, 2, WEEK).unwrap();
    let (stdout, stderr) = kzc.run(&format!("{DUMP} --topic orders"), "", 1);
    assert_eq!(stdout.lines().count(), 3);
    assert!(
        stderr.contains("orders/0 was read up to 0 of 3"),
        "{stderr}"
    );
}

#[test]
fn a_timeout_succeeds_on_a_healthy_topic() {
    let (cluster, kzc) = two_leaders(BrokerVersion::V4_4);
    cluster.create_topic("empty", 1, 1).unwrap();
    let mut open = cluster.begin("open");
    cluster.send(&mut open, (TOPIC, 0), 0);
    let dump = format!("{DUMP} --property isolation.level=read_committed");
    for (words, lines) in [
        (&*format!("{dump} --topic orders"), 6),
        (&format!("{dump} --topic orders --group g"), 6),
        (&format!("{dump} --topic empty"), 0),
        (&format!("{dump} --whitelist none"), 0),
        // No broker responds that fast.
        ("consume --topic orders --timeout-ms 0", 0),
        (
            "consume --topic orders --timeout-ms 0 --from-beginning --partition 1",
            3,
        ),
    ] {
        assert_eq!(kzc.run(words, "", 0).0.lines().count(), lines, "{words}");
    }
}

/// Starts two brokers. Each leads one partition of `orders`, with three messages.
fn two_leaders(version: BrokerVersion) -> (EmbeddedCluster, Operator) {
    let builder = quick_cluster().version(version).brokers(2);
    let cluster = builder.offsets_topic(1, 1).start().unwrap();
    cluster
        .create_assigned_topic(TOPIC, &[vec![0], vec![1]])
        .unwrap();
    produce_numbers(&cluster, TOPIC, 2, 0..3);
    let kzc = match version {
        BrokerVersion::V4_4 => Operator::of_brokers(&cluster.servers()),
        _ => Operator::of(&cluster),
    };
    (cluster, kzc)
}
