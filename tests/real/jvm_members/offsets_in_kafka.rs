//! Offsets in Kafka, shared with JVM members.

use std::fs;
use std::fs::File;

use super::members::*;
use crate::kit::*;
use crate::support::*;

const GROUP: &str = "kept-by-brokers";
const TOPIC: &str = "orders";
const PARTITIONS: i32 = 3;

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn members_of_0_8_2_2_and_ours_share_offsets_on_0_9_0_1() {
    take_turns(KafkaVersion::V0_9_0_1, KafkaVersion::V0_8_2_2);
}

#[test]
fn members_of_0_9_0_1_and_ours_share_offsets_on_0_9_0_1() {
    take_turns(KafkaVersion::V0_9_0_1, KafkaVersion::V0_9_0_1);
}

/// Consumes with our member, a JVM member, our member again and `kzc consume`. No message is lost or repeated.
fn take_turns(brokers: KafkaVersion, original: KafkaVersion) {
    let cluster = RealCluster::start(brokers, 1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    let zookeeper = cluster.connect_string();

    produce(&cluster, TOPIC, PARTITIONS, 0, 100);
    assert_eq!(read_by_ours(&zookeeper, 300), each(PARTITIONS, 0, 100));

    produce(&cluster, TOPIC, PARTITIONS, 100, 200);
    let storage = [
        ("offsets.storage", "kafka"),
        ("dual.commit.enabled", "false"),
    ];
    let topic = ["--topic", TOPIC];
    let mut theirs = theirs(&cluster, original, topic, &properties(GROUP, &storage));
    theirs.wait_for_lines(300, LIMIT);
    theirs.stop();
    assert_eq!(numbers(theirs.lines()), each(PARTITIONS, 100, 200));

    produce(&cluster, TOPIC, PARTITIONS, 200, 300);
    assert_eq!(read_by_ours(&zookeeper, 300), each(PARTITIONS, 200, 300));

    produce(&cluster, TOPIC, PARTITIONS, 300, 400);
    let mut kzc = Process::start(
        kzc_consume(&zookeeper, GROUP, TOPIC)
            .args(["--property", "offsets.storage=kafka"])
            .args(["--property", "dual.commit.enabled=false"]),
    );
    kzc.wait_for(300);
    kzc.stop();
    assert_eq!(numbers(kzc.lines()), each(PARTITIONS, 300, 400));
    assert_eq!(stored_offset(&cluster.shell(), GROUP, TOPIC, 0), None);
}

fn read_by_ours(zookeeper: &str, count: usize) -> Numbers {
    let member = InProcess::join(config_in_kafka(zookeeper, GROUP), TOPIC, 1);
    wait_until(LIMIT, "all messages", || member.count() >= count);
    numbers(member.leave())
}

pub(crate) fn uses_the_newest_offset_requests_of_each_broker(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic(TOPIC, PARTITIONS, 1);
    produce(&cluster, TOPIC, PARTITIONS, 0, 10);
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("kzc.log");
    let mut kzc = Process::start(
        kzc_consume(&cluster.connect_string(), GROUP, TOPIC)
            .env("RUST_LOG", "kafka_zk_consumer::net=debug")
            .stderr(File::create(&log).unwrap())
            .args(["--property", "offsets.storage=kafka"])
            .args(["--property", "dual.commit.enabled=false"]),
    );
    kzc.wait_for(30);
    kzc.stop();
    let log = fs::read_to_string(log).unwrap();
    let (commit, fetch) = match version {
        KafkaVersion::V0_8_2_2 => (1, 1),
        KafkaVersion::V0_9_0_1 => (2, 1),
        KafkaVersion::V0_10_2_2 => (2, 2),
        KafkaVersion::V0_11_0_3 | KafkaVersion::V1_1_1 => (3, 3),
        KafkaVersion::V2_3_1 => (6, 5),
        _ => (6, 7),
    };
    for (api, wanted) in [("OffsetCommit", commit), ("OffsetFetch", fetch)] {
        let sent = (0..10).filter(|version| log.contains(&format!("sending {api} v{version} to")));
        assert_eq!(sent.collect::<Vec<_>>(), [wanted], "{api}: {log}");
    }
}
