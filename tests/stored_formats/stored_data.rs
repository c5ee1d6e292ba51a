//! Opens the data that a release has stored. `tests/fixtures/README.md` describes it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kafka_zk_consumer::configuration::OffsetsStorage;
use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::net::{SimpleConsumer, SimpleConsumerOptions};
use kafka_zk_consumer::protocol::OffsetFetchRequest;
use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, TopicPartition};
use tempfile::TempDir;

pub(crate) const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");

pub(crate) const WITH_ZOOKEEPER: (BrokerVersion, &str) =
    (BrokerVersion::V2_3, "v0_2_0/data-dir-2.3");
const WITHOUT_ZOOKEEPER: (BrokerVersion, &str) = (BrokerVersion::V4_4, "v0_2_0/data-dir-4.4");
pub(crate) const WITH_IDS: (BrokerVersion, &str) = (BrokerVersion::V4_4, "v0_4_0/data-dir-4.4");

const IN_KAFKA: &str = "--group in-kafka --property offsets.storage=kafka";

/// Partition, offset, key and value of each message of `orders`, in all folders.
const MESSAGES: [&str; 4] = [
    "0\t0\tb\torder 1",
    "1\t0\tc\torder 2",
    "0\t1\tb\torder 3",
    "1\t1\tc\torder 4",
];

/// Versions that write the same formats share a folder.
#[test]
fn data_folders_keep_messages_and_offsets() {
    for (version, name) in [
        (BrokerVersion::V0_8_2, "v0_1_0_first/data-dir-0.8.2"),
        (BrokerVersion::V0_9_0, "v0_1_0_first/data-dir-0.9.0"),
        (BrokerVersion::V0_10_0, "v0_1_0_first/data-dir"),
        (BrokerVersion::V0_10_2, "v0_1_0_first/data-dir"),
        (BrokerVersion::V0_11_0, "v0_1_0_first/data-dir-1.1"),
        (BrokerVersion::V1_1, "v0_1_0_first/data-dir-1.1"),
        (BrokerVersion::V2_3, "v0_1_0_first/data-dir-1.1"),
        WITH_ZOOKEEPER,
    ] {
        let folder = data_folder(name);
        let cluster = start(version, &folder);
        for (group, first) in [
            ("--group new", 0),
            ("--group in-zookeeper", 2),
            (IN_KAFKA, 3),
        ] {
            let expected = &MESSAGES[first..];
            assert_eq!(
                unread(&cluster, group),
                expected,
                "{version} {name} {group}"
            );
        }
    }
}

#[test]
fn exported_offsets_can_be_imported() {
    let folder = data_folder("v0_1_0_first/data-dir");
    let cluster = start(BrokerVersion::V0_10_2, &folder);
    let import =
        "groups reset-offsets copy --from-file v0_1_0_first/exported-offsets.txt --execute";
    kzc(&cluster, import);
    assert_eq!(unread(&cluster, "--group copy"), MESSAGES[2..]);
    let export = "groups export-offsets in-zookeeper";
    assert_eq!(
        kzc(&cluster, export),
        read("v0_1_0_first/exported-offsets.txt")
    );
}

#[test]
fn folder_without_zookeeper_keeps_messages_and_offsets() {
    let (_folder, cluster) = open(WITHOUT_ZOOKEEPER);
    assert_eq!(unread(&cluster, "--group new"), MESSAGES);
    assert_eq!(unread(&cluster, IN_KAFKA), MESSAGES[3..]);
}

#[test]
fn data_folders_keep_timestamps_and_headers() {
    for fixture in [WITH_ZOOKEEPER, WITHOUT_ZOOKEEPER] {
        let (_folder, cluster) = open(fixture);
        let consume = "consume --topic orders --partition 0 --offset 0 --exit-at-end";
        assert_eq!(
            kzc(&cluster, &format!("{consume} --print timestamp,headers")),
            "CreateTime:1700000000001\tnumber:1\nCreateTime:1700000000003\tnumber:3\n"
        );
    }
}

#[test]
fn data_folders_keep_the_metadata_of_commits() {
    let with_id = "kzc1 partitions=2 topic=0000000000000000e201a096adbd5277";
    for (fixture, text) in [
        (WITH_ZOOKEEPER, "kzc1 partitions=2"),
        (WITHOUT_ZOOKEEPER, with_id),
    ] {
        let (_folder, cluster) = open(fixture);
        let expected = [(2, text.to_owned()), (1, text.to_owned())];
        assert_eq!(commits(&cluster, "in-kafka"), expected);
    }
}

/// Without `partitions=2` in the metadata, the group would start at the end of the third partition.
#[test]
fn stored_partition_count_reveals_an_added_partition() {
    for fixture in [WITH_ZOOKEEPER, WITHOUT_ZOOKEEPER] {
        let (_folder, cluster) = open(fixture);
        cluster.add_partitions("orders", 3).unwrap();
        cluster.produce("orders", 2, ["order 5"]).unwrap();
        let consume = "--topic orders --property auto.offset.reset=largest --exit-at-end";
        let lines = messages(&cluster, &format!("{consume} {IN_KAFKA}"));
        assert_eq!(lines, [MESSAGES[3], "2\t0\tnull\torder 5"], "{fixture:?}");
    }
}

/// Without `topic=` in the metadata, the group would continue at its offset 2 in the new topic.
#[test]
fn stored_topic_id_reveals_a_recreated_topic() {
    let (_folder, cluster) = open(WITHOUT_ZOOKEEPER);
    cluster.delete_topic("orders").unwrap();
    cluster.create_topic("orders", 1, 1).unwrap();
    cluster.produce("orders", 0, ["a", "b", "c"]).unwrap();
    let consume = format!("consume --topic orders --exit-at-end {IN_KAFKA}");
    assert_eq!(kzc(&cluster, &consume), "a\nb\nc\n");
}

#[test]
fn data_folder_keeps_the_id_of_a_topic() {
    let (_folder, cluster) = open(WITH_IDS);
    let config = ConsumerConfig::builder()
        .bootstrap_servers(cluster.bootstrap()[0].to_string())
        .group_id("new");
    let connector = ConsumerConnector::connect_without_group(config.build().unwrap()).unwrap();
    let topics = connector.describe_topics(vec![String::from("orders")]);
    let id = format!("{:032x}", topics.unwrap()["orders"].id.unwrap());
    let start = read("v0_4_0/archive/_kzc/orders/start");
    assert!(start.contains(&format!("\"topic_id\":\"{id}\"")), "{id}");
}

/// The group has offsets of two deleted topics, and only `refunds` has the mark.
#[test]
fn stored_mark_prevents_a_second_report_of_a_deleted_topic() {
    let (_folder, cluster) = open((BrokerVersion::V2_3, "v0_4_0/data-dir-2.3"));
    let job =
        "consume --whitelist .* --group nightly --from-beginning --exit-at-end --fail-on-data-loss";
    let stderr = String::from_utf8(command(&cluster, job).output().unwrap().stderr).unwrap();
    assert!(
        stderr.contains("returns") && !stderr.contains("refunds"),
        "{stderr}"
    );
}

#[test]
fn ranges_files_select_the_same_messages() {
    let (_folder, cluster) = open(WITH_ZOOKEEPER);
    for (file, expected) in [
        ("v0_2_0/ranges.csv", &MESSAGES[1..3]),
        ("v0_2_0/ranges-apostrophe.csv", &["0\t0\tnull\trefund 1"]),
    ] {
        assert_eq!(messages(&cluster, &format!("--ranges {file}")), expected);
    }
}

/// A run without a group wrote this file, which has the whole logs of two topics.
#[test]
fn ranges_of_a_dump_select_all_its_messages() {
    let (_folder, cluster) = open(WITH_ZOOKEEPER);
    let mut lines = messages(&cluster, "--ranges v3_0_0/ranges.csv");
    let mut expected = [&MESSAGES[..], &["0\t0\tnull\trefund 1"]].concat();
    lines.sort();
    expected.sort_unstable();
    assert_eq!(lines, expected);
}

#[test]
fn csv_export_can_be_imported() {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    let cluster = builder.topic("orders", 2, 1).start().unwrap();
    for partition in 0..2 {
        cluster
            .produce("orders", partition, ["a", "b", "c"])
            .unwrap();
    }
    let file = "v0_2_0/exported-offsets.csv";
    kzc(
        &cluster,
        &format!("groups reset-offsets --from-file {file} --execute"),
    );
    for (group, expected) in [("eu,\"west\"", [1, 0]), ("in-kafka", [2, 1])] {
        let offsets = commits(&cluster, group).map(|(offset, _)| offset);
        assert_eq!(offsets, expected, "{group}");
    }
    assert_eq!(kzc(&cluster, "groups export-offsets --csv"), read(file));
}

pub(crate) fn read(file: &str) -> String {
    fs::read_to_string(Path::new(FIXTURES).join(file)).unwrap()
}

/// Starts a cluster on a copy of a data folder.
pub(crate) fn open((version, name): (BrokerVersion, &str)) -> (TempDir, EmbeddedCluster) {
    let folder = data_folder(name);
    let cluster = start(version, &folder);
    (folder, cluster)
}

/// Restores the folder as the release left it.
fn data_folder(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for partition in 0..50 {
        let log = folder
            .path()
            .join(format!("logs/__consumer_offsets/{partition}"));
        fs::create_dir_all(&log).unwrap();
        fs::write(log.join("00000000000000000000.log"), "").unwrap();
    }
    copy(&Path::new(FIXTURES).join(name), folder.path());
    folder
}

pub(crate) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let name = entry
            .file_name()
            .to_string_lossy()
            .replace(".segment", ".log");
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(name));
        } else {
            fs::copy(entry.path(), to.join(name)).unwrap();
        }
    }
}

fn start(version: BrokerVersion, folder: &TempDir) -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(version);
    builder.data_dir(folder.path()).start().unwrap()
}

/// Returns the messages that a group has not read, in the order of [`MESSAGES`].
fn unread(cluster: &EmbeddedCluster, group: &str) -> Vec<String> {
    let options = "--topic orders --from-beginning --exit-at-end";
    messages(cluster, &format!("{options} {group}"))
}

/// Returns the messages of `kzc consume`, in the format and order of [`MESSAGES`].
fn messages(cluster: &EmbeddedCluster, options: &str) -> Vec<String> {
    let print = "--print partition,offset,key,value";
    let output = kzc(cluster, &format!("consume {print} {options}"));
    let mut lines: Vec<String> = output.lines().map(str::to_owned).collect();
    lines.sort_by_key(|line| line.chars().last());
    lines
}

/// Returns the offset and metadata that Kafka stores for each partition of `orders`.
fn commits(cluster: &EmbeddedCluster, group: &str) -> [(i64, String); 2] {
    let address = cluster.bootstrap().remove(0);
    let broker = SimpleConsumer::new(address, SimpleConsumerOptions::default()).unwrap();
    [0, 1].map(|partition| {
        let request = OffsetFetchRequest {
            group: group.to_owned(),
            partitions: Some(vec![TopicPartition::new("orders", partition)]),
        };
        let response = broker.fetch_offsets(&request, OffsetsStorage::Kafka);
        let commit = response.unwrap().partitions.remove(0);
        (commit.offset.unwrap(), commit.metadata.unwrap_or_default())
    })
}

/// Runs `kzc` successfully in the folder of the fixtures. Returns its standard output.
fn kzc(cluster: &EmbeddedCluster, words: &str) -> String {
    let run = command(cluster, words).assert().success();
    String::from_utf8(run.get_output().stdout.clone()).unwrap()
}

pub(crate) fn command(cluster: &EmbeddedCluster, words: &str) -> assert_cmd::Command {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kzc"));
    command
        .args(words.split(' '))
        .env("ZOOKEEPER", cluster.connect_string())
        .current_dir(FIXTURES)
        .timeout(Duration::from_secs(90));
    if cluster.describe().brokers[0].version == BrokerVersion::V4_4 {
        command.args(["--bootstrap-server", &cluster.bootstrap()[0].to_string()]);
    }
    command
}
