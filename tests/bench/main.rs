//! Compares this crate with other clients. See docs/reference/benchmarks.md.
//!
//! The default run:
//!
//! - `backlog`: speed, CPU time and memory while a member catches up, in clear text and over TLS
//! - `first_message`: the time to join and to receive a message, over TLS on a slow link
//! - `quiet`: CPU time of a member with many partitions and few messages, or none
//! - `small_backlogs`: the number of fetches for many partitions with few messages each
//! - `start`: CPU time and memory to start with very many partitions
//! - `produce`: `kzc produce` compared with kcat
//! - `produce_json`: the CPU time of `kzc produce --json`
//!
//! Only by name:
//!
//! - `archive`: `kzc archive` compared with kcat and zstd, its memory, and the time of a run with nothing to do
//! - `concurrency`: how busy `process_concurrently` keeps its handlers
//! - `deploy`: how long partitions are stopped in a rolling deploy with slow handlers
//! - `jobs`: the time of a job with nothing to do, and the speed of a job
//! - `latency`: the time from a producer to the application
//! - `many_groups`: `kzc groups` for many groups at a round trip of 20 ms
//! - `slow_syncs`: `kzc archive` on a disk with slow syncs
//! - `network`: speed with round trips of 2 and 20 ms; needs root
//! - `rebalance`: the time until two members share a topic; with `group_requests`, the load on ZooKeeper
//! - `side_paths`: transactions, kept messages, checkpoints, pipes, commits of each batch, and large messages
//!
//! Their parts:
//!
//! - `arguments`: the command line
//! - `broker`, `slow_link`: the node of Kafka 4.4, and a relay that delays its traffic
//! - `tunnel`: a network namespace with a link that delays packets
//! - `topic`: the messages to read
//! - `reader`: a consumer in its own process
//! - `ours`, `peers`: the programs of those processes
//! - `replica`: a process of the service in `deploy`
//! - `side_job`: the programs of `side_paths`
//! - `report`, `chart`: the results as tables and as a picture

// Clippy does not treat a benchmark as test code.
#![allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

#[path = "../support/runtime.rs"]
mod runtime;
#[path = "../support/mod.rs"]
mod support;

mod archive;
mod arguments;
mod backlog;
mod broker;
mod chart;
mod concurrency;
mod deploy;
mod first_message;
mod group_requests;
mod jobs;
mod latency;
mod many_groups;
mod network;
mod ours;
mod peers;
mod produce;
mod produce_json;
mod quiet;
mod reader;
mod rebalance;
mod replica;
mod report;
mod side_job;
mod side_paths;
mod slow_link;
mod slow_syncs;
mod small_backlogs;
mod start;
mod topic;
mod tunnel;

use std::cell::LazyCell;
use std::fs;
use std::time::Instant;

use clap::Parser;

use arguments::Arguments;
use broker::Broker;
use report::Report;
use support::{KafkaVersion, RealCluster};

/// The `kzc` of this build.
pub(crate) const KZC: &str = env!("CARGO_BIN_EXE_kzc");

type Benchmark = fn(&Arguments, &mut Report);

/// The benchmarks that start their own servers, and whether the default run has them.
const WITHOUT_NODE: [(&str, bool, Benchmark); 8] = [
    ("start", true, start::run),
    (produce_json::NAME, true, produce_json::run),
    (concurrency::NAME, false, concurrency::run),
    (deploy::NAME, false, deploy::run),
    ("jobs", false, jobs::run),
    (many_groups::NAME, false, many_groups::run),
    (side_paths::NAME, false, side_paths::run),
    (slow_syncs::NAME, false, slow_syncs::run),
];

fn main() {
    let arguments = &Arguments::parse();
    if let Some(mode) = arguments.read {
        return ours::read(mode);
    }
    if arguments.replica {
        return replica::run(&arguments.filters);
    }
    if let (Some(job), [brokers, topic, messages]) = (arguments.job, &arguments.filters[..]) {
        return side_job::run(job, brokers, topic, messages.parse().unwrap());
    }
    let (report, begin) = (&mut Report::default(), Instant::now());
    let starts = |name: &str, is_default| {
        let is_selected = arguments.selects(name, is_default);
        if is_selected {
            eprintln!("{:3} s: {name}", begin.elapsed().as_secs());
        }
        is_selected
    };

    // First, because it starts this program again.
    if arguments.names("network") {
        network::run(&tunnel::Namespace::enter(), arguments, report);
    }

    let broker: LazyCell<Broker> = LazyCell::new(Broker::start);
    backlog::on_4_4(&broker, |name| starts(name, true), arguments, report);
    if starts(first_message::NAME, true) {
        first_message::run(&broker, arguments, report);
    }
    if starts("quiet", true) {
        quiet::run(&broker.node, arguments, report);
    }
    if starts(small_backlogs::NAME, true) {
        small_backlogs::run(&broker.node, arguments, report);
    }
    if starts("produce", true) {
        produce::run(&broker.node, arguments, report);
    }
    if starts("latency", false) {
        latency::run(&broker.node, arguments, report);
    }
    if starts("archive", false) {
        archive::run(&broker.node, arguments, report);
    }
    drop(broker);

    if starts(&backlog::name(&topic::ON_0_8), true) {
        backlog::on_0_8(&start_kafka_0_8(), arguments, report);
    }
    for (name, is_default, run) in WITHOUT_NODE {
        if starts(name, is_default) {
            run(arguments, report);
        }
    }
    if starts("rebalance", false) {
        let cluster = &mut start_kafka_0_8();
        rebalance::run(cluster, arguments, report);
        group_requests::run(cluster, arguments, report);
    }
    assert!(!report.is_empty(), "no benchmark has such a name");
    eprintln!("{:3} s: done", begin.elapsed().as_secs());
    print!("{}\n{}", report.table(), backlog::tables(report));
    if let Some(path) = &arguments.chart {
        fs::write(path, chart::svg(report)).expect("write the chart");
    }
}

fn start_kafka_0_8() -> RealCluster {
    let settings = [("zookeeper.session.timeout.ms", "30000")];
    RealCluster::start_at_full_speed(KafkaVersion::V0_8_2_2, 1, &settings)
}
