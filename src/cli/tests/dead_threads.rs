//! Runs commands whose leader finder dies, each in a process whose logger injects a bug.

#[path = "../../../tests/support/injected_bug.rs"]
mod injected_bug;

use std::ffi::OsString;
use std::process::{Command, ExitCode};
use std::{env, thread};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use log::{Log, Metadata, Record};

const TEST: &str = "cli::tests::dead_threads::a_dead_thread_fails_each_command";

/// The variable with the command line of a child process.
const COMMAND: &str = "KZC_DYING_COMMAND";

#[test]
fn a_dead_thread_fails_each_command() {
    if let Ok(line) = env::var(COMMAND) {
        log::set_logger(&PanickingLogger).unwrap();
        let status = crate::cli::run(line.split(' ').map(OsString::from));
        assert_eq!(status, ExitCode::from(1));
        return;
    }
    let cluster = EmbeddedCluster::builder().topic("t", 1, 1).start().unwrap();
    cluster.produce("t", 0, ["a"]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    // With this property, the commands continue after other errors.
    let options = "--topic t --property on.bad.message=skip -vv --zookeeper";
    for command in [
        "consume",
        "consume --from-beginning --property stop.at.end=true",
        "perf",
        "archive folder",
    ] {
        let line = format!("kzc {command} {options} {}", cluster.connect_string());
        let child = Command::new(env::current_exe().unwrap())
            .args(["--exact", TEST, "--nocapture"])
            .env(COMMAND, line)
            .current_dir(&folder)
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&child.stderr);
        assert!(child.status.success(), "{command}: {text}");
        assert!(
            text.contains("its thread leader-finder panicked"),
            "{command}: {text}"
        );
    }
}

struct PanickingLogger;

impl Log for PanickingLogger {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        eprintln!("{}", record.args());
        if thread::current().name() == Some("leader-finder") {
            injected_bug::inject_bug(record);
        }
    }

    fn flush(&self) {}
}
