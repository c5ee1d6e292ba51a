//! A consumer in its own process, which joins a new group and touches both ends of each value.
//!
//! Each line of its standard input is a command:
//!
//! - A topic and `KEY=VALUE` pairs, separated by tabs, start the consumer.
//! - An empty line requests a line with two numbers: the messages so far, and the nanoseconds of CPU time.
//! - `leave` closes the consumer. Only a JVM supports it; other programs read once.
//!
//! The process ends with its input, so it cannot outlive the benchmark.

use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use uuid::Uuid;

/// The time between two samples while the benchmark waits for a reader.
const POLL: Duration = Duration::from_millis(5);

/// The longest wait for messages.
const LIMIT: Duration = Duration::from_mins(5);

pub(crate) struct Reader {
    pub(crate) name: &'static str,
    command: Command,
    tuning: &'static [&'static str],
    is_kept_warm: bool,
    process: Option<Process>,
}

/// The progress of a reader at one time.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) time: Instant,
    pub(crate) messages: i32,
    /// Seconds of all threads since the process started.
    pub(crate) cpu: f64,
}

/// The result of reading a backlog.
#[derive(Clone, Copy)]
pub(crate) struct Reading {
    /// Messages per second.
    pub(crate) speed: f64,
    /// CPU nanoseconds per message.
    pub(crate) cpu: f64,
    pub(crate) mebibytes: f64,
    pub(crate) seconds: f64,
    /// The share of that time in which the broker's busiest thread was running, if the benchmark has measured it.
    pub(crate) broker_load: Option<f64>,
}

impl Reader {
    pub(crate) fn new(name: &'static str, command: Command, tuning: &'static [&str]) -> Self {
        Self {
            name,
            command,
            tuning,
            is_kept_warm: false,
            process: None,
        }
    }

    /// This crate, in the [`Mode`](crate::ours::Mode) with this name.
    pub(crate) fn ours(mode: &'static str) -> Self {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--read", mode]);
        Self::new(mode, command, &[])
    }

    /// Keeps the process between two groups, so that a JVM keeps its compiled code.
    pub(crate) fn kept_warm(mut self) -> Self {
        self.is_kept_warm = true;
        self
    }

    /// Reads a backlog for at most a second, without counting the time to join.
    pub(crate) fn read(&mut self, topic: &str, settings: &[&str], messages: i32) -> Reading {
        self.join(topic, settings);
        let (first, _) = self.wait_for(|it| it.messages > 0);
        let deadline = Instant::now() + Duration::from_secs(1);
        // A thread does not report its last few messages, and an incomplete batch waits a second for more messages.
        let (_, last) = self.wait_for(|it| it.messages > messages - 500 || it.time > deadline);
        let (count, mebibytes) = (f64::from(last.messages), self.peak_mebibytes());
        self.leave();
        let seconds = (last.time - first.time).as_secs_f64();
        Reading {
            speed: count / seconds,
            cpu: (last.cpu - first.cpu) * 1e9 / count,
            mebibytes,
            seconds,
            broker_load: None,
        }
    }

    /// Reads a backlog for at most `time`, which includes the join and the first response.
    ///
    /// The best average from half of that time on counts, because some readers deliver only whole responses.
    pub(crate) fn read_from_join(
        &mut self,
        topic: &str,
        settings: &[&str],
        messages: i32,
        time: Duration,
    ) -> Reading {
        self.join(topic, settings);
        let (first, speed) = (self.sample(), Cell::new(0.0_f64));
        let (_, last) = self.wait_for(|it| {
            let (took, is_complete) = (it.time - first.time, it.messages >= messages);
            if is_complete || took > time / 2 {
                speed.set(speed.get().max(f64::from(it.messages) / took.as_secs_f64()));
            }
            is_complete || took > time && it.messages > 0
        });
        let mebibytes = self.peak_mebibytes();
        self.leave();
        Reading {
            speed: speed.get(),
            cpu: (last.cpu - first.cpu) * 1e9 / f64::from(last.messages),
            mebibytes,
            seconds: (last.time - first.time).as_secs_f64(),
            broker_load: None,
        }
    }

    pub(crate) fn join(&mut self, topic: &str, settings: &[&str]) {
        if self.is_kept_warm {
            // The next measurement must not begin with a sample of the last group.
            self.sample();
        }
        let group = format!("group.id={}", Uuid::new_v4());
        // Of two values for a key, the later one applies.
        let words = [&[topic, &group], self.tuning, settings].concat();
        self.process().send(&words.join("\t"));
    }

    pub(crate) fn leave(&mut self) {
        if self.is_kept_warm {
            self.process().send("leave");
            // The response shows that the consumer is closed.
            self.sample();
        } else {
            self.process = None;
        }
    }

    /// Returns the last sample before the condition holds, and the first one after.
    pub(crate) fn wait_for(&mut self, condition: impl Fn(&Sample) -> bool) -> (Sample, Sample) {
        let deadline = Instant::now() + LIMIT;
        let (mut before, mut after) = (self.process().latest, self.sample());
        while !condition(&after) {
            let (name, count) = (self.name, after.messages);
            assert!(after.time < deadline, "{name} stalls at {count} messages");
            thread::sleep(POLL);
            (before, after) = (after, self.sample());
        }
        (before, after)
    }

    pub(crate) fn sample(&mut self) -> Sample {
        let (name, process) = (self.name, self.process());
        process.send("");
        let mut line = String::new();
        process.output.read_line(&mut line).unwrap();
        let Some((messages, nanoseconds)) = line.trim().split_once(' ') else {
            panic!("the reader {name} has failed");
        };
        process.latest = Sample {
            time: Instant::now(),
            messages: messages.parse().unwrap(),
            cpu: nanoseconds.parse::<f64>().unwrap() / 1e9,
        };
        process.latest
    }

    /// The largest resident set of the process so far.
    pub(crate) fn peak_mebibytes(&mut self) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process().child.id()));
        let status = status.unwrap();
        let mut words = status.split_whitespace().skip_while(|it| *it != "VmHWM:");
        words.nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
    }

    fn process(&mut self) -> &mut Process {
        let command = &mut self.command;
        self.process.get_or_insert_with(|| Process::start(command))
    }
}

impl Sample {
    /// The CPU time since an earlier sample, in percent of a core.
    pub(crate) fn load_since(&self, earlier: &Self) -> f64 {
        100.0 * (self.cpu - earlier.cpu) / (self.time - earlier.time).as_secs_f64()
    }
}

struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
    latest: Sample,
}

impl Process {
    fn start(command: &mut Command) -> Self {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.expect("start a reader");
        Self {
            output: BufReader::new(child.stdout.take().unwrap()),
            child,
            latest: Sample {
                time: Instant::now(),
                messages: 0,
                cpu: 0.0,
            },
        }
    }

    fn send(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().unwrap();
        writeln!(input, "{line}").expect("a running reader");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().expect("kill a reader");
        self.child.wait().expect("wait for a reader");
    }
}
