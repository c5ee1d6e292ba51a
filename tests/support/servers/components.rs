//! Locations of the jars.

use std::env;
use std::path::{Path, PathBuf};

/// Jars installed by `tests/setup.sh`.
pub struct Components;

impl Components {
    /// Class path of Kafka's broker and tools, and of the ZooKeeper released with them.
    pub fn kafka(number: &str) -> String {
        let folder = root().join(format!("kafka-{number}"));
        assert_present(&folder);
        format!("{}/*", folder.display())
    }

    /// The program of Prometheus that checks metrics.
    pub fn promtool() -> PathBuf {
        let path = root().join("promtool");
        assert_present(&path);
        path
    }

    /// The command-line program of DuckDB.
    pub fn duckdb() -> PathBuf {
        let path = root().join("duckdb");
        assert_present(&path);
        path
    }

    /// The folder with Kafka clients for Python, for `PYTHONPATH`.
    pub fn python_clients() -> PathBuf {
        let path = root().join("python-clients");
        assert_present(&path);
        path
    }

    /// The folder with the programs of the KDC, and libfaketime.
    pub fn kdc() -> PathBuf {
        let path = root().join("kdc");
        assert_present(&path);
        path
    }

    /// Logger that Kafka from 1.0 on needs but does not depend on.
    pub fn logger() -> String {
        debian(&["slf4j-log4j12.jar", "log4j-1.2.jar"])
    }

    /// Class path of Debian's ZooKeeper 3.8. Its manifest lacks a logger and the codec for TLS.
    pub fn zookeeper_debian() -> String {
        format!(
            "{}:{}",
            debian(&["zookeeper.jar", "netty-codec.jar"]),
            Self::logger()
        )
    }
}

fn debian(jars: &[&str]) -> String {
    let paths: Vec<String> = jars
        .iter()
        .map(|jar| format!("/usr/share/java/{jar}"))
        .collect();
    for path in &paths {
        assert_present(Path::new(path));
    }
    paths.join(":")
}

/// `KZC_COMPONENTS`, or `target/real-components`, as in `tests/setup.sh`.
fn root() -> PathBuf {
    let crate_folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    match env::var_os("KZC_COMPONENTS") {
        Some(folder) => crate_folder.join(folder),
        None => crate_folder.join("target/real-components"),
    }
}

#[track_caller]
fn assert_present(path: &Path) {
    assert!(
        path.exists(),
        "{} is missing: run tests/setup.sh, which installs the real components these tests need; with \
         --all-brokers those of the tests on later brokers, too",
        path.display()
    );
}
