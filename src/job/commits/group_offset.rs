//! Tracks the group's stored offset of a partition, and whether a batch job can rely on it.
//!
//! A job succeeds once the stored offsets reach the ends of their logs. But a stored offset can also go back. Suppose
//! the log ends at 10, we have committed 10, and the application then seeks back to 3. In two cases, the 10 that we
//! know must not make the job succeed:
//!
//! - Our commit of 3 fails. The server may have stored it anyway.
//! - A rebalance takes the partition before we commit. If we get it back, we continue at 3.
//!
//! Each `progress` argument is our latest snapshot of the partition, from the time when we last owned it.

use crate::job::ends::log_ends::LogEnds;
use crate::partition::Progress;

/// What we know of the group's offset in one partition.
#[derive(Debug, Default)]
pub(crate) struct GroupOffset {
    /// The result of the last poll or commit.
    stored: Option<i64>,
    /// Whether a commit of a lower offset has failed since then.
    may_be_lower: bool,
    seek_back: SeekBack,
    /// The first offset that this job has seen, or 0 if the group had none. `None` before any poll or assignment.
    first_seen: Option<i64>,
}

/// Follows an uncommitted seek to before the stored offset through a rebalance.
///
/// ```text
///  None --on_release--> Released --on_prepare--> Resuming --on_assign--> None
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SeekBack {
    #[default]
    None,
    /// We have released the partition after such a seek.
    Released,
    /// We are getting the partition back, but have no snapshot of the new assignment yet.
    Resuming,
}

impl GroupOffset {
    /// Returns the offset up to which the group's work counts as done. `None` if that is unknown.
    pub(crate) fn reliable(&self, progress: &Progress) -> Option<i64> {
        if self.may_be_lower || self.seek_back == SeekBack::Resuming {
            return None;
        }
        if self.is_seek_back_pending(progress) {
            return progress.position.or(self.stored);
        }
        self.stored
    }

    /// Whether we have released the partition after a seek back, and no commit has replaced that seek since then.
    fn is_seek_back_pending(&self, progress: &Progress) -> bool {
        self.is_released_after_seek_back() && self.stored == progress.stored
    }

    pub(crate) fn is_released_after_seek_back(&self) -> bool {
        self.seek_back == SeekBack::Released
    }

    /// Returns the last known offset, even if it is not reliable.
    pub(crate) fn stored(&self) -> Option<i64> {
        self.stored
    }

    /// Returns the first offset of the log that the group has not committed.
    pub(crate) fn next_to_read(&self, ends: LogEnds) -> i64 {
        self.stored.unwrap_or(0).max(ends.start)
    }

    /// Whether the group has committed no further message since we first saw its offset. `false` if we never have.
    pub(crate) fn is_unmoved(&self, ends: LogEnds) -> bool {
        self.first_seen
            .is_some_and(|first| self.next_to_read(ends) <= first.max(ends.start))
    }

    /// Whether we have seen the group commit further messages.
    pub(crate) fn has_moved(&self, ends: LogEnds) -> bool {
        self.first_seen.is_some() && !self.is_unmoved(ends)
    }

    /// Records the offset that the server has returned.
    pub(crate) fn on_poll(&mut self, stored: Option<i64>) {
        self.first_seen.get_or_insert(stored.unwrap_or(0));
        self.stored = stored;
        self.may_be_lower = false;
    }

    /// Records the result of our own commits.
    pub(crate) fn on_progress(&mut self, progress: &Progress) {
        // After a deletion, a commit stores an offset for the next topic of that name, which is not part of the job.
        if !progress.is_deleted {
            self.first_seen.get_or_insert(progress.stored.unwrap_or(0));
            self.stored = progress.stored;
            self.may_be_lower = progress.stored_may_be_lower;
        }
        // Our last fetches may have read such a new topic, so their commit counts only after a check of the topic. If
        // we release the partition before that, a poll reads the offset again, and checks the topic too.
        if progress.awaits_topic_check {
            self.stored = None;
        }
    }

    /// Records that we give up the partition. Follows `on_assign`, even if the assignment has failed to start.
    pub(crate) fn on_release(&mut self, progress: &Progress) {
        let needs_commit = !progress.is_committed && !progress.is_deleted;
        self.seek_back = if needs_commit && progress.goes_back {
            SeekBack::Released
        } else {
            SeekBack::None
        };
    }

    /// Records that our next assignment includes the partition.
    pub(crate) fn on_prepare(&mut self, progress: &Progress) {
        self.seek_back = if self.is_seek_back_pending(progress) {
            SeekBack::Resuming
        } else {
            SeekBack::None
        };
    }

    /// Records that a new assignment has taken effect, with or without the partition.
    pub(crate) fn on_assign(&mut self) {
        if self.seek_back == SeekBack::Resuming {
            self.seek_back = SeekBack::None;
        }
    }
}
