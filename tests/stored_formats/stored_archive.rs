//! Verifies and continues stored folders of `kzc archive`. `tests/fixtures/README.md` describes them.

use std::ops::Range;
use std::path::Path;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::archived::{archived_files, archived_lines};
use crate::stored_data::copy;
use crate::wait::LIMIT;

const BY_DAY: Fixture = Fixture {
    path: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/archive-1"),
    options: "--whitelist orders --by-day",
};

const OF_E5FA48E2: Fixture = Fixture {
    path: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/v0_3_0/archive"),
    options: "--topic orders",
};

const RESTARTED: Fixture = Fixture {
    path: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/v0_5_0/archive"),
    options: "--whitelist .*",
};

const STAGED: &str = "orders/day=2023-11-17/0-00000000000000000009.jsonl.zst";

/// Has timestamps, and no ids that would differ from the stored ones.
const WITHOUT_IDS: BrokerVersion = BrokerVersion::V0_10_0;

#[test]
fn stored_archive_is_verified() {
    let report = kzc(Path::new(BY_DAY.path), "--verify", 3);
    let lost = json!([{"topic": "orders", "partition": 0, "start": 4, "end": 6}]);
    assert_eq!(report["lost"], lost);
    assert_eq!(report["staged"], json!([STAGED]));
    assert_eq!(report["missing"], report["staged"]);
    assert_eq!([&report["messages"], &report["receipts"]], [11, 4]);
}

#[test]
fn stored_archive_is_continued() {
    let (folder, cluster) = open(&BY_DAY, WITHOUT_IDS, "order");
    assert_eq!(
        run(&BY_DAY, folder.path(), &cluster, 0)["messages"],
        2 + 10 + 11
    );
    assert_archived(
        folder.path(),
        &[(0, 0..4), (0, 6..13), (1, 1..13), (2, 2..13)],
    );
}

#[test]
fn archive_of_e5fa48e2_is_verified_and_continued() {
    let (folder, cluster) = open(&OF_E5FA48E2, WITHOUT_IDS, "order");
    assert_archived(folder.path(), &[(0, 0..11), (1, 0..2)]);
    let report = run(&OF_E5FA48E2, folder.path(), &cluster, 0);
    assert_eq!(report["messages"], 2 + 11 + 13);
    assert_archived(folder.path(), &[(0, 0..13), (1, 0..13), (2, 0..13)]);
}

#[test]
fn a_restarted_topic_keeps_its_earlier_folder() {
    let (folder, cluster) = open(&RESTARTED, WITHOUT_IDS, "order");
    assert_archived(folder.path(), &[(0, 0..2)]);
    let report = run(&RESTARTED, folder.path(), &cluster, 0);
    assert_eq!(report["messages"], 11 + 13 + 13);
    assert_archived(folder.path(), &[(0, 0..13), (1, 0..13), (2, 0..13)]);
    assert_archived(&folder.path().join("_until-20261230T084813"), &[(0, 0..6)]);
}

#[test]
fn stored_identity_reveals_another_log() {
    for (version, word, reason) in [
        (WITHOUT_IDS, "refund", "another message at offset 10"),
        (BrokerVersion::V4_4, "order", "belongs to cluster"),
    ] {
        println!("version {version:?}, word {word:?}");
        for fixture in [&BY_DAY, &OF_E5FA48E2] {
            let (folder, cluster) = open(fixture, version, word);
            let error = run(fixture, folder.path(), &cluster, 1)["errors"].to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}

#[test]
fn a_moved_topic_of_a_stored_archive_starts_again() {
    let (folder, cluster) = open(&BY_DAY, WITHOUT_IDS, "refund");
    run(&BY_DAY, folder.path(), &cluster, 1);
    for name in ["orders", "_kzc/orders"] {
        std::fs::remove_dir_all(folder.path().join(name)).unwrap();
    }
    assert_eq!(run(&BY_DAY, folder.path(), &cluster, 0)["messages"], 3 * 13);
}

/// A stored folder, and the options of the runs that wrote it.
struct Fixture {
    path: &'static str,
    options: &'static str,
}

/// Verifies the folder, which must have exactly these offsets of each partition.
fn assert_archived(folder: &Path, ranges: &[(i64, Range<i64>)]) {
    kzc(folder, "--verify", 0);
    let files = archived_files(folder).into_iter();
    let lines = files.flat_map(|it| archived_lines(&folder.join(it)).unwrap());
    let mut found = Vec::from_iter(lines.map(|it| {
        let number = |key| it[key].as_i64().unwrap();
        (number("partition"), number("offset"), it["value"].clone())
    }));
    found.sort_by_key(|it| (it.0, it.1));
    let expected = ranges.iter().cloned().flat_map(|(partition, offsets)| {
        offsets.map(move |it| (partition, it, json!(format!("order {it}"))))
    });
    assert_eq!(found, Vec::from_iter(expected));
}

/// Copies the fixture, and starts a cluster with 13 messages in each partition.
fn open(fixture: &Fixture, version: BrokerVersion, word: &str) -> (TempDir, EmbeddedCluster) {
    let folder = tempfile::tempdir().unwrap();
    copy(Path::new(fixture.path), folder.path());
    let builder = EmbeddedCluster::builder().version(version);
    let cluster = builder.topic("orders", 3, 1).start().unwrap();
    if version == WITHOUT_IDS {
        // Unlike real brokers of this version, the embedded ones create this node.
        let session = cluster.zookeeper().local_session();
        session.delete("/cluster/id", None).unwrap();
    }
    (0..3).for_each(|partition| write(&cluster, partition, word));
    (folder, cluster)
}

fn write(cluster: &EmbeddedCluster, partition: i32, word: &str) {
    for offset in 0..13 {
        let value = format!("{word} {offset}");
        let message = NewMessage {
            key: Some(b"key"),
            value: Some(value.as_bytes()),
            timestamp: Some(1_700_000_000_000 + offset / 3 * 86_400_000),
            ..NewMessage::default()
        };
        cluster
            .produce_messages("orders", partition, [message])
            .unwrap();
    }
}

fn run(fixture: &Fixture, folder: &Path, cluster: &EmbeddedCluster, status: i32) -> Value {
    let broker = &cluster.bootstrap()[0];
    let address = match cluster.describe().brokers[0].version {
        BrokerVersion::V4_4 => format!("--bootstrap-server {broker}"),
        _ => format!("--zookeeper {}", cluster.connect_string()),
    };
    kzc(folder, &format!("{address} {}", fixture.options), status)
}

/// Runs `kzc archive`, and checks its status. Returns the summary.
fn kzc(folder: &Path, words: &str, status: i32) -> Value {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kzc"));
    command.args(["archive", "--json"]).arg(folder);
    let run = command.args(words.split_whitespace()).timeout(LIMIT);
    serde_json::from_slice(&run.assert().code(status).get_output().stdout).unwrap()
}
