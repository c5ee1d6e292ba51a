//! A process of `kzc archive`, and its history.

use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::kit::{KZC, KilledOnDrop};
use crate::random_jobs::Tick;
use crate::random_jobs::archive::plan::{Options, Setup};

pub(super) struct Worker {
    child: KilledOnDrop,
    pub(super) options: Options,
    pub(super) started: Tick,
    /// The worker has noted the starts and ends of the logs between `started` and this time.
    pub(super) ready: Tick,
    pub(super) ended: Tick,
    pub(super) status: ExitStatus,
    pub(super) is_stopped: bool,
    /// Whether it got a signal that ends it.
    pub(super) is_signalled: bool,
    /// The output of `--json`. `Null` without one.
    pub(super) summary: Value,
    pub(super) stderr: String,
}

impl Worker {
    pub(super) fn start(
        setup: &Setup,
        options: &Options,
        address: &[String],
        folder: &Path,
        now: Tick,
    ) -> Self {
        // Without the signal, the write at the limit is cut short, and the next one fails.
        let limit = options
            .blocks
            .map(|it| format!("trap '' XFSZ; ulimit -f {it};"));
        let script = format!("{} exec \"$0\" \"$@\"", limit.unwrap_or_default());
        let wait = if options.is_patient { 30_000 } else { 100 };
        let mut command = Command::new("sh");
        command
            .args(["-c", &script, KZC, "archive", "--json"])
            .arg(folder)
            .args(address)
            .args(setup.subscription.split(' '))
            .args(setup.is_by_day.then_some("--by-day"))
            .args(options.is_quiet.then_some("--quiet"))
            .arg(format!("--compression={}", options.compression))
            .arg(format!("--max-file-bytes={}", options.max_file_bytes))
            .arg(format!("--streams={}", options.streams))
            .arg(format!("--property=stop.wait.ms={wait}"))
            .args(properties(setup).map(|it| format!("--property={it}")))
            .env_remove("RUST_LOG")
            .env("NO_COLOR", "1")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Self {
            child: KilledOnDrop(command.spawn().unwrap()),
            options: options.clone(),
            started: now,
            ready: Tick::MAX,
            ended: Tick::MAX,
            status: ExitStatus::default(),
            is_stopped: false,
            is_signalled: false,
            summary: Value::Null,
            stderr: String::new(),
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.ended == Tick::MAX
    }

    /// Returns whether a signal, a limit or a timeout may end the worker at any point.
    pub(super) fn may_fail(&self) -> bool {
        self.is_signalled || self.options.blocks.is_some() || !self.options.is_patient
    }

    pub(super) fn check_exit(&mut self, now: Tick) {
        let child = &mut self.child.0;
        if let Some(status) = child.try_wait().unwrap() {
            (self.status, self.ended, self.ready) = (status, now, self.ready.min(now));
            let stdout = io::read_to_string(child.stdout.take().unwrap()).unwrap();
            self.summary = stdout.parse().unwrap_or_default();
            self.stderr = io::read_to_string(child.stderr.take().unwrap()).unwrap();
        }
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        self.child.signal(signal);
        match signal {
            Signal::STOP => self.is_stopped = true,
            Signal::CONT => self.is_stopped = false,
            _ => self.is_signalled = true,
        }
    }
}

fn properties(setup: &Setup) -> impl Iterator<Item = &str> {
    let all = [
        "fetch.message.max.bytes=2000",
        "refresh.leader.backoff.ms=20",
        "zookeeper.session.timeout.ms=30000",
    ];
    let level = (!setup.reads_committed).then_some("isolation.level=read_uncommitted");
    all.into_iter().chain(level)
}
