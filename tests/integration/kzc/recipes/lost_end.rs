//! The repair of `guarantees.md` for a log that has lost its end, and has grown back.

use std::fs;
use std::path::Path;

use kafka_zk_consumer::embedded::BrokerVersion::{V0_8_2, V2_3, V4_4};

use super::GUARANTEES;
use super::recipe::{block, quoted};
use crate::kit::*;
use crate::support::LIMIT;

/// Partition 0 has caught up, partition 1 lags, and partition 2 has no offset.
const OFFSETS: &str = "orders,0,10\norders,1,3\n";

const IMPORT: &str =
    "groups reset-offsets readers --config consumer.properties --from-file - --execute";

const JOB: &str = "consume --consumer.config consumer.properties --topic orders --exit-at-end";

#[test]
fn the_repair_reads_all_that_the_logs_still_have() {
    for (storage, version, keys) in [
        ("ZooKeeper", V0_8_2, ""),
        ("both", V0_8_2, "offsets.storage=kafka"),
        (
            "Kafka",
            V2_3,
            "offsets.storage=kafka\ndual.commit.enabled=false",
        ),
        ("a broker group", V4_4, ""),
    ] {
        let cluster = with_numbers(quick_cluster().version(version).offsets_topic(1, 1), 3, 6);
        let address = match version {
            V4_4 => format!("bootstrap.servers={}", cluster.bootstrap()[0]),
            _ => format!("zookeeper.connect={}", cluster.connect_string()),
        };
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("consumer.properties");
        fs::write(file, format!("{address}\ngroup.id=readers\n{keys}")).unwrap();
        let kzc = |words: &str, input| run(folder.path(), words, input);

        // The messages 6 to 9 are lost, and 10 to 13 get their offsets.
        produce_numbers(&cluster, TOPIC, 3, 6..10);
        kzc(IMPORT, OFFSETS);
        for partition in 0..3 {
            cluster.truncate(TOPIC, partition, 6).unwrap();
        }
        produce_numbers(&cluster, TOPIC, 3, 10..16);
        let unrepaired = kzc(&format!("{JOB} --no-commit"), "");
        assert_eq!(numbers(unrepaired.lines())[&0], [14, 15], "{storage}");

        kzc(&repair(), "");
        let remaining = Vec::from_iter((0..6).chain(10..16));
        let expected = Numbers::from_iter((0..3).map(|partition| (partition, remaining.clone())));
        assert_eq!(numbers(kzc(JOB, "").lines()), expected, "{storage}");
    }
}

#[test]
fn a_topic_without_offsets_needs_a_repair_by_its_name() {
    let cluster = with_numbers(quick_cluster().topic("other", 1, 1), 3, 6);
    let folder = tempfile::tempdir().unwrap();
    let keys = format!(
        "zookeeper.connect={}\ngroup.id=readers",
        cluster.connect_string()
    );
    fs::write(folder.path().join("consumer.properties"), keys).unwrap();
    let kzc = |words: &str, input| run(folder.path(), words, input);
    kzc(IMPORT, "other,0,0\n");

    let table = kzc(&repair(), "");
    assert!(!table.contains(TOPIC), "{table}");
    let topic = quoted(GUARANTEES, "--topic");
    kzc(&repair().replace("--all-topics", &topic), "");
    assert_eq!(numbers(kzc(JOB, "").lines()), each(3, 0, 6));
}

/// Returns the arguments of the page's command.
fn repair() -> String {
    let block = block(GUARANTEES, "reset-offsets");
    block.trim_start_matches("kzc ").replace('`', "")
}

/// Runs `kzc` successfully in `folder`, and returns its standard output.
fn run(folder: &Path, words: &str, input: &str) -> String {
    let mut kzc = kzc_command();
    kzc.current_dir(folder).env_remove("ZOOKEEPER");
    kzc.args(words.split_whitespace()).write_stdin(input);
    let ended = kzc.timeout(LIMIT).assert().success();
    String::from_utf8_lossy(&ended.get_output().stdout).into_owned()
}
