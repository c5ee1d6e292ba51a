//! Reports each lasting condition once, not at every attempt.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use kafka_zk_consumer::embedded::{BrokerVersion, CreateMode, EmbeddedCluster};

use super::kzc;
use super::running::Running;
use crate::kit::*;
use crate::support::{Cluster, LIMIT};

#[test]
fn reports_an_unusable_registration_once() {
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let other = cluster.zookeeper().local_session();
    let path = "/consumers/g/ids/x";
    other
        .create_with_parents(path, b"not json", CreateMode::Ephemeral)
        .unwrap();
    let mut consumer = Consumer::start(&cluster, &["--topic", "orders"]);
    for partitions in 3..6 {
        consumer.wait_for(partitions - 2, "rebalance finished");
        let partitions = i32::try_from(partitions).unwrap();
        cluster.add_partitions("orders", partitions).unwrap();
    }
    consumer.wait_for(4, "rebalance finished");
    match consumer.warnings()[..] {
        [line] => assert!(line.contains(path), "{line}"),
        _ => panic!("{:#?}", consumer.log),
    }
}

#[test]
fn a_znode_cannot_add_lines_to_the_log() {
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    let registration = r#"{"version":1,"subscription":{"a\nb\u001b":-1},"pattern":"static"}"#;
    cluster
        .shell()
        .put("/consumers/g/ids/x", registration)
        .unwrap();
    Consumer::start(&cluster, &["--topic", "orders"]).wait_for(1, "`a%0Ab%1B`");
}

#[test]
fn the_name_of_a_group_cannot_add_lines_to_a_note() {
    let cluster = quick_cluster()
        .version(BrokerVersion::V4_4)
        .offsets_topic(1, 1);
    let cluster = cluster.topic("orders", 1, 1).start().unwrap();
    cluster.produce("orders", 0, ["a"]).unwrap();
    let words = format!(
        "consume --bootstrap-server {} --topic orders --group a\nb --from-beginning",
        cluster.servers()[0]
    );
    let words = Vec::from_iter(words.split(' '));
    assert_eq!(kzc(&[&words[..], &["--exit-at-end"]].concat(), "").0, 0);
    Running::start(&words).wait_for_error("group a%0Ab has offsets");
}

#[test]
fn reports_a_missing_topic_once_with_the_nearest_name() {
    let cluster = quick_cluster().topic("order", 1, 1).start().unwrap();
    let mut consumer = Consumer::start(&cluster, &["--topic", "orders"]);
    consumer.wait_for(1, "rebalance finished");
    cluster.create_topic("orders", 2, 1).unwrap();
    consumer.wait_for(1, "fetching orders/0");
    assert_eq!(
        consumer.warnings(),
        [
            "waiting for topic orders, which does not exist or has no partitions; did you mean order?"
        ]
    );
}

#[test]
fn reports_each_outage_of_a_broker_once() {
    let cluster = quick_cluster()
        .brokers(2)
        .topic("orders", 2, 1)
        .start()
        .unwrap();
    let mut consumer = Consumer::start(&cluster, &["--topic", "orders"]);
    consumer.wait_for(1, "fetching orders/1");
    for _ in 0..3 {
        consumer.log.clear();
        cluster.kill(1).unwrap();
        consumer.wait_for(1, "cannot fetch orders/1");
        // Long enough for several attempts.
        std::thread::sleep(Duration::from_secs(1));
        cluster.restart(1).unwrap();
        consumer.wait_for(1, "fetching orders/1");
        // A slow restart adds other reasons, such as NotLeaderOrFollower.
        consumer.assert_no_repeated_warning();
    }
}

#[test]
fn reports_an_outage_of_zookeeper_once() {
    let cluster = quick_cluster().topic("orders", 2, 1).start().unwrap();
    let topic = ["--topic", "orders"];
    let session = ["--property", "zookeeper.session.timeout.ms=3000"];
    let commits = ["--property", "auto.commit.interval.ms=200"];
    let mut consumer = Consumer::start(&cluster, &[topic, session, commits].concat());
    consumer.wait_for(1, "fetching orders/");
    cluster.zookeeper().stop();
    consumer.wait_for(1, "delivery stops");
    cluster.zookeeper().restart().unwrap();
    consumer.wait_for(2, "fetching orders/");
    consumer.assert_no_repeated_warning();
}

#[test]
fn reports_the_conflict_that_fails_the_first_rebalance_once() {
    let cluster = quick_cluster().topic("orders", 1, 1).start().unwrap();
    // A live owner would release the partition in its own rebalance, and could lose the race for it.
    let owner = "/consumers/g/owners/orders/0";
    cluster.shell().put(owner, "g_first-0").unwrap();
    let words = [
        "--topic",
        "orders",
        "--property",
        "rebalance.backoff.ms=500",
    ];
    let mut second = Consumer::start(&cluster, &words);
    second.end();
    let conflicts = second
        .log
        .iter()
        .filter(|line| line.contains("is owned by"));
    let conflicts: Vec<&String> = conflicts.collect();
    match conflicts[..] {
        [attempt, end] => {
            assert!(attempt.contains("rebalance attempt 1 failed"), "{attempt}");
            assert!(end.contains("could not rebalance in"), "{end}");
        }
        _ => panic!("{:#?}", second.log),
    }
    assert_eq!(second.warnings().len(), 1, "{:#?}", second.log);
}

/// A running `kzc consume` and its log from level info on.
struct Consumer {
    _child: KilledOnDrop,
    lines: mpsc::Receiver<String>,
    log: Vec<String>,
}

impl Consumer {
    fn start(cluster: &EmbeddedCluster, more: &[&str]) -> Self {
        let zookeeper = cluster.connect_string();
        let words = ["consume", "--zookeeper", &zookeeper, "--group", "g"];
        let mut child = Command::new(KZC)
            .args(words)
            .args(more)
            .env("RUST_LOG", "kafka_zk_consumer=info")
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stderr = BufReader::new(child.stderr.take().unwrap());
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = stderr.lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(line))
        });
        Self {
            _child: KilledOnDrop(child),
            lines,
            log: Vec::new(),
        }
    }

    /// Waits until `count` lines of the log contain `text`.
    #[track_caller]
    fn wait_for(&mut self, count: usize, text: &str) {
        while self.log.iter().filter(|line| line.contains(text)).count() < count {
            match self.lines.recv_timeout(Duration::from_mins(1)) {
                Ok(line) => self.log.push(line),
                Err(error) => panic!("{error} before {count} x `{text}`: {:#?}", self.log),
            }
        }
    }

    /// Waits for the end of the process, and returns all that it logged.
    fn end(&mut self) -> &[String] {
        while let Ok(line) = self.lines.recv_timeout(LIMIT) {
            self.log.push(line);
        }
        &self.log
    }

    /// Asserts that the log has warnings, and none of them twice.
    #[track_caller]
    fn assert_no_repeated_warning(&self) {
        let mut warnings = self.warnings();
        assert!(!warnings.is_empty());
        let all = warnings.len();
        warnings.sort_unstable();
        warnings.dedup();
        assert_eq!(warnings.len(), all, "{:#?}", self.log);
    }

    /// Lines above level info, without timestamps.
    fn warnings(&self) -> Vec<&str> {
        let warnings = self.log.iter().filter(|line| !line.contains(" INFO "));
        warnings
            .map(|line| {
                line.split_once("] ")
                    .map_or(line.as_str(), |(_, text)| text)
            })
            .collect()
    }
}
