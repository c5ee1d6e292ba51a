//! Runs one block several times, each in a child process, on the same cluster and in the same folder.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::{env, io};

use kafka_zk_consumer::embedded::{BrokerVersion, ClusterBuilder, EmbeddedCluster};
use tempfile::TempDir;

use super::programs::{BLOCK, HOLD};
use crate::kit::old_logs::timed_message;
use crate::kit::{GROUP, KilledOnDrop, TOPIC, quick_cluster, stored};
use crate::support::{LIMIT, wait_for, wait_until};

pub(super) const MESSAGES: i64 = 600;

/// The number of messages that the producer sends at once.
pub(super) const BATCH: i64 = 50;

/// The first offsets of the two partitions. Each message has a unique offset, which is also its value.
///
/// All have four digits, so a cut line is no other message.
pub(super) const STARTS: [i64; 2] = [1000, 1000 + MESSAGES / 2];

/// The timestamp of the first message of each partition. The others follow one millisecond apart.
pub(super) const FIRST_TIME: i64 = 1_600_000_000_000;

#[derive(Clone, Copy)]
pub(super) enum Disk {
    Free,
    /// A file takes only 1 KiB.
    Full,
    /// A file takes 3 KiB, and begins with empty lines. So a batch of 500 lines fits, and the next one does not.
    FullAfterBatch,
}

pub(super) struct Trial {
    pub(super) cluster: EmbeddedCluster,
    name: &'static str,
    folder: TempDir,
    runs: usize,
}

impl Trial {
    /// Prepares the block `name` on Kafka 0.8.2, with further lines of its property file.
    pub(super) fn new(name: &'static str, keys: &str) -> Self {
        Self::on(BrokerVersion::V0_8_2, name, keys)
    }

    pub(super) fn on(version: BrokerVersion, name: &'static str, keys: &str) -> Self {
        Self::with_cluster(quick_cluster().topic(TOPIC, 2, 1), version, name, keys)
    }

    /// Takes the builder of a cluster whose topic has two partitions.
    pub(super) fn with_cluster(
        builder: ClusterBuilder,
        version: BrokerVersion,
        name: &'static str,
        keys: &str,
    ) -> Self {
        let cluster = builder.version(version).start().unwrap();
        for (partition, start) in (0..).zip(STARTS) {
            fill(&cluster, partition, start);
        }
        let address = match version {
            BrokerVersion::V4_4 => format!("bootstrap.servers={}", cluster.bootstrap()[0]),
            _ => format!("zookeeper.connect={}", cluster.connect_string()),
        };
        let properties = format!(
            "{address}\nzookeeper.session.timeout.ms=30000\ngroup.id={GROUP}\n\
             max.poll.records=50\n{keys}\n"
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

    /// Replaces the property file by one that names only the first broker.
    pub(super) fn omit_zookeeper(&self) {
        let broker = &self.cluster.bootstrap()[0];
        self.replace_properties(&format!("bootstrap.servers={broker}\ngroup.id={GROUP}\n"));
    }

    pub(super) fn replace_properties(&self, properties: &str) {
        fs::write(self.folder.path().join("consumer.properties"), properties).unwrap();
    }

    /// Appends a line to the property file, which overrides an earlier one.
    pub(super) fn set(&self, line: &str) {
        let file = self.folder.path().join("consumer.properties");
        let properties = fs::read_to_string(&file).unwrap();
        fs::write(file, format!("{properties}{line}\n")).unwrap();
    }

    /// Runs the block to its end, and returns its standard error.
    #[track_caller]
    pub(super) fn run(&mut self, disk: Disk, succeeds: bool) -> String {
        let child = self.start(disk);
        self.assert_exit(child, succeeds)
    }

    pub(super) fn start(&mut self, disk: Disk) -> KilledOnDrop {
        self.runs += 1;
        let output = self.folder.path().join(format!("run-{}.txt", self.runs));
        let script = match disk {
            Disk::Free => r#"exec "$0" "$@""#,
            // With the signal ignored, the write returns an error.
            Disk::Full => r#"trap '' XFSZ; ulimit -f 1; exec "$0" "$@""#,
            // In orders.txt, only two bytes of the second batch fit. The output needs room for the test harness.
            Disk::FullAfterBatch => {
                r#"trap '' XFSZ; ulimit -f 3; printf '\n%.0s' {1..570} >orders.txt; printf '\n%.0s' {1..300}; exec "$0" "$@""#
            }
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

    /// Starts a run that waits after its first line until [`release`](Self::release).
    pub(super) fn start_held(&mut self) -> KilledOnDrop {
        File::create(self.folder.path().join(HOLD)).unwrap();
        let earlier = self.numbers().len();
        let child = self.start(Disk::Free);
        wait_until(LIMIT, "the first line", || self.numbers().len() > earlier);
        child
    }

    pub(super) fn release(&self) {
        fs::remove_file(self.folder.path().join(HOLD)).unwrap();
    }

    /// Waits for the end of a run, and returns its standard error.
    #[track_caller]
    pub(super) fn assert_exit(&self, mut child: KilledOnDrop, succeeds: bool) -> String {
        let status = wait_for(LIMIT, self.name, || child.0.try_wait().unwrap());
        let log = io::read_to_string(child.0.stderr.take().unwrap()).unwrap();
        // On a full disk the test harness fails too, so the status alone proves no failure of the block.
        let outcome = (status.success(), !log.contains("panicked"));
        assert_eq!(outcome, (succeeds, succeeds), "{}: {log}", self.name);
        log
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

    /// Returns the numbers that all runs have printed, sorted.
    pub(super) fn numbers(&self) -> Vec<i64> {
        let mut numbers =
            Vec::from_iter(self.lines().iter().filter_map(|it| it.parse::<i64>().ok()));
        numbers.sort_unstable();
        numbers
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

/// Expires the sessions of all clients, and waits until one has a new session.
pub(super) fn expire_sessions(cluster: &EmbeddedCluster) {
    let zookeeper = cluster.zookeeper();
    let clients = || {
        zookeeper
            .sessions()
            .into_iter()
            .filter(|it| it.timeout.is_some())
    };
    let expired = clients().filter(|it| zookeeper.expire_session(it.id));
    assert!(expired.count() > 0, "no client has a session");
    wait_until(LIMIT, "a new session", || clients().next().is_some());
}

/// Writes a log that retention has shortened to `start`.
fn fill(cluster: &EmbeddedCluster, partition: i32, start: i64) {
    let end = start + MESSAGES / 2;
    let values = Vec::from_iter((0..end).map(|it| (it.to_string(), FIRST_TIME + it - start)));
    for batch in values.chunks(BATCH.try_into().unwrap()) {
        let messages = batch
            .iter()
            .map(|(value, time)| timed_message(value, *time));
        cluster
            .produce_messages(TOPIC, partition, messages)
            .unwrap();
    }
    cluster.set_log_start(TOPIC, partition, start).unwrap();
}
