//! A cluster with the topic `orders`, and the folder of its archive.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use serde_json::Value;
use tempfile::TempDir;

use crate::kit::*;
use crate::kzc::kzc;

pub(super) struct Archive {
    pub(super) cluster: EmbeddedCluster,
    pub(super) root: PathBuf,
    version: BrokerVersion,
    /// Contains `root`.
    pub(super) folder: TempDir,
}

impl Archive {
    /// Writes the numbers below `end` to each partition. The folder does not exist yet.
    pub(super) fn new(version: BrokerVersion, partitions: i32, end: i32) -> Self {
        let cluster = quick_cluster().version(version).topic(TOPIC, partitions, 1);
        let (cluster, folder) = (cluster.start().unwrap(), TempDir::new().unwrap());
        produce_numbers(&cluster, TOPIC, partitions, 0..end);
        Self {
            cluster,
            root: folder.path().canonicalize().unwrap().join("the archive"),
            version,
            folder,
        }
    }

    pub(super) fn add(&self, partition: i32, numbers: Range<i32>) {
        let values = values(partition, numbers);
        self.cluster.produce(TOPIC, partition, values).unwrap();
    }

    /// Writes messages whose timestamps jump between this number of `days`.
    pub(super) fn add_days(&self, partition: i32, count: i64, days: i64) {
        let messages = (0..count).map(|it| NewMessage {
            timestamp: Some(it * 7 % days * 86_400_000),
            ..NewMessage::default()
        });
        self.cluster
            .produce_messages(TOPIC, partition, messages)
            .unwrap();
    }

    /// Returns the words of a run. It reads `orders` unless `more` selects topics.
    pub(super) fn words(&self, more: &[&str]) -> Vec<String> {
        let (option, address) = match self.version {
            BrokerVersion::V4_4 => (
                "--bootstrap-server",
                self.cluster.bootstrap()[0].to_string(),
            ),
            _ => ("--zookeeper", self.cluster.connect_string()),
        };
        let mut words = vec!["archive", self.root.to_str().unwrap(), option, &address];
        if !more
            .iter()
            .any(|it| ["--topic", "--whitelist"].contains(it))
        {
            words.extend(["--topic", TOPIC]);
        }
        words.iter().chain(more).map(|it| it.to_string()).collect()
    }

    pub(super) fn run(&self, more: &[&str]) -> (i32, String, String) {
        kzc(&Vec::from_iter(self.words(more).iter().map(|it| &**it)), "")
    }

    /// Runs without an error or a warning, and returns the number of archived messages.
    #[track_caller]
    pub(super) fn succeed(&self, more: &[&str]) -> u64 {
        let note = format!(
            "kzc: this run begins a new archive in {}\n",
            self.root.display()
        );
        let is_new = !self.root.join("_kzc/+0.start").exists();
        let (status, stdout, stderr) = self.run(&[more, &["--json"]].concat());
        assert_eq!((status, &*stderr), (0, if is_new { &*note } else { "" }));
        stdout.parse::<Value>().unwrap()["messages"]
            .as_u64()
            .unwrap()
    }

    /// Runs with this status and this part of an error, and changes no receipt and no visible file.
    #[track_caller]
    pub(super) fn refuse(&self, more: &[&str], status: i32, part: &str) {
        let before = self.contents();
        let (found, _, stderr) = self.run(more);
        assert!(
            found == status && stderr.contains(part),
            "{found}: {stderr}"
        );
        assert_eq!(self.contents(), before);
    }

    pub(super) fn verify(&self, more: &[&str]) -> (i32, String) {
        let words = ["archive", self.root.to_str().unwrap(), "--verify"];
        let (status, stdout, stderr) = kzc(&[&words, more].concat(), "");
        (status, stdout + &stderr)
    }

    pub(super) fn print(&self, topic: &str, more: &[&str]) -> (i32, String, String) {
        let words = [
            "archive",
            self.root.to_str().unwrap(),
            "--print",
            "--topic",
            topic,
        ];
        kzc(&[&words, more].concat(), "")
    }

    pub(super) fn files(&self) -> Vec<String> {
        archived_files(&self.root)
    }

    /// Returns the sorted offsets of a partition of any topic in the visible files.
    pub(super) fn offsets(&self, partition: i32) -> Vec<i64> {
        let files = self.files().into_iter();
        let lines = files.flat_map(|it| archived_lines(&self.root.join(it)).unwrap());
        let own = lines.filter(|it| it["partition"] == partition);
        let mut offsets = Vec::from_iter(own.map(|it| it["offset"].as_i64().unwrap()));
        offsets.sort_unstable();
        offsets
    }

    pub(super) fn receipt(&self, number: u64) -> PathBuf {
        self.root
            .join(format!("_kzc/orders/0/{number:010}.receipt"))
    }

    /// Checks that `--verify` succeeds, and that the visible files have exactly these offsets of partition 0.
    #[track_caller]
    pub(super) fn assert_holds(&self, offsets: impl IntoIterator<Item = i64>) {
        assert_eq!(self.offsets(0), Vec::from_iter(offsets));
        let (status, text) = self.verify(&[]);
        assert_eq!(status, 0, "{text}");
    }

    /// Replaces a part of a receipt or a start, and renews its checksum.
    pub(super) fn rewrite(&self, name: &str, from: &str, to: &str) {
        let path = self.root.join(name);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{text}");
        let text = text
            .rsplit_once(",\"checksum\":")
            .unwrap()
            .0
            .replacen(from, to, 1);
        let checksum = crc32fast::hash(text.as_bytes());
        fs::write(path, format!("{text},\"checksum\":{checksum}}}\n")).unwrap();
    }

    /// Returns all files except the locks.
    pub(super) fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        add_files(&self.root, &mut files);
        files
    }
}

fn add_files(folder: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.unwrap().path();
        match fs::read(&path) {
            Ok(_) if path.ends_with("lock") => {}
            Ok(bytes) => _ = files.insert(path, bytes),
            Err(_) => add_files(&path, files),
        }
    }
}
