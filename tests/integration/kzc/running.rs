//! Runs `kzc` on the topic `orders` of an embedded cluster.

use std::io::{self, BufRead, BufReader, Lines, Read};
use std::os::fd::AsFd;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Instant;

use kafka_zk_consumer::embedded::EmbeddedCluster;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Signal;

use super::kzc;
use crate::kit::*;
use crate::support::*;

/// Starts a broker with the empty topic `orders`.
pub(super) fn cluster(partitions: i32) -> EmbeddedCluster {
    cluster_with_orders(partitions, 0)
}

/// Arguments of a command for this cluster.
pub(super) fn words(cluster: &EmbeddedCluster, command: &str, more: &[&str]) -> Vec<String> {
    let zookeeper = cluster.connect_string();
    let words = [command, "--zookeeper", &zookeeper, "--topic", "orders"];
    words.iter().chain(more).map(|it| it.to_string()).collect()
}

/// Runs a command to its end.
pub(super) fn run(
    cluster: &EmbeddedCluster,
    command: &str,
    more: &[&str],
) -> (i32, String, String) {
    let words = words(cluster, command, more);
    kzc(&words.iter().map(String::as_str).collect::<Vec<_>>(), "")
}

/// Runs `kzc consume` successfully. Returns the sorted lines, and standard error.
#[track_caller]
pub(super) fn consume(cluster: &EmbeddedCluster, more: &[&str]) -> (Vec<String>, String) {
    let (status, stdout, stderr) = run(cluster, "consume", more);
    assert_eq!(status, 0, "{stderr}");
    let mut lines: Vec<String> = stdout.lines().map(str::to_owned).collect();
    lines.sort();
    (lines, stderr)
}

/// Runs `kzc produce` with the address of a cluster. Returns the exit status and standard error.
pub(super) fn produce(to: [&str; 2], topic: &str, more: &[&str], input: &str) -> (i32, String) {
    let words = [&["produce", to[0], to[1], "--topic", topic], more].concat();
    let (status, stdout, stderr) = kzc(&words, input);
    assert_eq!(stdout, "");
    (status, stderr)
}

/// A running `kzc`, killed on drop.
pub(super) struct Running(pub(super) KilledOnDrop);

impl Running {
    pub(super) fn start(words: &[&str]) -> Self {
        Self::start_within(&["env"], words)
    }

    /// Starts `kzc` through another program, which becomes it.
    pub(super) fn start_within(wrapper: &[&str], words: &[&str]) -> Self {
        Self::start_with_input(wrapper, words, Stdio::piped())
    }

    /// As [`start_within`](Self::start_within), with this standard input.
    pub(super) fn start_with_input(wrapper: &[&str], words: &[&str], input: Stdio) -> Self {
        let child = Command::new(wrapper[0])
            .args(&wrapper[1..])
            .arg(KZC)
            .env_remove("RUST_LOG")
            .args(words)
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        Self(KilledOnDrop(child.unwrap()))
    }

    /// Starts a command for this cluster.
    pub(super) fn on(cluster: &EmbeddedCluster, command: &str, more: &[&str]) -> Self {
        let words = words(cluster, command, more);
        Self::start(&words.iter().map(String::as_str).collect::<Vec<_>>())
    }

    pub(super) fn child(&mut self) -> &mut Child {
        &mut self.0.0
    }

    /// Lines of standard output. Dropping them closes the pipe.
    pub(super) fn lines(&mut self) -> Lines<BufReader<Pipe<ChildStdout>>> {
        Pipe::buffered(self.child().stdout.take().unwrap()).lines()
    }

    /// Waits for a line on standard error that contains `part`.
    #[track_caller]
    pub(super) fn wait_for_error(&mut self, part: &str) {
        let mut others = Vec::new();
        for line in Pipe::buffered(self.child().stderr.take().unwrap())
            .lines()
            .map_while(Result::ok)
        {
            if line.contains(part) {
                return;
            }
            others.push(line);
        }
        panic!("no {part:?} in {others:#?}");
    }

    /// Sends a signal and waits for the exit status.
    pub(super) fn signal(&mut self, signal: Signal) -> i32 {
        self.0.signal(signal);
        self.end()
    }

    /// Waits for the exit status.
    pub(super) fn end(&mut self) -> i32 {
        let status = wait_for(LIMIT, "kzc to end", || self.child().try_wait().unwrap());
        status.code().unwrap_or(-1)
    }

    /// Returns all of standard error after the end.
    pub(super) fn stderr(&mut self) -> String {
        io::read_to_string(self.child().stderr.take().unwrap()).unwrap()
    }
}

/// An output of `kzc` whose reads time out after [`LIMIT`].
pub(super) struct Pipe<R> {
    output: R,
    deadline: Instant,
}

impl<R: Read + AsFd> Pipe<R> {
    pub(super) fn buffered(output: R) -> BufReader<Self> {
        let deadline = Instant::now() + LIMIT;
        BufReader::new(Self { output, deadline })
    }
}

impl<R: Read + AsFd> Read for Pipe<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let mut polled = [PollFd::new(&self.output, PollFlags::IN)];
        match poll(&mut polled, Some(&Timespec::try_from(left).unwrap()))? {
            0 => Err(io::ErrorKind::TimedOut.into()),
            _ => self.output.read(buffer),
        }
    }
}
