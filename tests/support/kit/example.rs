//! Runs the programs of `docs/examples` as members.

#[path = "../cargo.rs"]
mod cargo;
#[path = "../example_binary.rs"]
mod example_binary;

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use rustix::process::Signal;
use tempfile::TempDir;

pub(crate) use self::example_binary::example;
use super::{KilledOnDrop, TOPIC};
use crate::support::{LIMIT, wait_for, wait_until};

/// An example that reads `orders`, in a group with its own name. Killed on drop.
pub(crate) struct RunningExample {
    child: KilledOnDrop,
    folder: TempDir,
}

impl RunningExample {
    /// Starts the example with further lines of its property file, and with environment variables.
    ///
    /// It uses the cluster's ZooKeeper, unless those lines have `bootstrap.servers`.
    pub(crate) fn start(
        name: &str,
        cluster: &EmbeddedCluster,
        keys: &str,
        variables: &[(&str, &str)],
    ) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), name, cluster, keys, variables)
    }

    /// Starts the example with an output that refuses each write. Do not read that output.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_on_full_disk(name: &str, cluster: &EmbeddedCluster, keys: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/dev/full", folder.path().join("output")).unwrap();
        Self::start_in(folder, name, cluster, keys, &[])
    }

    fn start_in(
        folder: TempDir,
        name: &str,
        cluster: &EmbeddedCluster,
        keys: &str,
        variables: &[(&str, &str)],
    ) -> Self {
        let path = |name| folder.path().join(name);
        let zookeeper = if keys.contains("bootstrap.servers=") {
            String::new()
        } else {
            format!("zookeeper.connect={}", cluster.connect_string())
        };
        let properties = format!(
            "{zookeeper}\nzookeeper.connection.timeout.ms=30000\ngroup.id={name}\n\
             rebalance.backoff.ms=500\nrebalance.max.retries=100\n{keys}\n"
        );
        fs::write(path("properties"), properties).unwrap();
        let child = Command::new(example(name))
            .arg(path("properties"))
            .arg(TOPIC)
            .envs(variables.iter().copied())
            .stdout(File::create(path("output")).unwrap())
            .stderr(File::create(path("log")).unwrap())
            .spawn();
        Self {
            child: KilledOnDrop(child.unwrap()),
            folder,
        }
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(self.folder.path().join("output")).unwrap()
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Waits for a condition, and fails at once if the example exits.
    #[track_caller]
    pub(crate) fn run_until(&mut self, what: &str, mut condition: impl FnMut(&Self) -> bool) {
        wait_until(LIMIT, what, || {
            assert_eq!(self.child.0.try_wait().unwrap(), None, "{}", self.log());
            condition(self)
        });
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.child.signal(signal);
    }

    /// Waits for the exit, and asserts its status and a part of the log.
    #[track_caller]
    pub(crate) fn assert_exit(&mut self, status: i32, text: &str) {
        let ended = self.wait();
        let log = self.log();
        assert_eq!(ended.code(), Some(status), "{log}");
        assert!(log.contains(text), "{log}");
    }

    /// Sends a signal, and asserts that it kills the example.
    #[track_caller]
    pub(crate) fn assert_killed_by(&mut self, signal: Signal) {
        self.signal(signal);
        assert_eq!(
            self.wait().signal(),
            Some(signal.as_raw()),
            "{}",
            self.log()
        );
    }

    #[track_caller]
    fn wait(&mut self) -> ExitStatus {
        wait_for(LIMIT, "an exit", || self.child.0.try_wait().unwrap())
    }
}

/// Writes an order for each id to a partition.
pub(crate) fn produce_orders(
    cluster: &EmbeddedCluster,
    partition: i32,
    ids: impl IntoIterator<Item = i64>,
) {
    let order = |id| format!(r#"{{"id":{id},"item":"order {id}"}}"#);
    cluster
        .produce(TOPIC, partition, ids.into_iter().map(order))
        .unwrap();
}
