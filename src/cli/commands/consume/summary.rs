//! The content of `--summary-json`.

use std::ops::Range;

use kafka_zk_consumer::json_object::JsonObject;
use kafka_zk_consumer::monitoring::IncompleteReason;
use kafka_zk_consumer::{StreamError, TopicPartition};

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

    fn add_fields(&self, summary: JsonObject) -> JsonObject {
        let range = |(topic_partition, range): &(TopicPartition, Range<i64>)| {
            JsonObject::new()
                .with("topic", topic_partition.topic())
                .with("partition", topic_partition.partition())
                .with("start", range.start)
                .with("end", range.end)
        };
        let mut incomplete = Vec::from_iter(&self.incomplete);
        incomplete.sort_by_key(|error| partition(error));
        summary
            .with("messages", self.messages)
            .with("skipped", self.skipped)
            .with("remaining", self.remaining)
            .with_objects("ranges", self.ranges.iter().map(range))
            .with_objects("incomplete", incomplete.into_iter().filter_map(describe))
    }
}

fn describe(error: &StreamError) -> Option<JsonObject> {
    let StreamError::Incomplete {
        topic_partition,
        position,
        end,
        reason,
    } = error
    else {
        return None;
    };
    // Only a partition without a reachable leader has a text that is not from a stream.
    let kind = error
        .incomplete_reason()
        .unwrap_or(IncompleteReason::Stalled);
    Some(
        JsonObject::new()
            .with("topic", topic_partition.topic())
            .with("partition", topic_partition.partition())
            .with("position", *position)
            .with("end", *end)
            .with("reason", format!("{kind:?}").as_str())
            .with("text", reason.as_str()),
    )
}
