//! Remembers where a partition without a stored offset has started.
//!
//! With `auto.offset.reset=largest`, such a partition starts at the end of its log, say at 20. Suppose a rebalance
//! comes before the first commit, when the log has grown to 25. Another lookup of the end would skip 20 to 24. So the
//! member carries its *first start*, 20, into the next assignment, and returns there.
//!
//! A seek before the first message replaces the start. After that message, the start can only move back.

use std::ops::Range;
use std::time::Instant;

/// The start of a partition for which the group has no offset.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstStart {
    /// `None` until a lookup or a seek has set the start.
    offset: Option<i64>,
    source: StartSource,
    /// Whether `on_assign` of the application's rebalance listener is running, so that a seek counts as its own.
    pub(crate) is_assigning: bool,
    /// The messages before the start, which may need a warning.
    pub(crate) backlog: SkippedBacklog,
}

/// The origin of a first start. A later variant can replace an earlier one, but never the reverse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum StartSource {
    /// `auto.offset.reset`.
    #[default]
    Reset,
    /// A seek outside `on_assign`. Only this member knows of it.
    Seek,
    /// A seek in `on_assign`, for example to an offset from the application's database. The next owner repeats it.
    Listener,
}

impl FirstStart {
    /// Records the offset that `auto.offset.reset` has `found`, and returns where to start.
    pub(in crate::partition) fn on_lookup(&mut self, found: i64, is_log_end: bool) -> i64 {
        let start = match self.offset {
            // Return to 20 if the log has grown to 25, but take its end if it has shrunk to 15.
            Some(first) if is_log_end => first.min(found),
            _ => found,
        };
        self.offset = Some(start);
        start
    }

    /// Records a seek to `target`. The stream has delivered the messages before `returned`.
    ///
    /// The caller then calls [`on_move`](Self::on_move), as for any other move.
    pub(in crate::partition) fn on_seek(&mut self, returned: Option<i64>, target: i64) {
        let is_before_first_message = match returned {
            Some(returned) => self.offset.is_some_and(|start| returned <= start),
            None => true,
        };
        if is_before_first_message {
            self.offset = Some(target);
            if self.is_assigning {
                self.source = StartSource::Listener;
            } else if self.source == StartSource::Reset {
                self.source = StartSource::Seek;
            }
        }
        // An application that sets its own start, or goes back into the backlog, needs no warning of the skip.
        let enters_backlog = self.offset.is_some_and(|start| target < start);
        if self.source != StartSource::Reset || enters_backlog {
            self.backlog.cancel_report();
        }
    }

    /// Lowers a known start to the `target` of a seek or a truncation.
    pub(in crate::partition) fn on_move(&mut self, target: i64) {
        self.offset = self.offset.map(|start| start.min(target));
    }

    pub(in crate::partition) fn offset(&self) -> Option<i64> {
        self.offset
    }

    /// Returns the start, unless the next owner would find it without a commit.
    pub(crate) fn offset_needing_commit(&self) -> Option<i64> {
        match self.source {
            StartSource::Reset | StartSource::Seek => self.offset,
            StartSource::Listener => None,
        }
    }

    /// Returns the start if a seek outside `on_assign` has set it.
    pub(crate) fn seek_target(&self) -> Option<i64> {
        match self.source {
            StartSource::Seek => self.offset,
            StartSource::Reset | StartSource::Listener => None,
        }
    }

    /// Whether the lookup of the start must count the backlog for an event. A return to a known start skips nothing new.
    pub(crate) fn needs_count(&self) -> bool {
        self.backlog.report().is_some() && self.offset.is_none()
    }

    /// Counts the backlog, if needed, of a partition that will start at the end of the offsets `log`.
    pub(crate) fn count(&mut self, log: Range<i64>, now: Instant) {
        if self.needs_count() {
            self.backlog.count(log, now);
        }
    }
}

/// The messages before the first start of a partition.
///
/// If the log has the offsets 10..20, the *backlog* is 10 messages. If the group was at 17 before its offset expired,
/// it is only 3. `SkipPolicy` decides whether a report is needed, and `report_skipped` sends it.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::SkipReport;

    #[test]
    fn counts_the_messages_after_a_vanished_offset() {
        for (label, last_known_commit, expected) in [
            ("no earlier offset", None, Some(10)),
            ("backlog", Some(17), Some(3)),
            ("quiet log", Some(20), None),
            ("offset has expired", Some(4), Some(10)),
            ("log was replaced", Some(30), Some(10)),
        ] {
            let mut first = FirstStart::default();
            first
                .backlog
                .set_report(Some(SkipReport::AsLoss), last_known_commit);
            first.count(10..20, Instant::now());
            assert_eq!(first.backlog.take_unreported(), expected, "{label}");
        }
    }
}
