//! Command-line arguments.

use std::path::PathBuf;

use clap::Parser;

/// Measures this crate beside Kafka's consumer, kcat and a plain socket loop
#[derive(Debug, Parser)]
pub(crate) struct Arguments {
    /// Run only benchmarks whose names contain one of these, such as v0/, gzip, calls, tls, latency, rebalance, jobs or scale
    filters: Vec<String>,
    /// Rounds of each benchmark
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub(crate) rounds: usize,
    /// Use a tenth of the messages and partitions; the results mean little
    #[arg(long)]
    quick: bool,
    /// Leave out Kafka's consumer and kcat, which take most of the time
    #[arg(long)]
    pub(crate) no_other_clients: bool,
    /// Another build of kzc to compare with this one
    #[arg(long, value_name = "FILE")]
    pub(crate) kzc: Option<PathBuf>,
    /// Draw the speeds into an SVG file
    #[arg(long, value_name = "FILE", conflicts_with = "no_other_clients")]
    pub(crate) chart: Option<PathBuf>,
    /// Passed by cargo
    #[arg(long, hide = true)]
    bench: bool,
}

impl Arguments {
    pub(crate) fn selects(&self, name: &str) -> bool {
        self.filters.is_empty() || self.filters.iter().any(|part| name.contains(part))
    }

    /// Applies `--quick` to a number of messages or partitions.
    pub(crate) fn scaled(&self, count: i32) -> i32 {
        if self.quick { count / 10 } else { count }
    }
}
