//! Command-line arguments.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use crate::ours::Mode;
use crate::side_job::Job;

/// Compares this crate with Kafka's consumers, librdkafka and kcat
#[derive(Debug, Parser)]
pub(crate) struct Arguments {
    /// Run only benchmarks whose names contain one of these
    ///
    /// The default is backlog, first, quiet, small, start and produce. A part such as zstd, 0.8 or TLS selects some.
    /// The others are archive, concurrency, deploy, groups, jobs, latency, network, rebalance and side.
    /// deploy:TEXT runs only the forms of that benchmark whose names contain the text.
    pub(crate) filters: Vec<String>,
    /// Rounds of each benchmark
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub(crate) rounds: usize,
    /// Divide messages, partitions and times by 20, to check that the benchmark runs
    #[arg(long)]
    quick: bool,
    /// Draw the speeds into an SVG file
    #[arg(long, value_name = "FILE")]
    pub(crate) chart: Option<PathBuf>,
    /// Makes this process a reader
    #[arg(long, hide = true)]
    pub(crate) read: Option<Mode>,
    /// Makes this process a job. The three arguments are then its brokers, topic and number of messages
    #[arg(long, hide = true)]
    pub(crate) job: Option<Job>,
    /// Makes this process a replica of a service. The arguments are then its properties
    #[arg(long, hide = true)]
    pub(crate) replica: bool,
    /// Passed by cargo
    #[arg(long, hide = true)]
    bench: bool,
}

impl Arguments {
    pub(crate) fn selects(&self, name: &str, is_default: bool) -> bool {
        let is_selected = |filter: &String| name.contains(filter) || part(filter, name).is_some();
        (self.filters.is_empty() && is_default) || self.filters.iter().any(is_selected)
    }

    /// Whether a filter selects the whole benchmark `name`, or its part with this `label`.
    pub(crate) fn selects_part(&self, name: &str, label: &str) -> bool {
        self.filters.iter().any(|filter| {
            name.contains(filter) || part(filter, name).is_some_and(|it| label.contains(it))
        })
    }

    /// Whether a filter begins with `name`. Another part of it selects no benchmark that needs root.
    pub(crate) fn names(&self, name: &str) -> bool {
        self.filters.iter().any(|it| it.starts_with(name))
    }

    /// Applies `--quick` to a number of messages or partitions.
    pub(crate) fn scaled(&self, count: i32) -> i32 {
        if self.quick { count / 20 } else { count }
    }

    /// Applies `--quick` to a time.
    pub(crate) fn seconds(&self, seconds: i32) -> Duration {
        Duration::from_millis(self.scaled(1000 * seconds) as u64)
    }
}

/// Returns the text of a `filter` that has the form `name:TEXT`.
fn part<'a>(filter: &'a str, name: &str) -> Option<&'a str> {
    Some(filter.strip_prefix(name)?.strip_prefix(':')?.trim_start())
}
