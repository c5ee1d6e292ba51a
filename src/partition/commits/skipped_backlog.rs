//! Counts the messages that a start at the end of a log skips, and keeps that count until it is reported.
//!
//! If the log has the offsets 10..20, the *backlog* is 10 messages. If the group was at 17 before its offset expired,
//! it is only 3. `SkipPolicy` decides whether a report is needed, and `report_skipped` sends it.

use std::ops::Range;
use std::time::Instant;

/// The messages before the first start of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SkippedBacklog {
    /// `None` if the application expects to skip old messages, as a service with a new group does.
    report: Option<SkipReport>,
    /// The offset that the group had before it expired or was deleted.
    last_known_commit: Option<i64>,
    unreported: Option<BacklogCount>,
}

#[derive(Clone, Copy, Debug)]
struct BacklogCount {
    offsets: u64,
    counted_at: Instant,
}

/// When and how a skipped backlog is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SkipReport {
    /// After a short delay, or before the first commit.
    Soon,
    /// As `Soon`, but as a possible loss, because the group is not known to be new.
    AsLoss,
    /// At the end of a job, because its application usually seeks first.
    AtEnd {
        /// Whether the skip is a possible loss, because the group looks old.
        as_loss: bool,
    },
}

impl SkippedBacklog {
    /// Sets how a new assignment reports the backlog.
    pub(crate) fn set_report(
        &mut self,
        report: Option<SkipReport>,
        last_known_commit: Option<i64>,
    ) {
        self.report = report;
        self.last_known_commit = last_known_commit;
    }

    pub(crate) fn report(&self) -> Option<SkipReport> {
        self.report
    }

    /// Counts the offsets of `log` that the group has not read.
    pub(in crate::partition) fn count(&mut self, log: Range<i64>, now: Instant) {
        let unread = match self.last_known_commit {
            Some(offset) if (log.start..=log.end).contains(&offset) => offset..log.end,
            _ => log,
        };
        self.unreported = (!unread.is_empty()).then(|| BacklogCount {
            offsets: unread.end.abs_diff(unread.start),
            counted_at: now,
        });
    }

    pub(crate) fn is_unreported(&self) -> bool {
        self.unreported.is_some()
    }

    /// Returns the time of the count, if its report must not wait for the end of the job or the assignment.
    pub(crate) fn urgent_since(&self) -> Option<Instant> {
        match self.report? {
            SkipReport::Soon | SkipReport::AsLoss => Some(self.unreported?.counted_at),
            SkipReport::AtEnd { .. } => None,
        }
    }

    pub(crate) fn is_possible_loss(&self) -> bool {
        matches!(
            self.report,
            Some(SkipReport::AsLoss | SkipReport::AtEnd { as_loss: true })
        )
    }

    /// Returns the number of skipped offsets, once.
    pub(crate) fn take_unreported(&mut self) -> Option<u64> {
        self.unreported.take().map(|count| count.offsets)
    }

    pub(super) fn cancel_report(&mut self) {
        self.unreported = None;
    }
}
