//! A process of `kzc consume`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use serde_json::Value;

use crate::kit::{GROUP, KZC, KilledOnDrop};
use crate::random_jobs::Tick;
use crate::random_jobs::output::Output;
use crate::random_jobs::plan::{Options, Setup, Sink};
use crate::random_jobs::run::Run;
use crate::support::{LIMIT, wait_until};

pub(super) struct Worker {
    pub(super) run: Run,
    child: KilledOnDrop,
    pub(super) stdout: Output,
    stderr: Output,
    ranges: PathBuf,
    summary: PathBuf,
    is_stopped: bool,
}

impl Worker {
    /// Starts the process, with its files in `folder`.
    pub(super) fn start(run: Run, setup: &Setup, address: &[String], folder: &Path) -> Self {
        let (file, options) = (folder.join("messages"), &run.options);
        fs::File::options()
            .create(true)
            .append(true)
            .open(&file)
            .unwrap();
        let ranges = folder.join(format!("ranges-{}", run.number));
        let summary = folder.join(format!("summary-{}", run.number));
        let mut command = command(options.sink, &file);
        command.args(address).args(arguments(setup, options));
        for property in properties(setup, options) {
            command.args(["--property", &property]);
        }
        command.arg("--summary-json").arg(&summary);
        if options.writes_ranges {
            command.arg("--ranges-out").arg(&ranges);
        }
        let (stdout, stdout_end) = Output::open(options.sink, &file, run.uses_group());
        let (stderr, stderr_end) = Output::open(Sink::Pipe, &file, run.uses_group());
        command.stdout(stdout_end).stderr(stderr_end);
        Self {
            run,
            child: KilledOnDrop(command.spawn().unwrap()),
            stdout,
            stderr,
            ranges,
            summary,
            is_stopped: false,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.run.ended == Tick::MAX
    }

    /// Returns whether only its own timers can delay the worker.
    pub(super) fn is_free(&self) -> bool {
        !self.is_stopped && !self.stdout.is_blocked
    }

    /// Returns whether the worker may still be on its way into the group.
    pub(super) fn is_joining(&self) -> bool {
        !self.is_stopped && !self.stderr.text().contains("rebalance finished")
    }

    pub(super) fn check_exit(&mut self, now: Tick) {
        if let Some(status) = self.child.0.try_wait().unwrap() {
            (self.run.status, self.run.ended) = (status, now);
        }
    }

    /// Reads the outputs. Returns whether the worker has written more.
    pub(super) fn observe(&mut self, now: Tick) -> bool {
        let (has_printed, has_logged) = (self.stdout.observe(now), self.stderr.observe(now));
        let log = self.stderr.text();
        // A worker joins after it has found the ends, or after it has reported that it cannot find them.
        let has_ends = log.contains("rebalance started") && !log.contains("cannot find the ends");
        if self.stdout.has_messages() || has_ends || !self.is_running() {
            self.run.ready = self.run.ready.min(now);
        }
        if !self.is_free() {
            self.run.held = now;
        }
        if !self.is_running() {
            self.stdout.close(now);
            self.run.lines = self.stdout.lines();
            self.run.taken_lines = self.stdout.taken_lines();
            self.run.first_byte = self.stdout.first_byte();
            self.run.stderr = log.to_owned();
            self.run.ranges = fs::read_to_string(&self.ranges).ok();
            let summary = fs::read_to_string(&self.summary);
            self.run.summary = summary.map_or(Value::Null, |it| it.parse().unwrap());
        }
        has_printed || has_logged
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        self.child.signal(signal);
        match signal {
            Signal::STOP => self.is_stopped = true,
            _ => self.run.is_signalled = true,
        }
    }

    pub(super) fn release(&mut self) {
        self.child.signal(Signal::CONT);
        (self.is_stopped, self.stdout.is_blocked) = (false, false);
    }

    /// Stops the worker for the moment, because the ledger would miss a write between the last read and the close.
    pub(super) fn close_pipe(&mut self, now: Tick) {
        if !self.stdout.is_pipe() {
            return;
        }
        self.child.signal(Signal::STOP);
        let states = WaitIdOptions::STOPPED | WaitIdOptions::EXITED;
        let options = states | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        wait_until(LIMIT, "a worker to stop", || {
            let id = WaitId::Pid(Pid::from_child(&self.child.0));
            waitid(id, options).unwrap().is_some()
        });
        self.stdout.close(now);
        self.run.is_pipe_closed = true;
        if !self.is_stopped {
            self.child.signal(Signal::CONT);
        }
    }
}

/// Returns `kzc consume`, inside a shell that prepares its output.
fn command(sink: Sink, file: &Path) -> Command {
    let preparation = match sink {
        Sink::Closed => String::from("exec >&-"),
        // In blocks of 512 bytes. Without the signal, the write at the limit is cut short, and the next one fails.
        Sink::LimitedFile => {
            let blocks = fs::metadata(file).unwrap().len() / 512 + 12;
            format!("trap '' XFSZ; ulimit -f {blocks}")
        }
        _ => String::from(":"),
    };
    let mut command = Command::new("sh");
    command
        .args(["-c", &format!("{preparation}; exec \"$0\" \"$@\"")])
        .args([KZC, "consume", "-v"])
        .args(["--print", "topic,partition,offset,value"])
        .env_remove("RUST_LOG")
        .env("NO_COLOR", "1")
        .stdin(Stdio::null());
    command
}

fn arguments(setup: &Setup, options: &Options) -> Vec<String> {
    let mut words = Vec::from_iter(setup.subscription.iter().map(|it| it.to_string()));
    words.push(format!("--streams={}", options.streams));
    words.push(match options.from_time {
        Some(time) => format!("--from-time={time}"),
        None => format!("--group={GROUP}"),
    });
    words.push(match options.until_time {
        Some(time) => format!("--until-time={time}"),
        None => String::from("--exit-at-end"),
    });
    if options.from_time.is_none() && setup.starts_at_end {
        words.push(String::from("--property=auto.offset.reset=largest"));
    }
    if !setup.fails_on_loss {
        words.push(String::from("--fail-on-data-loss=false"));
    }
    words
}

/// The wait of a job outlasts a session, so that a worker can take over from a killed one.
fn properties(setup: &Setup, options: &Options) -> Vec<String> {
    let (session, wait) = if options.must_succeed {
        (30_000, 30_000)
    } else {
        (2000, 3000)
    };
    let mut all = vec![
        format!("stop.wait.ms={wait}"),
        format!("auto.commit.interval.ms={}", options.commit_interval_ms),
        format!("drain.timeout.ms={}", options.drain_timeout_ms),
        format!("partition.assignment.strategy={}", setup.strategy),
        format!("rebalance.max.retries={}", wait / 100),
        String::from("rebalance.backoff.ms=100"),
        String::from("offsets.channel.backoff.ms=100"),
        String::from("fetch.message.max.bytes=2000"),
    ];
    if setup.has_zookeeper {
        all.push(format!("zookeeper.session.timeout.ms={session}"));
    } else {
        all.push(format!("session.timeout.ms={session}"));
        all.push(format!("rebalance.timeout.ms={session}"));
        all.push(String::from("heartbeat.interval.ms=100"));
    }
    if !setup.reads_committed {
        all.push(String::from("isolation.level=read_uncommitted"));
    }
    all
}
