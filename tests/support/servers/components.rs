//! Locations of the jars.

use std::env;
use std::path::{Path, PathBuf};

const ZOOKEEPER: &str = "zookeeper-3.8.4";

/// Jars installed by `tests/setup.sh`.
pub struct Components;

impl Components {
    /// Class path of Kafka's broker and tools, and of the ZooKeeper released with them.
    pub fn kafka(number: &str) -> String {
        let folder = installed(&format!("kafka-{number}"));
        format!("{}/*", folder.display())
    }

    /// The Java that runs this class path: that of the `PATH` for Kafka 4, and otherwise that of `tests/old_java.sh`.
    pub fn java(class_path: &str) -> PathBuf {
        let is_kafka_4 = ["kafka-4.", "kafka-tools-4."]
            .iter()
            .any(|name| class_path.contains(&*root().join(name).to_string_lossy()));
        if is_kafka_4 {
            "java".into()
        } else {
            installed("old-java")
        }
    }

    /// The program of Prometheus that checks metrics.
    pub fn promtool() -> PathBuf {
        installed("promtool")
    }

    /// The command-line program of DuckDB.
    pub fn duckdb() -> PathBuf {
        installed("duckdb")
    }

    /// The folder with Kafka clients for Python, for `PYTHONPATH`.
    pub fn python_clients() -> PathBuf {
        installed("python-clients")
    }

    /// The folder with the programs of the KDC.
    pub fn kdc() -> PathBuf {
        installed("kdc")
    }

    /// The folder with `initdb` and `postgres`.
    pub fn postgresql() -> PathBuf {
        installed("postgresql")
    }

    pub fn pgbouncer() -> PathBuf {
        installed("pgbouncer")
    }

    /// Logger that Kafka from 1.0 on needs but does not depend on.
    pub fn logger() -> String {
        ["slf4j-reload4j-1.7.36.jar", "reload4j-1.2.19.jar"]
            .map(|jar| installed(ZOOKEEPER).join(jar).display().to_string())
            .join(":")
    }

    /// Class path of ZooKeeper 3.8.
    pub fn zookeeper() -> String {
        format!("{}/*", installed(ZOOKEEPER).display())
    }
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
fn installed(name: &str) -> PathBuf {
    let path = root().join(name);
    assert!(
        path.exists(),
        "{} is missing: run tests/setup.sh, which installs the real components these tests need; with \
         --all-brokers those of the tests on later brokers, too",
        path.display()
    );
    path
}
