//! Archives of real logs, compared with the messages that kcat reads.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::kit::*;
use crate::servers::run_kcat;
use crate::support::*;

/// The timestamp, key and value at each partition and offset.
type Messages = BTreeMap<(i64, i64), Value>;

pub(crate) fn two_runs_archive_the_log(version: KafkaVersion) {
    let cluster = RealCluster::start(version, 1);
    cluster.create_topic("orders", 2, 1);
    let fallback = match version {
        KafkaVersion::V0_8_2_2 => Some("0.8.2.2"),
        KafkaVersion::V0_9_0_1 => Some("0.9.0.1"),
        _ => None,
    };
    let kcat = Kcat(cluster.broker_list(), fallback, "orders");
    let archive = Archive::new(Operator::of(&cluster), "--topic orders");
    for run in 1..=2 {
        // Files begin and end inside the compressed set.
        kcat.write("-p 0 -z gzip", &keyed(0..100, run));
        kcat.write("-p 1", &(keyed(0..30, run) + "deleted:\nno key\n"));
        let log = kcat.read("");
        assert_eq!(log.len(), 132 * run);
        assert_eq!(archive.run().0, log);
    }
}

/// The cleaner removes the last message of the first run, and messages that no run has read.
pub(crate) fn two_runs_archive_a_compacted_log(node: &KRaftNode) {
    let settings = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ];
    wait_until(LIMIT, "a new topic", || {
        let mut broker = node.open();
        broker.create_topic_with("compacted", 1, &settings).is_ok()
    });
    let kcat = Kcat(node.address(), None, "compacted");
    let archive = Archive::new(Operator::of_brokers(&node.servers()), "--topic compacted");
    wait_until(LIMIT, "a leader", || {
        node.open().list_offset(("compacted", 0), -1, false).is_ok()
    });
    kcat.write("", &keyed(0..40, 1));
    let mut log = kcat.read("");
    assert_eq!(archive.run().0, log);

    kcat.write("", &(keyed(20..40, 2) + &keyed(20..40, 3) + "0:\n"));
    // The cleaner skips the last segment.
    kcat.write("", "last:segment\n");
    log.extend(wait_for(LIMIT, "the cleaner", || {
        let log = kcat.read("");
        let keys = BTreeSet::from_iter(log.values().map(|it| it[1].to_string()));
        (keys.len() == log.len()).then_some(log)
    }));
    assert_eq!(offsets(&log), Vec::from_iter((0..40).chain(60..82)));
    assert_eq!(archive.run().0, log);
}

pub(crate) fn next_run_continues_at_an_open_transaction(node: &KRaftNode) {
    let topic = "archived";
    node.create(topic, 1);
    produce_first(node.servers(), topic, 0);
    let begin = |name| {
        let (id, batch) = (format!("{topic}-{name}"), RecordBatch::of(&[name, name]));
        Transaction::of(&node.address(), &id, topic, 0, &batch)
    };
    let wait_for_stable = |offset| {
        wait_until(LIMIT, "a marker", || {
            node.open().list_offset((topic, 0), -1, true).unwrap().0 == offset
        });
    };
    let [stable, all] = ["read_committed", "read_uncommitted"].map(|level| {
        let setting = format!("isolation.level={level}");
        let options = format!("--topic {topic} --property {setting}");
        let archive = Archive::new(Operator::of_brokers(&node.servers()), &options);
        move || {
            let (messages, stderr) = archive.run();
            let kcat = Kcat(node.address(), None, topic);
            assert_eq!(messages, kcat.read(&format!("-X {setting}")), "{level}");
            (offsets(&messages), stderr.contains("transaction"))
        }
    });

    begin("committed").commit();
    wait_for_stable(4);
    begin("aborted").abort();
    wait_for_stable(7);
    let open = begin("open");
    produce_first(node.servers(), topic, 0);
    assert_eq!(stable(), (vec![0, 1, 2], true));
    assert_eq!(all(), (vec![0, 1, 2, 4, 5, 7, 8, 9], false));

    open.commit();
    wait_for_stable(11);
    begin("last").abort();
    wait_for_stable(14);
    assert_eq!(stable(), (vec![0, 1, 2, 7, 8, 9], false));
    assert_eq!(all(), (vec![0, 1, 2, 4, 5, 7, 8, 9, 11, 12], false));
}

fn keyed(keys: std::ops::Range<i32>, version: usize) -> String {
    keys.map(|key| format!("{key}:version {version}\n"))
        .collect()
}

fn offsets(messages: &Messages) -> Vec<i64> {
    messages.keys().map(|it| it.1).collect()
}

fn position(line: &Value) -> (i64, i64) {
    let number = |key| line[key].as_i64().unwrap();
    (number("partition"), number("offset"))
}

struct Archive {
    kzc: Operator,
    options: String,
    folder: TempDir,
}

impl Archive {
    fn new(kzc: Operator, options: &str) -> Self {
        Self {
            kzc,
            options: format!("{options} --max-file-bytes 3000"),
            folder: tempfile::tempdir().unwrap(),
        }
    }

    /// Runs and verifies successfully. Returns the messages of all runs, and standard error.
    fn run(&self) -> (Messages, String) {
        let folder = self.folder.path();
        let words = format!("archive {} {}", folder.display(), self.options);
        let (_, stderr) = self.kzc.run(&words, "", 0);
        let mut verify = kzc_command();
        verify.args(["archive", "--verify"]).arg(folder);
        verify.assert().success();
        let mut messages = Messages::new();
        for name in archived_files(folder) {
            for line in archived_lines(&folder.join(name)).unwrap() {
                let message = json!([line["timestamp"], line["key"], line["value"]]);
                assert_eq!(messages.insert(position(&line), message), None, "{line}");
            }
        }
        (messages, stderr)
    }
}

/// A broker, its version if it has no ApiVersions, and a topic.
struct Kcat(String, Option<&'static str>, &'static str);

impl Kcat {
    /// Each line is `key:value`. An empty value is a tombstone.
    fn write(&self, options: &str, lines: &str) {
        self.run(&format!("-P -K: -Z {options}"), lines);
    }

    fn read(&self, options: &str) -> Messages {
        let lines = self.run(&format!("-C -e -q -J {options}"), "");
        let messages = lines.lines().map(|line| {
            let line: Value = line.parse().unwrap();
            let time = line["ts"].as_i64().filter(|it| *it > 0);
            (position(&line), json!([time, line["key"], line["payload"]]))
        });
        messages.collect()
    }

    fn run(&self, options: &str, input: &str) -> String {
        let words = Vec::from_iter(options.split_whitespace().chain(["-t", self.2]));
        run_kcat(&self.0, self.1, &words, input)
    }
}
