//! Runs the commands of the page in a temporary folder, where a file takes the place of each terminal.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, thread};

use regex::Regex;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::kit::{KZC, KilledOnDrop};
use crate::support::{LIMIT, wait_for, wait_until};

const PAGE: &str = include_str!("../../../../docs/labs.md");

/// The cluster of the page, with its orders. The files of the terminals are `cluster`, `member` and `output`.
pub(super) struct Terminals {
    cluster: Option<KilledOnDrop>,
    cluster_command: String,
    /// The `export` lines of the running cluster.
    exports: String,
    folder: TempDir,
}

impl Terminals {
    pub(super) fn start(options: &str) -> Self {
        let mut terminals = Self {
            cluster: None,
            cluster_command: format!("{} {options} > exports", command("dev-cluster")),
            exports: String::new(),
            folder: tempfile::tempdir().unwrap(),
        };
        terminals.start_cluster();
        terminals.run(&command("order %g"));
        terminals
    }

    pub(super) fn restart_cluster(&mut self) {
        let cluster = self.cluster.take().unwrap();
        cluster.signal(Signal::INT);
        await_success(cluster);
        fs::remove_file(self.folder.path().join("exports")).unwrap();
        self.start_cluster();
    }

    /// Runs a command line in the terminal `output`, and returns all that it prints.
    pub(super) fn run(&self, line: &str) -> String {
        fs::write(self.folder.path().join("script"), line).unwrap();
        // Unlike `Child::kill`, `timeout` ends all processes of a pipeline.
        let shell = format!(
            "timeout -s KILL {} bash -o pipefail script",
            LIMIT.as_secs()
        );
        await_success(self.spawn(&shell, "output"));
        self.read("output")
    }

    /// Starts a single command in an empty terminal.
    pub(super) fn spawn(&self, command: &str, terminal: &str) -> KilledOnDrop {
        let file = File::create(self.folder.path().join(terminal)).unwrap();
        let programs = Path::new(KZC).parent().unwrap().display();
        let child = Command::new("bash")
            .args(["-c", &format!("{}exec {command}", self.exports)])
            .current_dir(&self.folder)
            .env("PATH", format!("{programs}:{}", env::var("PATH").unwrap()))
            .env_remove("RUST_LOG")
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn();
        KilledOnDrop(child.unwrap())
    }

    pub(super) fn read(&self, terminal: &str) -> String {
        fs::read_to_string(self.folder.path().join(terminal)).unwrap_or_default()
    }

    pub(super) fn await_text(&self, text: &str, terminal: &str) {
        wait_until(LIMIT, text, || self.read(terminal).contains(text));
    }

    /// Waits for each output line of the block that contains `part`, in any order and with any numbers.
    pub(super) fn await_block(&self, part: &str, terminal: &str) {
        let block = blocks().find(|it| it.contains(part)).expect(part);
        let number = Regex::new("[0-9]+").unwrap();
        for line in block.lines().filter(|it| !it.starts_with('$')) {
            let escaped = regex::escape(line.trim()).replace("records", "records?");
            let pattern = Regex::new(&number.replace_all(&escaped, "[0-9]+")).unwrap();
            wait_until(LIMIT, line, || pattern.is_match(&self.read(terminal)));
        }
    }

    fn start_cluster(&mut self) {
        self.cluster = Some(self.spawn(&self.cluster_command, "cluster"));
        wait_until(LIMIT, "two addresses", || {
            self.read("exports").matches('\n').count() == 2
        });
        self.exports = self.read("exports");
    }
}

impl Drop for Terminals {
    fn drop(&mut self) {
        if thread::panicking() {
            for terminal in ["cluster", "member", "output"] {
                println!("{terminal}:\n{}", self.read(terminal));
            }
        }
    }
}

/// Returns the first command of the page that contains `part`.
pub(super) fn command(part: &str) -> String {
    let text = String::from_iter(blocks());
    let mut commands = text.lines().filter_map(|it| it.strip_prefix("$ "));
    commands
        .find(|it| it.contains(part))
        .expect(part)
        .to_owned()
}

/// Returns the blocks of the page, with each command on one line.
fn blocks() -> impl Iterator<Item = String> {
    let blocks = PAGE.split("```").filter_map(|it| it.strip_prefix("text\n"));
    blocks.map(|it| it.replace("\\\n", ""))
}

fn await_success(mut process: KilledOnDrop) {
    let status = wait_for(2 * LIMIT, "the exit", || process.0.try_wait().unwrap());
    assert!(status.success(), "{status}");
}
