//! `kzc`, and members in other processes.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::thread::JoinHandle;

use parking_lot::Mutex;
use rustix::process::Signal;

use crate::support::{LIMIT, send_signal, wait_for, wait_until};

/// The path of the `kzc` of this build.
pub(crate) const KZC: &str = env!("CARGO_BIN_EXE_kzc");

/// Returns a command for `kzc` without `RUST_LOG`, whose timeout is [`LIMIT`].
pub(crate) fn kzc_command() -> assert_cmd::Command {
    let mut command = assert_cmd::Command::new(KZC);
    command.env_remove("RUST_LOG").timeout(LIMIT);
    // In another zone, the tool refuses a time of day without a zone.
    command.env("TZ", "UTC0");
    command
}

/// Runs the `body` of the test with the full `name` in a separate process.
#[track_caller]
pub(crate) fn in_own_process(name: &str, body: impl FnOnce()) {
    const ALONE: &str = "KZC_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return body();
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", name, "--nocapture"])
        .env(ALONE, "yes")
        .output()
        .unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    println!("{stdout}");
    assert!(output.status.success(), "{stderr}");
    assert!(stdout.contains("1 passed"), "no test {name}");
}

/// `kzc consume` with the settings of [`zookeeper_config`], for [`Process::start`].
pub(crate) fn kzc_consume(zookeeper: &str, group: &str, topic: &str) -> Command {
    let mut command = Command::new(KZC);
    command
        .env_remove("RUST_LOG")
        .args(["consume", "--zookeeper", zookeeper])
        .args(["--topic", topic, "--group", group, "--from-beginning"]);
    for property in [
        "zookeeper.session.timeout.ms=4000",
        "rebalance.backoff.ms=500",
        "rebalance.max.retries=20",
        "refresh.leader.backoff.ms=100",
    ] {
        command.args(["--property", property]);
    }
    command
}

/// Returns a command for `script`, which runs a program on a terminal. Not every Linux has it.
#[track_caller]
pub(crate) fn script_command() -> Command {
    if let Err(error) = Command::new("script").arg("--version").output() {
        panic!(
            "cannot run the program `script`: {error}; \
             install the package util-linux-script on Fedora, or bsdutils on Debian"
        );
    }
    Command::new("script")
}

/// A member in another process that prints one message per line. Killed on drop.
pub(crate) struct Process {
    child: KilledOnDrop,
    lines: Arc<Mutex<Vec<String>>>,
    reader: Option<JoinHandle<()>>,
}

impl Process {
    /// Collects the printed messages.
    pub(crate) fn start(command: &mut Command) -> Self {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&lines);
        let mut process = Self::start_with(command, move |line| {
            // Skip the output of the test harness.
            let last = line.rsplit(' ').next().unwrap_or_default();
            if last.contains('/') {
                kept.lock().push(last.to_owned());
            }
        });
        process.lines = lines;
        process
    }

    /// Passes each complete line to `take`. Skips a last line that a kill cut short.
    pub(crate) fn start_with(
        command: &mut Command,
        mut take: impl FnMut(&str) + Send + 'static,
    ) -> Self {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let reader = thread::spawn(move || {
            let mut line = String::new();
            while stdout.read_line(&mut line).is_ok() && line.ends_with('\n') {
                take(line.trim_end());
                line.clear();
            }
        });
        Self {
            child: KilledOnDrop(child),
            lines: Arc::default(),
            reader: Some(reader),
        }
    }

    /// Messages printed so far.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.lines.lock().clone()
    }

    /// Waits until the process has printed this number of messages.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, count: usize) {
        wait_until(LIMIT, &format!("{count} lines of a process"), || {
            self.lines.lock().len() >= count
        });
    }

    #[track_caller]
    pub(crate) fn signal(&self, signal: Signal) {
        self.child.signal(signal);
    }

    /// Sends SIGTERM, so the member leaves the group. Waits for a successful exit and the rest of the output.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::TERM);
        self.wait_for_success();
    }

    #[track_caller]
    pub(crate) fn wait_for_success(&mut self) {
        let ended = wait_for(LIMIT, "a process to end", || {
            self.child.0.try_wait().unwrap()
        });
        assert!(ended.success(), "{ended}");
        self.read_to_end();
    }

    /// Sends SIGKILL, so the session and its nodes remain for a while. Waits for the rest of the output.
    pub(crate) fn kill(&mut self) {
        self.child.0.kill().unwrap();
        self.child.0.wait().unwrap();
        self.read_to_end();
    }

    fn read_to_end(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.join().unwrap();
        }
    }
}

pub(crate) struct KilledOnDrop(pub(crate) Child);

impl KilledOnDrop {
    #[track_caller]
    pub(crate) fn signal(&self, signal: Signal) {
        send_signal(&self.0, signal);
    }
}

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        // Fails if the process has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
