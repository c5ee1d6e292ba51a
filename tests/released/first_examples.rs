//! Runs the programs in the pages and examples of v0_1_0_first, changed only by the steps of `docs/upgrading.md`.
//!
//! Most never end, and some read the working folder or the standard input. So each test starts a copy of this process.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::{env, fs, thread};

use kafka_zk_consumer::embedded::EmbeddedCluster;
use kafka_zk_consumer::{ConsumerConfig, ListenerResult, Message};
use tempfile::TempDir;

use crate::deprecated::committed;
use crate::wait::{LIMIT, wait_for, wait_until};

/// The variable that gives the copy its ZooKeeper.
const ADDRESS: &str = "KZC_EXAMPLE_ZOOKEEPER";

#[test]
fn printers_read_with_two_threads() {
    let run = Run::start("printers_read_with_two_threads", printers::MAIN);
    run.expect(&["orders/0 at 0", "orders/0 at 1", "orders/0 at 2"]);
}

#[test]
fn nightly_job_reads_two_topics_and_ends() {
    let mut run = Run::start("nightly_job_reads_two_topics_and_ends", nightly::MAIN);
    assert!(run.succeeds());
    let lines = run.lines.iter().filter(|it| it.contains(" at "));
    let mut lines = Vec::from_iter(lines);
    lines.sort();
    assert_eq!(
        lines,
        [
            "orders/0 at 0",
            "orders/0 at 1",
            "orders/0 at 2",
            "payments/0 at 0"
        ]
    );
    assert_eq!(run.committed("nightly"), [3, 1]);
}

#[test]
fn threads_end_with_the_input() {
    let mut run = Run::start("threads_end_with_the_input", threads::MAIN);
    run.expect(&["0 0 3", "0 1 3", "0 2 3"]);
    drop(run.child.stdin.take());
    assert!(run.succeeds());
    assert_eq!(run.committed("readers"), [3]);
}

#[test]
fn batches_are_committed_after_they_are_stored() {
    let run = Run::start("batches_are_committed_after_they_are_stored", batches::MAIN);
    run.expect(&["3 rows"]);
    wait_until(LIMIT, "the commit", || run.committed("readers") == [3]);
}

#[test]
fn mirror_commits_after_the_flush() {
    let run = Run::start("mirror_commits_after_the_flush", || {
        mirror::mirror(Printer).unwrap()
    });
    run.expect(&["send orders-eu/0 at 0", "flush"]);
    wait_until(LIMIT, "the commit", || run.committed("readers") == [1]);
}

#[test]
fn cache_follows_the_assignment() {
    let run = Run::start("cache_follows_the_assignment", cache::MAIN);
    run.expect(&["load orders/0, from None", "0", "1", "2"]);
    // This id sorts first, so its member takes the partition.
    let config = ConsumerConfig::builder().load(run.folder.path().join("consumer.properties"));
    let config = config.unwrap().consumer_id("a").build().unwrap();
    let other = kafka_zk_consumer::ConsumerConnector::connect(config).unwrap();
    let _stream = other.create_message_stream("orders").unwrap();
    run.expect(&["write orders/0 up to Some(3)"]);
}

#[test]
fn counts_continue_at_their_own_offset() {
    let run = Run::start("counts_continue_at_their_own_offset", || {
        fs::write("orders-0.counts", "1\n1\tten\n").unwrap();
        offsets_with_results::run(&env::var(ADDRESS).unwrap(), "orders", ".".as_ref()).unwrap();
    });
    run.expect(&["orders/0: 3 values before offset 3"]);
    let counts = fs::read_to_string(run.folder.path().join("orders-0.counts"));
    assert_eq!(counts.unwrap(), "3\n1\tone\n1\tten\n1\ttwo\n");
}

#[allow(warnings, clippy::all)]
mod printers {
    use super::redirected as kafka_zk_consumer;
    include!("v0_1_0_first/examples/printers.rs");
    pub(super) const MAIN: fn() = || main().unwrap();
}

#[allow(warnings, clippy::all)]
mod nightly {
    use super::redirected as kafka_zk_consumer;
    include!("v0_1_0_first/examples/nightly.rs");
    pub(super) const MAIN: fn() = || main().unwrap();
}

#[allow(warnings, clippy::all)]
mod threads {
    include!("v0_1_0_first/examples/threads.rs");
    pub(super) const MAIN: fn() = || main().unwrap();
}

#[allow(warnings, clippy::all)]
mod batches {
    include!("v0_1_0_first/examples/batches.rs");
    pub(super) const MAIN: fn() = || main().unwrap();
}

#[allow(warnings, clippy::all)]
mod mirror {
    include!("v0_1_0_first/examples/mirror.rs");
}

#[allow(warnings, clippy::all)]
mod cache {
    include!("v0_1_0_first/examples/cache.rs");
    pub(super) const MAIN: fn() = || main().unwrap();
}

#[allow(warnings, clippy::all)]
mod offsets_with_results {
    include!("v0_1_0_first/examples/offsets_with_results.rs");
}

/// The crate for programs that name `localhost:2181`. They must reach the cluster of the test instead.
mod redirected {
    pub(super) use kafka_zk_consumer::*;

    pub(super) struct ConsumerConfig;

    impl ConsumerConfig {
        pub(super) fn builder() -> Self {
            Self
        }

        pub(super) fn zookeeper_connect(self, _: &str) -> ConsumerConfigBuilder {
            ConsumerConfigBuilder::default()
                .zookeeper_connect(std::env::var(super::ADDRESS).unwrap())
        }
    }
}

struct Printer;

impl mirror::Producer for Printer {
    fn send(&mut self, message: &Message) -> ListenerResult {
        println!("send {} at {}", message.topic_partition(), message.offset());
        Ok(())
    }

    fn flush(&mut self) -> ListenerResult {
        println!("flush");
        Ok(())
    }
}

/// A program in its own process, with a cluster and a file `consumer.properties`.
struct Run {
    child: Child,
    lines: mpsc::Receiver<String>,
    cluster: EmbeddedCluster,
    folder: TempDir,
}

impl Run {
    /// Starts a copy of this process that runs only `test`. In the copy, runs `program` and exits instead.
    fn start(test: &str, program: fn()) -> Self {
        if env::var_os(ADDRESS).is_some() {
            program();
            std::process::exit(0);
        }
        let cluster = EmbeddedCluster::builder().start().unwrap();
        for (topic, values) in [
            ("orders", &["one", "two", "one"][..]),
            ("payments", &["one"]),
            ("orders-eu", &["one"]),
        ] {
            cluster.create_topic(topic, 1, 1).unwrap();
            cluster.produce(topic, 0, values).unwrap();
        }
        let (folder, address) = (tempfile::tempdir().unwrap(), cluster.connect_string());
        let keys =
            "group.id=readers\nconsumer.id=b\nauto.offset.reset=smallest\nrebalance.backoff.ms=50";
        let keys = format!("zookeeper.connect={address}\n{keys}\nrebalance.max.retries=1000");
        fs::write(folder.path().join("consumer.properties"), keys).unwrap();
        let mut child = Command::new(env::current_exe().unwrap())
            .args([
                &format!("first_examples::{test}"),
                "--exact",
                "--nocapture",
                "--quiet",
            ])
            .env(ADDRESS, address)
            .current_dir(folder.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (sender, lines) = mpsc::channel();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        thread::spawn(move || {
            output
                .map_while(Result::ok)
                .try_for_each(|it| sender.send(it))
        });
        Self {
            child,
            lines,
            cluster,
            folder,
        }
    }

    /// Waits for these lines in this order. Skips others.
    #[track_caller]
    fn expect(&self, expected: &[&str]) {
        let mut seen = Vec::new();
        for line in expected {
            let lines = std::iter::from_fn(|| self.lines.recv_timeout(LIMIT).ok());
            let is_found = lines
                .inspect(|it| seen.push(it.clone()))
                .any(|it| it == *line);
            assert!(is_found, "no `{line}` in {seen:?}");
        }
    }

    fn succeeds(&mut self) -> bool {
        wait_for(LIMIT, "the exit", || self.child.try_wait().unwrap()).success()
    }

    /// Returns the offsets of a group, sorted by partition.
    fn committed(&self, group: &str) -> Vec<i64> {
        committed(&self.cluster, group)
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
