//! Other ways to read than the plain loop, each compared with its nearest plain one.
//!
//! Each figure covers a whole process, which reads an embedded broker to the end. Messages have 100 B, in batches of 100.

use std::env;
use std::io::Write;
use std::process::{Command, Stdio};

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use uuid::Uuid;

use crate::KZC;
use crate::arguments::Arguments;
use crate::report::Report;

pub(crate) const NAME: &str = "side paths";

const BATCH: i32 = 100;

/// The messages and partitions of each size.
const SIZES: [(i32, i32); 2] = [(20_000, 4), (10_000_000, 1_000)];

/// The label of each comparison, its topic, and its two programs: a `Job`, or the end of a command of `kzc consume`.
#[rustfmt::skip]
const COMPARISONS: [(&str, &str, &str, &str); 14] = [
    ("read_committed / read_uncommitted",      "plain",   "loop",        "uncommitted"),
    ("the same with transactions",             "aborted", "loop",        "uncommitted"),
    ("kept in a Vec / loop",                   "plain",   "chunks",      "loop"),
    ("kept by a worker / consumed.on=next",    "plain",   "worker",      "worker-next"),
    ("no group / group",                       "plain",   "ungrouped",   "loop"),
    ("two scans with checkpoints / group",     "plain",   "checkpoints", "loop"),
    ("process_batches / loop",                 "plain",   "process",     "loop"),
    ("16 threads with empty handlers / loop",  "plain",   "threads16",   "loop"),
    ("200 threads with empty handlers / loop", "plain",   "threads200",  "loop"),
    ("200 futures with empty handlers / loop", "plain",   "futures",     "loop"),
    ("kzc: read_committed / read_uncommitted", "aborted", "--group $GROUP >/dev/null", KZC_UNCOMMITTED),
    ("kzc: no group / group",                  "plain",   "--no-group >/dev/null",     "--group $GROUP >/dev/null"),
    ("kzc: pipe to cat, group / no group",     "plain",   "--group $GROUP | cat >/dev/null", "--no-group | cat >/dev/null"),
    ("kzc: pipe to grep, group / no group",    "plain",   "--group $GROUP | grep -c x >&2",  "--no-group | grep -c x >&2"),
];

const KZC_UNCOMMITTED: &str =
    "--group $GROUP --property isolation.level=read_uncommitted >/dev/null";

/// A topic of an embedded broker, and the number of its messages that are not aborted.
struct Source<'a> {
    cluster: &'a EmbeddedCluster,
    topic: &'a str,
    messages: i32,
}

/// The result of one process.
struct Run {
    seconds: f64,
    cpu_seconds: f64,
    /// The number that a `Job` prints.
    figure: Option<f64>,
}

pub(crate) fn run(arguments: &Arguments, report: &mut Report) {
    for (messages, partitions) in SIZES {
        compare(arguments.scaled(messages), partitions, arguments, report);
    }
    count_commits(report);
    measure_large_batches(report);
}

fn compare(messages: i32, partitions: i32, arguments: &Arguments, report: &mut Report) {
    let cluster = &start();
    let sources = [
        Source::plain(cluster, messages, partitions),
        Source::with_aborted(cluster, messages, partitions),
    ];
    let name = format!("{NAME}: {messages} messages, {partitions} partitions");
    for _ in 0..arguments.rounds {
        for (label, topic, program, baseline) in COMPARISONS {
            let source = sources.iter().find(|it| it.topic == topic).unwrap();
            let [run, baseline] = [program, baseline].map(|it| source.read(it));
            let mut add = |figure, value| report.add(&name, &format!("{figure}, {label}"), value);
            add("first s", run.seconds);
            add("time", run.seconds / baseline.seconds);
            add("CPU", run.cpu_seconds / baseline.cpu_seconds);
        }
    }
}

fn count_commits(report: &mut Report) {
    let cluster = &start();
    let run = Source::plain(cluster, 100_000, 100).read("commits");
    let figure = "records / changed offsets, a commit after each batch";
    report.add(NAME, figure, run.figure.unwrap());
}

/// The messages are so small on the wire that one response has them all.
fn measure_large_batches(report: &mut Report) {
    let source = Source {
        cluster: &start(),
        topic: "large",
        messages: 300,
    };
    source.cluster.create_topic(source.topic, 1, 1).unwrap();
    let mut producer = Command::new(KZC)
        .args(["produce", "--topic", source.topic, "--compression", "zstd"])
        .args(["--bootstrap-server", &source.brokers()])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut input, line) = (producer.stdin.take().unwrap(), "0".repeat(900_000));
    (0..source.messages).for_each(|_| writeln!(input, "{line}").unwrap());
    drop(input);
    assert!(producer.wait().unwrap().success(), "kzc produce failed");
    for job in ["loop", "process"] {
        let figure = format!("MiB with compressed messages of 900 kB, {job}");
        report.add(NAME, &figure, source.read(job).figure.unwrap());
    }
}

fn start() -> EmbeddedCluster {
    let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
    builder.start().unwrap()
}

impl<'a> Source<'a> {
    fn plain(cluster: &'a EmbeddedCluster, messages: i32, partitions: i32) -> Self {
        let topic = "plain";
        cluster.create_topic(topic, partitions, 1).unwrap();
        for number in 0..messages / BATCH {
            cluster
                .produce_messages(topic, number % partitions, batch())
                .unwrap();
        }
        Self {
            cluster,
            topic,
            messages,
        }
    }

    /// Writes each batch in its own transaction, and aborts every seventh.
    fn with_aborted(cluster: &'a EmbeddedCluster, messages: i32, partitions: i32) -> Self {
        let (topic, mut committed) = ("aborted", 0);
        cluster.create_topic(topic, partitions, 1).unwrap();
        for number in 0..messages / BATCH {
            let id = cluster.begin_transaction().unwrap();
            cluster
                .produce_in_transaction(id, topic, number % partitions, batch())
                .unwrap();
            if number % 7 == 0 {
                cluster.abort_transaction(id).unwrap();
            } else {
                cluster.commit_transaction(id).unwrap();
                committed += BATCH;
            }
        }
        Self {
            cluster,
            topic,
            messages: committed,
        }
    }

    fn brokers(&self) -> String {
        self.cluster.bootstrap()[0].to_string()
    }

    /// Runs a program of [`COMPARISONS`] in bash, whose `time` includes all processes of a pipe.
    fn read(&self, program: &str) -> Run {
        let (brokers, topic, messages) = (self.brokers(), self.topic, self.messages);
        let command = if program.starts_with("--") {
            format!(
                "\"$KZC\" consume --quiet --exit-at-end --bootstrap-server {brokers} --topic {topic} {program}"
            )
        } else {
            format!("\"$BENCH\" --job {program} {brokers} {topic} {messages}")
        };
        let output = Command::new("bash")
            .args(["-o", "pipefail", "-c", &format!("time {command}")])
            .envs([("KZC", KZC), ("TIMEFORMAT", "%R %U %S"), ("LC_ALL", "C")])
            .env("BENCH", env::current_exe().unwrap())
            .env("GROUP", Uuid::new_v4().to_string())
            .output()
            .unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        let [figure, log] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        let times = log.lines().last().unwrap().split(' ');
        let times = Vec::from_iter(times.map(|it| it.parse::<f64>().unwrap()));
        Run {
            seconds: times[0],
            cpu_seconds: times[1] + times[2],
            figure: figure.trim().parse().ok(),
        }
    }
}

fn batch() -> impl Iterator<Item = NewMessage<'static>> {
    (0..BATCH).map(|_| NewMessage {
        value: Some(&[b'x'; 100]),
        ..NewMessage::default()
    })
}
