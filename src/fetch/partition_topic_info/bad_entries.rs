//! Handles damaged and too large messages of a partition.

use std::sync::Arc;

use crate::fetch::fetch_position::{Standstill, StoppedAt, Verdict};
use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo};
use crate::fetch::queue_entry::{BadEntry, Halt, QueueEntry};
use crate::fetch::skipped_entry::{Passage, SkippedEntry};
use crate::protocol::OuterEntries;

impl Fetching {
    /// Returns the bad message that the application can skip. `None` until the stream has reported it.
    pub(super) fn reported_bad_message(&self) -> Option<StoppedAt> {
        match self.stopped {
            Some(Standstill::BadMessage(at)) if self.report.is_some() => Some(at),
            _ => None,
        }
    }
}

impl PartitionTopicInfo {
    /// Notes that an entry begins at `offset`.
    pub(crate) fn note_entry_start(&self, offset: i64, epoch: u64) {
        let mut fetching = self.fetching.lock();
        if !self.is_outdated(epoch) {
            fetching.entry_start = Some(offset);
        }
    }

    /// Handles corruption at `offset`. The first time, everything from `position` on is fetched again.
    ///
    /// A stream passes the next offset to deliver, which drops the queued messages. A fetcher passes the requested
    /// offset, which keeps them. A pause makes no difference.
    pub(crate) fn suspect(&self, offset: i64, position: i64, epoch: u64) -> Verdict {
        let mut fetching = self.fetching.lock();
        if self.is_outdated(epoch) {
            return Verdict::FetchAgain;
        }
        if fetching.suspect == Some(offset) {
            return Verdict::Confirmed;
        }
        fetching.suspect = Some(offset);
        if fetching.fetched != Some(position) {
            fetching.fetched = Some(position);
            self.begin_epoch(&mut fetching);
        }
        drop(fetching);
        self.queue.wake_fetchers();
        Verdict::FetchAgain
    }

    /// Stops fetching before a bad message until [`skip`](Self::skip) or [`seek`](Self::seek).
    ///
    /// Drops everything from `position` on, the next offset to deliver. Returns `false` when outdated.
    pub(crate) fn stop_at(&self, at: StoppedAt, position: i64, epoch: u64) -> bool {
        let mut fetching = self.fetching.lock();
        if self.is_outdated(epoch) {
            return false;
        }
        self.begin_epoch(&mut fetching);
        fetching.stopped = Some(Standstill::BadMessage(at));
        fetching.fetched = Some(position);
        true
    }

    /// Continues after the bad message. `None` if the stream has not reported one.
    pub(crate) fn skip(&self) -> Option<StoppedAt> {
        let mut fetching = self.fetching.lock();
        let stopped = fetching.reported_bad_message()?;
        fetching.skipped = stopped.damaged.map(SkippedEntry::new);
        fetching.entry_start = None;
        self.move_to(fetching, stopped.resume, false)
            .then_some(stopped)
    }

    /// Skips the damaged entry with which the response to a fetch at `offset` may begin.
    ///
    /// Returns the fetch offset for the usable part of the response, and the byte at which that part begins. Returns
    /// `None` if no part is usable; the next fetch continues the search. The log ends at `log_end`.
    pub(crate) fn pass_damage(
        self: &Arc<Self>,
        offset: i64,
        epoch: u64,
        set: &[u8],
        log_end: Option<i64>,
    ) -> Option<(i64, usize)> {
        let mut fetching = self.fetching.lock();
        let is_wanted = fetching.fetched == Some(offset) && self.is_current(epoch);
        let end = log_end.map(|end| end.min(fetching.limit()));
        let Some(skipped) = fetching.skipped.as_mut().filter(|_| is_wanted) else {
            return Some((offset, 0));
        };
        let (next, begin) = match skipped.pass(offset, set, end) {
            Passage::Open { position, begin } => {
                if begin == 0 {
                    fetching.skipped = None;
                }
                (position, Some(begin))
            }
            Passage::End { position, end } => {
                if position != end {
                    self.push_reposition(end, epoch);
                }
                (end, (end == offset).then_some(0))
            }
            Passage::Search(next) => (next, None),
        };
        fetching.fetched = Some(next);
        begin.map(|begin| (next, begin))
    }

    /// Notes that a response ended at `offset` before an entry whose offset is too small.
    pub(crate) fn note_misplaced(&self, offset: i64, reason: String) {
        self.fetching.lock().misplaced = Some((offset, reason));
    }

    /// Returns why the entry at `offset` is damaged, if `set` begins after it.
    ///
    /// `set` is the response to a fetch at `offset`. A broker searches by offset, so it does not return such an entry
    /// again.
    pub(crate) fn take_misplaced(&self, offset: i64, set: &[u8]) -> Option<String> {
        let misplaced = self.fetching.lock().misplaced.take();
        let (_, reason) = misplaced.filter(|(at, _)| *at == offset)?;
        let first = OuterEntries::new(set).next()?;
        let is_later = first.first_offset().is_some_and(|first| first > offset);
        (is_later && first.check().is_ok()).then_some(reason)
    }

    /// Stops fetching, and puts the bad message into the stream's queue. Returns `false` when outdated.
    ///
    /// The stream reports it once, after the messages before it.
    pub(crate) fn enqueue_bad(
        self: &Arc<Self>,
        at: StoppedAt,
        epoch: u64,
        entry: BadEntry,
    ) -> bool {
        let offset = at.offset;
        let mut fetching = self.fetching.lock();
        if fetching.fetched != Some(offset) || !self.is_current(epoch) {
            return false;
        }
        if offset >= fetching.limit() {
            fetching.finish();
            return false;
        }
        fetching.stopped = Some(Standstill::BadMessage(at));
        self.queue.push(QueueEntry::Halt(Halt::Bad {
            info: Arc::clone(self),
            epoch,
            offset,
            entry,
        }));
        true
    }
}
