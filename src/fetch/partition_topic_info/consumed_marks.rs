//! The position of the application in one partition, as marked by the stream.

use std::sync::atomic::Ordering;

use crate::sync::{AtomicI64, AtomicU64};

/// The epoch before the first mark.
const NEVER: u64 = u64::MAX;

/// The last mark of a stream: the next offset to return, and the position epoch in which it is valid.
///
/// Only the stream's thread sets marks, once per message and without a lock. The epoch prevents a mark from replacing
/// the new position after a seek by another thread.
#[derive(Debug)]
pub(super) struct ConsumedMarks {
    epoch: AtomicU64,
    next: AtomicI64,
}

impl ConsumedMarks {
    pub(super) fn new() -> Self {
        Self {
            epoch: AtomicU64::new(NEVER),
            next: AtomicI64::new(0),
        }
    }

    /// Sets the mark. Called by the stream's thread.
    #[inline]
    pub(super) fn mark(&self, next: i64, epoch: u64) {
        // In this order: a thread that reads the epoch must not read an older offset.
        self.next.store(next, Ordering::Release);
        self.epoch.store(epoch, Ordering::Release);
    }

    /// Returns the last mark if it was set in `epoch`. Called with the epoch locked.
    pub(super) fn in_epoch(&self, epoch: u64) -> Option<i64> {
        let is_of_epoch = self.epoch.load(Ordering::Acquire) == epoch;
        is_of_epoch.then(|| self.next.load(Ordering::Acquire))
    }

    /// Replaces a mark of `epoch`. Called with the epoch locked, while the stream has no messages of the partition.
    pub(super) fn correct(&self, next: i64, epoch: u64) {
        if self.epoch.load(Ordering::Acquire) == epoch {
            self.next.store(next, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_holds_in_its_own_epoch_only() {
        let marks = ConsumedMarks::new();
        assert_eq!(marks.in_epoch(0), None);
        marks.mark(7, 0);
        assert_eq!(marks.in_epoch(0), Some(7));
        assert_eq!(marks.in_epoch(1), None, "a seek came in between");
        marks.correct(50, 1);
        assert_eq!(marks.in_epoch(0), Some(7));
        marks.correct(50, 0);
        assert_eq!(marks.in_epoch(0), Some(50));
    }
}
