//! Builds the programs of `docs/examples`, and runs them as members.

#[path = "../cargo.rs"]
mod cargo;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use self::cargo::cargo;
use super::{KilledOnDrop, TOPIC};
use crate::support::{LIMIT, wait_for, wait_until};

/// The features of this build. With any others, Cargo would compile the dependencies again.
const FEATURES: [(&str, bool); 10] = [
    ("async", cfg!(feature = "async")),
    ("cli", cfg!(feature = "cli")),
    ("default", cfg!(feature = "default")),
    ("embedded", cfg!(feature = "embedded")),
    ("kerberos", cfg!(feature = "kerberos")),
    ("libdeflate", cfg!(feature = "libdeflate")),
    ("oauth", cfg!(feature = "oauth")),
    ("real-brokers", cfg!(feature = "real-brokers")),
    ("security", cfg!(feature = "security")),
    ("zstd", cfg!(feature = "zstd")),
];

/// An example that reads `orders`, in a group with its own name. Killed on drop.
pub(crate) struct RunningExample {
    child: KilledOnDrop,
    folder: TempDir,
}

impl RunningExample {
    /// Starts the example with further lines of its property file, and with environment variables.
    pub(crate) fn start(
        name: &str,
        cluster: &EmbeddedCluster,
        keys: &str,
        variables: &[(&str, &str)],
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        let properties = format!(
            "zookeeper.connect={}\nzookeeper.connection.timeout.ms=30000\ngroup.id={name}\n\
             auto.offset.reset=smallest\nrebalance.backoff.ms=500\nrebalance.max.retries=100\n{keys}\n",
            cluster.connect_string()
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
        let ended = wait_for(LIMIT, "an exit", || self.child.0.try_wait().unwrap());
        let log = self.log();
        assert_eq!(ended.code(), Some(status), "{log}");
        assert!(log.contains(text), "{log}");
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

/// Returns the binary of an example.
pub(crate) fn example(name: &str) -> &'static Path {
    static BUILT: LazyLock<Vec<PathBuf>> = LazyLock::new(build_examples);
    let mut paths = BUILT.iter();
    paths.find(|path| path.ends_with(name)).unwrap()
}

/// `cargo test --test integration` builds no examples, so those in the build folder can be missing or outdated.
fn build_examples() -> Vec<PathBuf> {
    let features = FEATURES.iter().filter(|(_, is_on)| *is_on);
    let mut cargo = cargo();
    cargo
        .args(["build", "--examples"])
        .args([
            "--message-format=json-render-diagnostics",
            "--no-default-features",
        ])
        .args(features.map(|(name, _)| format!("--features={name}")))
        .args((!cfg!(debug_assertions)).then_some("--release"))
        .arg("--target-dir")
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap());
    let output = cargo.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let paths = messages.filter_map(|it| it.unwrap()["executable"].as_str().map(PathBuf::from));
    paths.collect()
}
