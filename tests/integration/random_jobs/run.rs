//! The history of a worker, and what it has reported on standard error.

use std::ops::Range;
use std::process::ExitStatus;

use serde_json::Value;

use crate::random_jobs::Tick;
use crate::random_jobs::log::Log;
use crate::random_jobs::plan::{Options, Sink};

pub(super) struct Run {
    pub(super) number: usize,
    pub(super) options: Options,
    pub(super) started: Tick,
    /// The worker has noted the ends of the logs between `started` and this time.
    pub(super) ready: Tick,
    /// The last time at which it was blocked or stopped.
    pub(super) held: Tick,
    pub(super) ended: Tick,
    pub(super) status: ExitStatus,
    /// Whether it got a signal that ends it.
    pub(super) is_signalled: bool,
    pub(super) is_pipe_closed: bool,
    pub(super) has_hung: bool,
    pub(super) lines: Vec<(Tick, String)>,
    /// The same lines, with the time from which a commit may cover each, because it has left a pipe.
    pub(super) taken_lines: Vec<(Tick, String)>,
    /// The first byte of its output at its end.
    pub(super) first_byte: Option<u8>,
    pub(super) stderr: String,
    /// The file of `--ranges-out`.
    pub(super) ranges: Option<String>,
    /// The file of `--summary-json`. `Null` without one.
    pub(super) summary: Value,
}

impl Run {
    pub(super) fn new(number: usize, options: Options, started: Tick) -> Self {
        Self {
            number,
            options,
            started,
            ready: Tick::MAX,
            held: started,
            ended: Tick::MAX,
            status: ExitStatus::default(),
            is_signalled: false,
            is_pipe_closed: false,
            has_hung: false,
            lines: Vec::new(),
            taken_lines: Vec::new(),
            first_byte: None,
            stderr: String::new(),
            ranges: None,
            summary: Value::Null,
        }
    }

    pub(super) fn uses_group(&self) -> bool {
        self.options.from_time.is_none()
    }

    /// Returns whether the worker claims that the job is done. After a closed pipe, status 0 alone does not.
    pub(super) fn claims_success(&self) -> bool {
        self.status.success() && (!self.is_pipe_closed || self.summary["ended_by"] == "end")
    }

    /// Returns whether the worker has no output, and has reported that.
    pub(super) fn discards_messages(&self) -> bool {
        self.options.sink == Sink::Closed && self.reports(&["standard output is closed"])
    }

    /// Returns whether the ends of the worker are certainly those of this log.
    pub(super) fn has_end_in(&self, log: &Log) -> bool {
        log.exists_at(self.started) && log.exists_at(self.ready)
    }

    pub(super) fn is_in_window(&self, time: i64) -> bool {
        let options = &self.options;
        options.from_time.is_none_or(|it| it <= time)
            && options.until_time.is_none_or(|it| time < it)
    }

    /// Returns whether a warning, a further partition of one, or an error contains all `parts`.
    pub(super) fn reports(&self, parts: &[&str]) -> bool {
        let is_report = |it: &&str| !it.starts_with("info: ") || it.starts_with("info: likewise, ");
        let mut reports = self.stderr.lines().filter(is_report);
        reports.any(|line| parts.iter().all(|it| line.contains(it)))
    }

    /// Returns whether the worker has failed in a log for this reason.
    pub(super) fn fails_with(&self, log: &Log, reason: &str) -> bool {
        let start = format!("{} was read up to", log.name());
        let mut lines = self.stderr.lines();
        lines.any(|line| line.contains(&start) && line.contains(reason))
    }

    /// Returns the offsets that the worker has reported as lost.
    pub(super) fn losses(&self, log: &Log) -> Vec<Range<i64>> {
        let middle = format!(" of {} is outside the log; continuing at ", log.name());
        let loss = |line: &str| {
            let (from, to) = line.strip_prefix("warning: offset ")?.split_once(&middle)?;
            Some(from.parse().ok()?..to.split_once(',')?.0.parse().ok()?)
        };
        self.stderr.lines().filter_map(loss).collect()
    }

    /// Returns the ranges of the summary as lines of `--ranges-out`. `None` if the run was aborted.
    pub(super) fn summary_ranges(&self) -> Option<String> {
        let line = |it: &Value| {
            let topic = it["topic"].as_str().unwrap();
            format!(
                "{topic},{},{},{}\n",
                it["partition"], it["start"], it["end"]
            )
        };
        self.summary["status"].as_i64()?;
        Some(
            self.summary["ranges"]
                .as_array()?
                .iter()
                .map(line)
                .collect(),
        )
    }

    /// Returns the offsets of a log in the file of `--ranges-out`, or without that option in the summary.
    pub(super) fn listed(&self, log: &Log) -> Vec<Range<i64>> {
        let start = format!("{},{},", log.place.0, log.place.1);
        let range = |line: &str| {
            let (from, to) = line.strip_prefix(&start)?.split_once(',').unwrap();
            Some(from.parse().unwrap()..to.parse().unwrap())
        };
        let table = if self.options.writes_ranges {
            self.ranges.clone()
        } else {
            self.summary_ranges()
        };
        let table = table.unwrap_or_default();
        table.lines().filter_map(range).collect()
    }
}
