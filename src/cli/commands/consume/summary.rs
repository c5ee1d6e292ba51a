//! The content of `--summary-json`.

use std::ops::Range;

use kafka_zk_consumer::{StreamError, TopicPartition};
use serde::Serialize;

use crate::cli::commands::consume::incomplete_report::partition;
use crate::cli::files::summary_file::JsonSummary;

/// The results of a run. The default is that of a run that has failed before it could read.
#[derive(Debug, Default)]
pub(super) struct RunSummary {
    pub(super) ended_by: RunEnd,
    pub(super) messages: u64,
    pub(super) skipped: u64,
    pub(super) remaining: Option<u64>,
    pub(super) ranges: Vec<(TopicPartition, Range<i64>)>,
    /// One error for each partition that was not read to its end.
    pub(super) incomplete: Vec<StreamError>,
}

/// The reason why a run has stopped reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RunEnd {
    /// All streams have ended, with or without incomplete partitions.
    End,
    /// All streams have ended, but other members own partitions that may be unread.
    Share,
    Limit,
    Timeout,
    Signal,
    ClosedOutput,
    #[default]
    Error,
}

impl JsonSummary for RunSummary {
    fn ended_by(&self) -> &'static str {
        match self.ended_by {
            RunEnd::End => "end",
            RunEnd::Share => "share",
            RunEnd::Limit => "limit",
            RunEnd::Timeout => "timeout",
            RunEnd::Signal => "signal",
            RunEnd::ClosedOutput => "closed_output",
            RunEnd::Error => "error",
        }
    }

    fn details(&self) -> impl Serialize {
        let ranges = self.ranges.iter().map(|(partition, range)| ReadRange {
            topic: partition.topic(),
            partition: partition.partition(),
            start: range.start,
            end: range.end,
        });
        let mut incomplete = Vec::from_iter(&self.incomplete);
        incomplete.sort_by_key(|error| partition(error));
        RunDetails {
            messages: self.messages,
            skipped: self.skipped,
            remaining: self.remaining,
            ranges: ranges.collect(),
            incomplete: incomplete.into_iter().filter_map(describe).collect(),
        }
    }
}

#[derive(Serialize)]
struct RunDetails<'a> {
    messages: u64,
    skipped: u64,
    remaining: Option<u64>,
    ranges: Vec<ReadRange<'a>>,
    incomplete: Vec<IncompletePartition<'a>>,
}

#[derive(Serialize)]
struct ReadRange<'a> {
    topic: &'a str,
    partition: i32,
    start: i64,
    end: i64,
}

#[derive(Serialize)]
struct IncompletePartition<'a> {
    topic: &'a str,
    partition: i32,
    position: Option<i64>,
    end: Option<i64>,
    reason: String,
    text: &'a str,
}

fn describe(error: &StreamError) -> Option<IncompletePartition<'_>> {
    let StreamError::Incomplete {
        topic_partition,
        position,
        end,
        kind,
        reason,
        ..
    } = error
    else {
        return None;
    };
    Some(IncompletePartition {
        topic: topic_partition.topic(),
        partition: topic_partition.partition(),
        position: *position,
        end: *end,
        reason: format!("{kind:?}"),
        text: reason,
    })
}
