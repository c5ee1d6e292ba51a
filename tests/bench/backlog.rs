//! Speed, CPU time and memory of each reader while it catches up with a topic.
//!
//! Java's producer writes the topics, except on Kafka 0.8.2.2. The JVMs are warm and have a heap of 1 GiB; `peers.rs` has
//! their settings, and those of librdkafka and franz-go.
//!
//! Each reader joins a new group, verifies checksums and touches each value. The time to join does not count. Our memory
//! depends on how far the fetchers get ahead of the loop, so a slower processor can need more.
//!
//! One thread of the broker serves a connection. If its load is near 1, no reader of one connection can be much faster.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Instant;

use crate::arguments::Arguments;
use crate::broker::Broker;
use crate::peers;
use crate::reader::{Reader, Reading};
use crate::report::Report;
use crate::support::{Cluster, RealCluster};
use crate::topic::{BACKLOGS, LARGE, ON_0_8, SMALL, Topic};

const PREFIX: &str = "backlog: ";

/// The labels of the topics that are also read over TLS.
const OVER_TLS: [&str; 2] = [SMALL.label, LARGE.label];

/// The names of the [modes](crate::ours::Mode) of this crate.
const OURS: [&str; 11] = [
    "loop",
    "batches",
    "async-batches",
    "scan",
    "kept",
    "worker",
    "ack",
    "threads",
    "futures",
    "async",
    "process",
];

/// The heading, figure and decimals of each column of a table in docs/reference/benchmarks.md.
type Columns = [(&'static str, &'static str, usize)];

/// The speed of each program, as a multiple of that of the best peer.
const SPEEDS: &Columns = &[
    ("loop", "speed, loop / best peer", 1),
    ("batches", "speed, batches / best peer", 1),
    ("async batches", "speed, async-batches / best peer", 1),
    ("scan", "speed, scan / best peer", 1),
    ("kept", "speed, kept / best peer", 1),
    ("worker", "speed, worker / best peer", 1),
    ("ack", "speed, ack / best peer", 1),
    ("threads", "speed, threads / best peer", 1),
    ("futures", "speed, futures / best peer", 1),
];

const COSTS_OF_THE_LOOP: &Columns = &[
    ("million messages/s", "million messages/s, loop", 1),
    ("CPU time / best peer", "CPU, loop / best peer", 2),
    ("MiB", "MiB, loop", 0),
    ("MiB of librdkafka", "MiB, librdkafka", 0),
    ("of franz-go", "MiB, franz-go", 0),
    ("of Java", "MiB, JVM", 0),
];

pub(crate) fn name(topic: &Topic) -> String {
    format!("{PREFIX}{}", topic.label)
}

/// Measures each backlog for whose name `starts` returns `true`.
pub(crate) fn on_4_4(
    broker: &LazyCell<Broker>,
    starts: impl Fn(&str) -> bool,
    arguments: &Arguments,
    report: &mut Report,
) {
    // All topics share the readers, so that the JVM stays warm.
    let mut readers = None;
    let start_readers = || with_ours([peers::java(), peers::librdkafka(true), peers::franz()]);
    for topic in &BACKLOGS {
        let messages = LazyCell::new(|| topic.fill(&broker.node.address(), arguments));
        let mut run = |name: &str, settings: &[String]| {
            let settings = Vec::from_iter(settings.iter().map(String::as_str));
            let read = |it: &mut Reader| {
                let read = || it.read(&topic.name(), &settings, *messages);
                let (mut reading, busy) = broker.with_busiest_thread(read);
                reading.broker_load = Some(busy / reading.seconds);
                reading
            };
            // The time to fill the topic must not shorten the warm-up.
            LazyCell::force(&messages);
            measure(
                name,
                read,
                readers.get_or_insert_with(start_readers),
                arguments,
                report,
            );
        };
        let (clear, tls) = (name(topic), format!("{}, TLS", name(topic)));
        if starts(&clear) {
            run(&clear, &broker.clear_text());
        }
        if OVER_TLS.contains(&topic.label) && starts(&tls) {
            run(&tls, &broker.tls());
        }
    }
}

pub(crate) fn on_0_8(cluster: &RealCluster, arguments: &Arguments, report: &mut Report) {
    let messages = ON_0_8.fill_0_8(cluster, arguments);
    let zookeeper = format!("zookeeper.connect={}", cluster.connect_string());
    let settings = [&zookeeper, "auto.offset.reset=smallest"];
    let readers = &mut with_ours([peers::scala()]);
    let read = |it: &mut Reader| it.read(&ON_0_8.name(), &settings, messages);
    measure(&name(&ON_0_8), read, readers, arguments, report);
}

/// The label and the benchmark of each topic that was measured.
pub(crate) fn rows(report: &Report) -> impl Iterator<Item = (&str, &str)> {
    let names = report.benchmarks_with("speed, loop / JVM");
    names.map(|name| (name.trim_start_matches(PREFIX), name))
}

/// The tables of docs/reference/benchmarks.md. Blank if no backlog was measured.
pub(crate) fn tables(report: &Report) -> String {
    [SPEEDS, COSTS_OF_THE_LOOP]
        .map(|it| table(it, report))
        .join("\n")
}

fn table(columns: &Columns, report: &Report) -> String {
    let mut table = String::new();
    for (label, name) in rows(report) {
        if table.is_empty() {
            let headings = Vec::from_iter(columns.iter().map(|(heading, ..)| *heading)).join(" | ");
            table = format!(
                "| topic | {headings} |\n|---|{}\n",
                "--:|".repeat(columns.len())
            );
        }
        let cells = columns.iter().map(|&(_, figure, decimals)| {
            let median = report.median(name, figure);
            median.map_or_else(String::new, |it| format!("{it:.decimals$}"))
        });
        table += &format!("| {label} | {} |\n", Vec::from_iter(cells).join(" | "));
    }
    table
}

/// The first peer is the JVM.
fn with_ours(peers: impl IntoIterator<Item = Reader>) -> Vec<Reader> {
    let ours = OURS.map(Reader::ours);
    peers.into_iter().chain(ours).collect()
}

fn measure(
    name: &str,
    read: impl Fn(&mut Reader) -> Reading,
    readers: &mut [Reader],
    arguments: &Arguments,
    report: &mut Report,
) {
    // The JVM and the broker compile their code for this kind of topic.
    let warm = Instant::now() + arguments.seconds(4);
    while Instant::now() < warm {
        read(&mut readers[0]);
    }
    let mut readers = Vec::from_iter(readers);
    for _ in 0..arguments.rounds {
        // No reader is always the first.
        readers.rotate_left(1);
        let readings = readers.iter_mut().map(|it| (it.name, read(it)));
        add_round(name, &readings.collect(), report);
    }
}

fn add_round(name: &str, readings: &BTreeMap<&str, Reading>, report: &mut Report) {
    let mut add = |figure: &str, value| report.add(name, figure, value);
    for (reader, reading) in readings {
        add(
            &format!("million messages/s, {reader}"),
            reading.speed / 1e6,
        );
        add(&format!("CPU ns, {reader}"), reading.cpu);
        add(&format!("MiB, {reader}"), reading.mebibytes);
    }
    let (ours, mut best) = (readings["loop"], readings["JVM"]);
    if let Some(load) = ours.broker_load {
        add("load of the broker's busiest thread, loop", load);
    }
    add("speed, loop / JVM", ours.speed / best.speed);
    for name in ["librdkafka", "franz-go"] {
        let Some(peer) = readings.get(name) else {
            continue;
        };
        add(&format!("speed, loop / {name}"), ours.speed / peer.speed);
        add(
            &format!("speed, {name} / JVM"),
            peer.speed / readings["JVM"].speed,
        );
        (best.speed, best.cpu) = (best.speed.max(peer.speed), best.cpu.min(peer.cpu));
    }
    for mode in OURS {
        add(
            &format!("speed, {mode} / best peer"),
            readings[mode].speed / best.speed,
        );
        add(
            &format!("CPU, {mode} / best peer"),
            readings[mode].cpu / best.cpu,
        );
    }
    add("CPU, ack / loop", readings["ack"].cpu / ours.cpu);
    let (batches, process) = (readings["batches"], readings["process"]);
    add("CPU, batches / process", batches.cpu / process.cpu);
}
