//! Runs one block several times, each in a child process, on the same cluster and in the same folder.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::{env, io};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use tempfile::TempDir;

use super::programs::BLOCK;
use crate::members::{GROUP, KilledOnDrop, TOPIC, produce_to, quick_cluster, stored};
use crate::support::{LIMIT, wait_for};

pub(super) const MESSAGES: i64 = 600;

/// The first offsets of the two partitions. Each message has a unique offset, which is also its value.
///
/// All have four digits, so a cut line is no other message.
const STARTS: [i64; 2] = [1000, 1000 + MESSAGES / 2];

#[derive(Clone, Copy)]
pub(super) enum Disk {
    Free,
    /// A file takes only 1 KiB.
    Full,
}

pub(super) struct Trial {
    pub(super) cluster: EmbeddedCluster,
    name: &'static str,
    folder: TempDir,
    runs: usize,
}

impl Trial {
    /// Prepares the block `name`, with further lines of its property file.
    pub(super) fn new(name: &'static str, keys: &str) -> Self {
        let cluster = quick_cluster().topic(TOPIC, 2, 1).start().unwrap();
        for (partition, start) in (0..).zip(STARTS) {
            produce_to(&cluster, TOPIC, partition, 0..start + MESSAGES / 2);
            cluster.set_log_start(TOPIC, partition, start).unwrap();
        }
        let properties = format!(
            "zookeeper.connect={}\nzookeeper.session.timeout.ms=30000\ngroup.id={GROUP}\n\
             auto.offset.reset=smallest\nmax.poll.records=50\n{keys}\n",
            cluster.connect_string()
        );
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("consumer.properties"), properties).unwrap();
        Self {
            cluster,
            name,
            folder,
            runs: 0,
        }
    }

    #[track_caller]
    pub(super) fn run(&mut self, disk: Disk, succeeds: bool) {
        let child = self.start(disk);
        self.assert_exit(child, succeeds);
    }

    pub(super) fn start(&mut self, disk: Disk) -> KilledOnDrop {
        self.runs += 1;
        let output = self.folder.path().join(format!("run-{}.txt", self.runs));
        let script = match disk {
            Disk::Free => r#"exec "$0" "$@""#,
            // With the signal ignored, the write returns an error.
            Disk::Full => r#"trap '' XFSZ; ulimit -f 1; exec "$0" "$@""#,
        };
        let child = Command::new("bash")
            .args(["-c", script])
            .arg(env::current_exe().unwrap())
            .args(["manual::programs::child_process", "--exact"])
            .args(["--nocapture", "--quiet", "--test-threads=1"])
            .envs([(BLOCK, self.name), ("RUST_BACKTRACE", "0")])
            .current_dir(&self.folder)
            .stdout(File::create(output).unwrap())
            .stderr(Stdio::piped())
            .spawn();
        KilledOnDrop(child.unwrap())
    }

    #[track_caller]
    pub(super) fn assert_exit(&self, mut child: KilledOnDrop, succeeds: bool) {
        let status = wait_for(LIMIT, self.name, || child.0.try_wait().unwrap());
        let log = io::read_to_string(child.0.stderr.take().unwrap()).unwrap();
        // On a full disk the test harness fails too, so the status alone proves no failure of the block.
        let outcome = (status.success(), !log.contains("panicked"));
        assert_eq!(outcome, (succeeds, succeeds), "{}: {log}", self.name);
    }

    /// Asserts that all messages are stored and committed.
    #[track_caller]
    pub(super) fn assert_complete(&self) {
        assert_eq!(self.missing(), [0; 0], "lost by {}", self.name);
        assert_eq!(self.committed(), MESSAGES, "committed by {}", self.name);
    }

    /// Returns the number of messages that the group has committed.
    pub(super) fn committed(&self) -> i64 {
        let count = |(partition, start)| stored(&self.cluster, partition).unwrap_or(start) - start;
        (0..).zip(STARTS).map(count).sum()
    }

    /// Returns the messages that no run has printed or written.
    pub(super) fn missing(&self) -> Vec<i64> {
        missing_in(self.lines())
    }

    /// Returns the whole lines of all files in the folder.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for file in fs::read_dir(&self.folder).unwrap() {
            let text = fs::read_to_string(file.unwrap().path()).unwrap();
            let (whole, _) = text.rsplit_once('\n').unwrap_or_default();
            lines.extend(whole.lines().map(String::from));
        }
        lines
    }
}

/// Returns the messages that are not among `values`.
pub(super) fn missing_in(values: impl IntoIterator<Item = String>) -> Vec<i64> {
    let values = BTreeSet::from_iter(values);
    let all = STARTS[0]..STARTS[0] + MESSAGES;
    all.filter(|it| !values.contains(&it.to_string())).collect()
}
