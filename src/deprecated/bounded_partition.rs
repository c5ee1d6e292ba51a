//! The report of a bounded stream.

use std::fmt;

use crate::cluster::TopicPartition;
use crate::error::Shortfall;
use crate::job::WorkerPartition;

/// How far a member has read a partition. An offset is `None` while it is unknown.
#[deprecated = "use `PartitionStats` and `StreamError::Incomplete`"]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BoundedPartition {
    pub topic_partition: TopicPartition,
    /// The first offset that the member has consumed, or will consume.
    pub start: Option<i64>,
    /// The first offset that the member does not read.
    pub end: Option<i64>,
    /// The next offset to consume.
    pub position: Option<i64>,
    pub outcome: BoundedOutcome,
}

/// How the reading of a partition has ended.
#[deprecated = "use `IncompleteReason`"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BoundedOutcome {
    Reached,
    /// The log has lost messages. Those that it still has before `log_end` are consumed.
    ///
    /// Either the log was cut off at `log_end`, or retention has deleted unread messages during the run.
    Truncated {
        log_end: i64,
    },
    /// A rebalance has assigned the partition to another member.
    HandedOver,
    Deleted,
    /// The application has not skipped a corrupt or too large message.
    BadMessage {
        offset: i64,
    },
    NoOffset,
    /// The end is not reached yet, or the partition has stopped at messages that retention has deleted.
    Reading,
}

impl BoundedPartition {
    /// Returns whether all messages that the log has before the end are consumed.
    pub fn is_reached(&self) -> bool {
        matches!(
            self.outcome,
            BoundedOutcome::Reached | BoundedOutcome::Truncated { .. }
        )
    }
}

impl BoundedOutcome {
    /// `is_truncated` is whether the job has given up on the partition, because the log has lost its end.
    pub(super) fn of(partition: &WorkerPartition, is_truncated: bool) -> Self {
        let progress = &partition.progress;
        match (&progress.obstacle, progress.position) {
            (_, Some(log_end)) if progress.is_read && partition.has_passed_gap => {
                Self::Truncated { log_end }
            }
            _ if progress.is_read => Self::Reached,
            _ if partition.is_deleted || progress.is_deleted => Self::Deleted,
            _ if !partition.is_owned => Self::HandedOver,
            (Some(Shortfall::Deleted), _) => Self::Deleted,
            (&Some(Shortfall::BadMessage(offset)), _) => Self::BadMessage { offset },
            (Some(Shortfall::NoOffset | Shortfall::UnusableOffset), _) => Self::NoOffset,
            (_, Some(log_end)) if is_truncated => Self::Truncated { log_end },
            _ => Self::Reading,
        }
    }
}

impl fmt::Display for BoundedPartition {
    /// Writes `orders/0 from 5 to 25 of 25: end reached`, with `?` for an unknown offset.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known =
            |offset: Option<i64>| offset.map_or_else(|| String::from("?"), |it| it.to_string());
        let [start, position, end] = [self.start, self.position, self.end].map(known);
        let (partition, outcome) = (&self.topic_partition, self.outcome);
        write!(
            f,
            "{partition} from {start} to {position} of {end}: {outcome}"
        )
    }
}

impl fmt::Display for BoundedOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reached => f.write_str("end reached"),
            Self::Truncated { log_end } => {
                write!(f, "the log has lost messages, and was read up to {log_end}")
            }
            Self::HandedOver => f.write_str("handed over to another member"),
            Self::Deleted => f.write_str("deleted"),
            Self::BadMessage { offset } => write!(f, "bad message at {offset}"),
            Self::NoOffset => f.write_str("no usable offset"),
            Self::Reading => f.write_str("not read to the end"),
        }
    }
}
