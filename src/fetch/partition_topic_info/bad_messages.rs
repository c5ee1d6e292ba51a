//! Handles damaged and too large messages of a partition.

use std::sync::Arc;

use crate::error::StreamError;
use crate::fetch::fetch_position::{StopReason, StoppedAt, Verdict};
use crate::fetch::partition_topic_info::skipped_entry::{Passage, SkippedEntry};
use crate::fetch::partition_topic_info::{Fetching, PartitionTopicInfo};
use crate::fetch::queue_entry::{Halt, QueueEntry};
use crate::protocol::OuterEntries;

/// The damage found in a partition's log, and the entry boundary that reveals more.
#[derive(Debug, Default)]
pub(super) struct KnownDamage {
    /// Offset at which corruption was found once. The second time confirms it.
    pub(super) suspect: Option<i64>,
    /// An offset at which an entry is known to begin.
    pub(super) entry_start: Option<i64>,
    /// The last damaged entry that was skipped, while responses may begin with it.
    pub(super) skipped: Option<SkippedEntry>,
    /// The offset before an entry whose own offset is too small, and the reason to report.
    misplaced: Option<(i64, String)>,
}

impl Fetching {
    /// Returns the bad message that the application can skip. `None` until the stream has reported it.
    pub(super) fn reported_bad_message(&self) -> Option<StoppedAt> {
        match self.stopped {
            Some(StopReason::BadMessage(at)) if self.report.is_some() => Some(at),
            _ => None,
        }
    }
}

/// Confirms, stops at and skips the bad messages of a partition.
pub(crate) struct BadMessages<'a> {
    pub(super) info: &'a Arc<PartitionTopicInfo>,
}

impl BadMessages<'_> {
    /// Whether the next response may begin with a known damaged entry, or after one.
    pub(crate) fn has_known_damage(&self) -> bool {
        let damage = &self.info.fetching.lock().damage;
        damage.skipped.is_some() || damage.misplaced.is_some()
    }

    /// Records that an entry begins at `offset`.
    pub(crate) fn set_entry_start(&self, offset: i64, epoch: u64) {
        let mut fetching = self.info.fetching.lock();
        if !self.info.is_outdated(epoch) {
            fetching.damage.entry_start = Some(offset);
        }
    }

    /// Handles corruption at `offset`. The first time, everything from `position` on is fetched again.
    ///
    /// A stream passes the next offset to deliver, which drops the queued messages. A fetcher passes the requested
    /// offset, which keeps them. A pause makes no difference.
    pub(crate) fn suspect(&self, offset: i64, position: i64, epoch: u64) -> Verdict {
        let mut fetching = self.info.fetching.lock();
        if self.info.is_outdated(epoch) {
            return Verdict::FetchAgain;
        }
        if fetching.damage.suspect == Some(offset) {
            return Verdict::Confirmed;
        }
        fetching.damage.suspect = Some(offset);
        if fetching.fetched != Some(position) {
            fetching.fetched = Some(position);
            self.info.begin_epoch(&mut fetching);
        }
        drop(fetching);
        self.info.queue.wake_fetchers();
        Verdict::FetchAgain
    }

    /// Stops fetching before a bad message until [`skip`](Self::skip) or [`seek`](PartitionTopicInfo::seek).
    ///
    /// Drops everything from `position` on, the next offset to deliver. Returns `false` when outdated.
    pub(crate) fn stop_at(&self, at: StoppedAt, position: i64, epoch: u64) -> bool {
        let mut fetching = self.info.fetching.lock();
        if self.info.is_outdated(epoch) {
            return false;
        }
        self.info.begin_epoch(&mut fetching);
        fetching.stopped = Some(StopReason::BadMessage(at));
        fetching.fetched = Some(position);
        true
    }

    /// Continues after the bad message. `None` if the stream has not reported one.
    pub(crate) fn skip(&self) -> Option<StoppedAt> {
        let mut fetching = self.info.fetching.lock();
        let stopped = fetching.reported_bad_message()?;
        fetching.damage.skipped = stopped.damaged.map(SkippedEntry::new);
        fetching.damage.entry_start = None;
        self.info
            .move_to(fetching, stopped.resume, false)
            .then_some(stopped)
    }

    /// Skips the damaged entry with which the response to a fetch at `offset` may begin.
    ///
    /// Returns the fetch offset for the usable part of the response, and the byte at which that part begins. Returns
    /// `None` if no part is usable; the next fetch continues the search. The log ends at `log_end`.
    pub(crate) fn pass_damage(
        &self,
        offset: i64,
        epoch: u64,
        set: &[u8],
        log_end: Option<i64>,
    ) -> Option<(i64, usize)> {
        let mut fetching = self.info.fetching.lock();
        let is_wanted = fetching.fetched == Some(offset) && self.info.is_current(epoch);
        let end = log_end.map(|end| end.min(fetching.limit()));
        let Some(skipped) = fetching.damage.skipped.as_mut().filter(|_| is_wanted) else {
            return Some((offset, 0));
        };
        let (next, begin) = match skipped.pass(offset, set, end) {
            Passage::Open { position, begin } => {
                if begin == 0 {
                    fetching.damage.skipped = None;
                }
                (position, Some(begin))
            }
            Passage::End { position, end } => {
                if position != end {
                    self.info.push_reposition(end, epoch);
                }
                (end, (end == offset).then_some(0))
            }
            Passage::Search(next) => (next, None),
        };
        fetching.fetched = Some(next);
        begin.map(|begin| (next, begin))
    }

    /// Records that a response ended at `offset` before an entry whose offset is too small.
    pub(crate) fn set_misplaced(&self, offset: i64, reason: String) {
        self.info.fetching.lock().damage.misplaced = Some((offset, reason));
    }

    /// Returns why the entry at `offset` is damaged, if `set` begins after it.
    ///
    /// `set` is the response to a fetch at `offset`. A broker searches by offset, so it does not return such an entry
    /// again.
    pub(crate) fn take_misplaced(&self, offset: i64, set: &[u8]) -> Option<String> {
        let misplaced = self.info.fetching.lock().damage.misplaced.take();
        let (_, reason) = misplaced.filter(|(at, _)| *at == offset)?;
        let first = OuterEntries::new(set).next()?;
        let is_later = first.first_offset().is_some_and(|first| first > offset);
        (is_later && first.check().is_ok()).then_some(reason)
    }

    /// Stops fetching, and puts the bad message into the stream's queue. Returns `false` when outdated.
    ///
    /// The stream reports it once, after the messages before it.
    pub(crate) fn enqueue(&self, at: StoppedAt, epoch: u64, error: StreamError) -> bool {
        let offset = at.offset;
        let mut fetching = self.info.fetching.lock();
        if fetching.fetched != Some(offset) || !self.info.is_current(epoch) {
            return false;
        }
        if offset >= fetching.limit() {
            fetching.finish();
            return false;
        }
        fetching.stopped = Some(StopReason::BadMessage(at));
        self.info.queue.push(QueueEntry::Halt(Halt {
            info: Arc::clone(self.info),
            epoch,
            offset: Some(offset),
            error: Box::new(error),
        }));
        true
    }
}
