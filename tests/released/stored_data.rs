//! Opens the data that a release has stored. `tests/fixtures/README.md` describes it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use tempfile::TempDir;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/07693a1");

/// Partition, offset, key and value of each message in the folder.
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
        (BrokerVersion::V0_8_2, "data-dir-0.8.2"),
        (BrokerVersion::V0_9_0, "data-dir-0.9.0"),
        (BrokerVersion::V0_10_0, "data-dir"),
        (BrokerVersion::V0_10_2, "data-dir"),
        (BrokerVersion::V0_11_0, "data-dir-1.1"),
        (BrokerVersion::V1_1, "data-dir-1.1"),
        (BrokerVersion::V2_3, "data-dir-1.1"),
    ] {
        let folder = data_folder(name);
        let cluster = start(version, &folder);
        for (group, first) in [
            ("--group new", 0),
            ("--group in-zookeeper", 2),
            ("--group in-kafka --property offsets.storage=kafka", 3),
        ] {
            let expected = &MESSAGES[first..];
            assert_eq!(unread(&cluster, group), expected, "{version} {group}");
        }
    }
}

#[test]
fn exported_offsets_can_be_imported() {
    let folder = data_folder("data-dir");
    let cluster = start(BrokerVersion::V0_10_2, &folder);
    let import = "groups reset-offsets copy --from-file exported-offsets.txt --execute";
    kzc(&cluster, import);
    assert_eq!(unread(&cluster, "--group copy"), MESSAGES[2..]);
    let exported = fs::read_to_string(Path::new(FIXTURES).join("exported-offsets.txt"));
    let export = "groups export-offsets in-zookeeper";
    assert_eq!(kzc(&cluster, export), exported.unwrap());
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

fn copy(from: &Path, to: &Path) {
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
    let consume = "consume --topic orders --from-beginning --exit-at-end";
    let print = "--print partition,offset,key,value";
    let output = kzc(cluster, &format!("{consume} {print} {group}"));
    let mut lines: Vec<String> = output.lines().map(str::to_owned).collect();
    lines.sort_by_key(|line| line.chars().last());
    lines
}

/// Runs `kzc` successfully in the folder of the fixtures. Returns its standard output.
fn kzc(cluster: &EmbeddedCluster, words: &str) -> String {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kzc"));
    command
        .args(words.split(' '))
        .env("ZOOKEEPER", cluster.connect_string())
        .current_dir(FIXTURES)
        .timeout(Duration::from_secs(90));
    let run = command.assert().success();
    String::from_utf8(run.get_output().stdout.clone()).unwrap()
}
