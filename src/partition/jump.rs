//! Records the moves of a position that are neither reading nor a seek.
//!
//! The fetcher reports a jump at once, and a commit reports any that is left, because no later run could find it.
//!
//! The first start of a group at the end of a log is no loss, and a `seek` can replace it, so `SkippedBacklog` has
//! that report.

use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::error::Shortfall;
use crate::events::Event;

/// A move of the position that the log has forced. The event and the verdict of a job both follow from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Jump {
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) cause: JumpCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JumpCause {
    /// The log begins after the position.
    Expired,
    /// The log ends before the position, so it was cut or has begun again.
    PastEnd {
        /// Whether the position is the offset of the group. The application can seek to any other.
        is_stored: bool,
    },
    /// A new leader has other messages before the position.
    Truncated,
    Recreated,
}

/// The jumps of a partition that still need a report.
#[derive(Debug, Default)]
pub(crate) struct Jumps {
    unreported: Vec<Jump>,
    /// The first known loss of a job.
    loss: Option<Shortfall>,
}

impl Jump {
    /// Returns the known loss for a job that has found the offsets `span` in the log. Any other jump is a possible one.
    pub(crate) fn loss(self, span: Range<i64>) -> Option<Shortfall> {
        match self.cause {
            JumpCause::Expired => Some(Shortfall::Skipped(self.from..self.to)),
            // Within the span, the log was cut during the job, which fails for that.
            JumpCause::PastEnd { is_stored: true }
                if span.start < self.to && span.end < self.from =>
            {
                Some(Shortfall::Restarted(span.start..self.to))
            }
            JumpCause::PastEnd { .. } | JumpCause::Truncated | JumpCause::Recreated => None,
        }
    }

    pub(crate) fn event(self, topic_partition: TopicPartition) -> Event {
        let Self { from, to, cause } = self;
        match cause {
            JumpCause::Expired | JumpCause::PastEnd { .. } => Event::OffsetReset {
                topic_partition,
                from,
                to,
                is_stored_past_end: cause == JumpCause::PastEnd { is_stored: true },
            },
            JumpCause::Truncated => Event::LogTruncated {
                topic_partition,
                from,
                to,
            },
            JumpCause::Recreated => Event::TopicRecreated {
                partitions: vec![topic_partition],
            },
        }
    }
}

impl Jumps {
    /// `span` is `None` outside a job.
    pub(super) fn record(&mut self, jump: Jump, span: Option<Range<i64>>) {
        self.unreported.push(jump);
        self.loss = self.loss.take().or_else(|| jump.loss(span?));
    }

    pub(crate) fn take_unreported(&mut self) -> Vec<Jump> {
        std::mem::take(&mut self.unreported)
    }

    pub(super) fn loss(&self) -> Option<Shortfall> {
        self.loss.clone()
    }
}
