//! Benchmarks of speed, latency, rebalances, jobs and large groups. See docs/benchmarks.md.
//!
//! - `arguments`: the command line
//! - `workload`: the topics, and the goals for each
//! - `readers`: `kzc perf`, Kafka's consumer and kcat
//! - `limit`: one thread that only reads a socket and checks messages
//! - `calls`: the CPU time of `next`, `next_batch` and `visit_batch`
//! - `tls`: speed and CPU time over TLS
//! - `latency`: the time from a producer to the application
//! - `rebalance`: the time until two members share a topic
//! - `jobs`: the time of a job with nothing to do, and the speed of a job
//! - `scale`: time to join, memory and idle CPU with many partitions
//! - `process_usage`: CPU time and memory of a process
//! - `report`, `chart`: the results as a table and as a picture

// Clippy does not treat a benchmark as test code.
#![allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

#[path = "../support/mod.rs"]
mod support;

mod arguments;
mod calls;
mod chart;
mod jobs;
mod latency;
mod limit;
mod process_usage;
mod readers;
mod rebalance;
mod report;
mod scale;
mod tls;
mod workload;

use std::fs;

use clap::Parser;
use kafka_zk_consumer::protocol::MessageFormat;

use arguments::Arguments;
use report::Report;
use support::{KafkaVersion, RealCluster};
use workload::Workload;

/// Fetch size per partition, with which all readers begin.
pub(crate) const FETCH_SIZE: usize = 1024 * 1024;

/// The `kzc` of this build.
pub(crate) const KZC: &str = env!("CARGO_BIN_EXE_kzc");

fn main() {
    let arguments = Arguments::parse();
    let mut report = Report::default();
    for format in [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2] {
        let mut cluster = None;
        for workload in Workload::selected(format, &arguments) {
            let cluster = cluster.get_or_insert_with(|| start_broker(format));
            workload.run(cluster, &arguments, &mut report);
        }
    }
    if arguments.selects("calls") {
        for format in [MessageFormat::V0, MessageFormat::V2] {
            calls::run(&start_broker(format), format, &arguments, &mut report);
        }
    }
    if arguments.selects("tls") {
        tls::run(&arguments, &mut report);
    }
    if arguments.selects("latency") {
        latency::run(&start_broker(MessageFormat::V0), &arguments, &mut report);
    }
    if arguments.selects("rebalance") {
        rebalance::run(&start_broker(MessageFormat::V0), &arguments, &mut report);
    }
    if arguments.selects("jobs") {
        jobs::run(&arguments, &mut report);
    }
    if arguments.selects("scale") {
        scale::run(&arguments, &mut report);
    }
    println!("{}", report.table());
    if let Some(path) = &arguments.chart {
        fs::write(path, chart::svg(&report)).expect("write the chart");
    }
}

/// Starts a broker that stores messages in `format`.
fn start_broker(format: MessageFormat) -> RealCluster {
    let (version, stored) = match format {
        MessageFormat::V0 => (KafkaVersion::V0_8_2_2, "0.8.2"),
        MessageFormat::V1 => (KafkaVersion::V2_8_2, "0.10.2"),
        _ => (KafkaVersion::V2_8_2, "2.8"),
    };
    let settings = [
        ("log.message.format.version", stored),
        ("zookeeper.session.timeout.ms", "30000"),
    ];
    RealCluster::start_at_full_speed(version, 1, &settings)
}
