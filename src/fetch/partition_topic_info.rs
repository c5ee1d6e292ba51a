//! The position of the consumer in one partition.

mod acks;
mod bad_messages;
mod commits;
mod consumed_marks;
mod ending;
pub(super) mod fetch_size;
mod leaders;
mod reports;
mod resets;
mod size_estimate;
mod skipped_entry;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use crate::cluster::TopicPartition;
use crate::config::AutoOffsetReset;
use crate::events::Event;
use crate::fetch::chunk_queue::ChunkQueue;
use crate::fetch::fetch_position::{FetchPosition, StopReason};
use crate::fetch::partition_topic_info::acks::{Acks, Unacknowledged};
use crate::fetch::partition_topic_info::bad_messages::{BadMessages, KnownDamage};
use crate::fetch::partition_topic_info::commits::{CommitHistory, Commits};
use crate::fetch::partition_topic_info::consumed_marks::ConsumedMarks;
use crate::fetch::partition_topic_info::ending::EndTracker;
use crate::fetch::partition_topic_info::fetch_size::FetchSize;
use crate::fetch::partition_topic_info::leaders::{LeaderHistory, Leaders};
use crate::fetch::partition_topic_info::reports::Reports;
use crate::fetch::partition_topic_info::resets::Resets;
use crate::fetch::partition_topic_info::size_estimate::SizeEstimate;
use crate::fetch::queue_entry::{Chunk, QueueEntry};
use crate::stats::PartitionStats;
use crate::sync::{AtomicI64, AtomicU8, AtomicU64, Mutex, MutexGuard};

pub(crate) use acks::MessageId;
pub(crate) use commits::Successor;
pub(crate) use ending::ReadingEnd;

/// The time between two reports, and how long a message may be unacknowledged.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// "Not known" in `high_watermark`. Not used outside this file.
const UNKNOWN: i64 = -1;

/// Bits of `hold`: the reasons to deliver nothing. Only a pause ends.
const PAUSED: u8 = 1;
const DRAINING: u8 = 2;
const REVOKED: u8 = 4;

/// The position of the consumer in one partition that it owns.
///
/// Both positions are the offset of the *next* message: `fetched` the next to fetch, `consumed` the next to hand to the
/// application and to commit.
///
/// A rebalance revokes this object and creates another one for the next generation.
///
/// [`Acks`], [`BadMessages`], [`Commits`], [`EndTracker`], [`Leaders`], [`Reports`] and [`Resets`] borrow it for one
/// task each. They share its lock, because a seek must change all their state at once.
#[derive(Debug)]
pub(crate) struct PartitionTopicInfo {
    topic_partition: TopicPartition,
    queue: Arc<ChunkQueue>,
    /// Replaces `auto.offset.reset` while there is no position.
    rule: Option<AutoOffsetReset>,
    fetching: Mutex<Fetching>,
    /// The position that the stream's thread marked. In a later epoch, `Fetching::base` replaces it.
    consumed: ConsumedMarks,
    /// The same for the messages that the stream has returned.
    returned: ConsumedMarks,
    high_watermark: AtomicI64,
    /// Increases when fetched messages become invalid, for example after a seek. Changes with `fetching` locked.
    epoch: AtomicU64,
    /// [`PAUSED`], [`DRAINING`] and [`REVOKED`]. One number, because it is read for each message.
    hold: AtomicU8,
    estimate: SizeEstimate,
    fetch_size: FetchSize,
}

#[derive(Debug)]
struct Fetching {
    /// `None` until `auto.offset.reset` has chosen an offset.
    fetched: Option<i64>,
    /// The next offset to hand to the application when the current epoch began.
    base: Option<i64>,
    stopped: Option<StopReason>,
    /// The event that reported the stop, and when it was last sent.
    report: Option<(Event, Instant)>,
    damage: KnownDamage,
    /// Where reading ends, with `stop.at.end`.
    end: Option<ReadingEnd>,
    /// The offset that `auto.offset.reset` chose last.
    reset_to: Option<i64>,
    commits: CommitHistory,
    unacknowledged: Unacknowledged,
    leaders: LeaderHistory,
}

impl Fetching {
    /// Moves the fetch position. Only a move backwards lowers the next commit.
    fn continue_at(&mut self, offset: i64) {
        if self.fetched.replace(offset) > Some(offset) {
            self.commits.follow(offset);
        }
        self.leaders.forget_batch();
    }
}

impl PartitionTopicInfo {
    #[cfg(test)]
    pub(crate) fn new(
        topic_partition: TopicPartition,
        queue: Arc<ChunkQueue>,
        start: Option<i64>,
    ) -> Arc<Self> {
        Self::with_end(topic_partition, queue, start, None, None)
    }

    /// `start` is the stored offset. Without one, `rule` replaces `auto.offset.reset`.
    pub(crate) fn with_end(
        topic_partition: TopicPartition,
        queue: Arc<ChunkQueue>,
        start: Option<i64>,
        rule: Option<AutoOffsetReset>,
        end: Option<ReadingEnd>,
    ) -> Arc<Self> {
        Arc::new(Self {
            topic_partition,
            queue,
            rule,
            fetching: Mutex::new(Fetching {
                fetched: start,
                base: start,
                stopped: None,
                report: None,
                damage: KnownDamage::default(),
                end,
                reset_to: None,
                commits: CommitHistory::new(start),
                unacknowledged: Unacknowledged::default(),
                leaders: LeaderHistory::default(),
            }),
            consumed: ConsumedMarks::new(),
            returned: ConsumedMarks::new(),
            high_watermark: AtomicI64::new(UNKNOWN),
            epoch: AtomicU64::new(0),
            hold: AtomicU8::new(0),
            estimate: SizeEstimate::new(),
            fetch_size: FetchSize::default(),
        })
    }

    pub(crate) fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    pub(crate) fn queue(&self) -> &Arc<ChunkQueue> {
        &self.queue
    }

    pub(crate) fn estimate(&self) -> &SizeEstimate {
        &self.estimate
    }

    pub(crate) fn fetch_size(&self) -> &FetchSize {
        &self.fetch_size
    }

    pub(crate) fn acks(&self) -> Acks<'_> {
        Acks { info: self }
    }

    pub(crate) fn bad_messages(self: &Arc<Self>) -> BadMessages<'_> {
        BadMessages { info: self }
    }

    pub(crate) fn commits(&self) -> Commits<'_> {
        Commits { info: self }
    }

    pub(crate) fn ending(self: &Arc<Self>) -> EndTracker<'_> {
        EndTracker { info: self }
    }

    pub(crate) fn leaders(&self) -> Leaders<'_> {
        Leaders { info: self }
    }

    pub(crate) fn reports(&self) -> Reports<'_> {
        Reports { info: self }
    }

    pub(crate) fn resets(self: &Arc<Self>) -> Resets<'_> {
        Resets { info: self }
    }

    /// The next offset to commit. `None` while it is not known.
    pub(crate) fn consumed(&self) -> Option<i64> {
        self.consumed_of(&self.fetching.lock())
    }

    fn consumed_of(&self, fetching: &Fetching) -> Option<i64> {
        fetching.unacknowledged.consumed(self.marked(fetching))
    }

    /// The next offset that the stream marks as consumed. Ignores missing acknowledgements.
    fn marked(&self, fetching: &Fetching) -> Option<i64> {
        let epoch = self.epoch.load(Ordering::Relaxed);
        self.consumed.in_epoch(epoch).or(fetching.base)
    }

    pub(crate) fn fetched(&self) -> Option<i64> {
        self.fetching.lock().fetched
    }

    /// Stops delivery and fetching for good. The application may still commit, seek and pause.
    pub(crate) fn drain(&self) {
        self.hold.fetch_or(DRAINING, Ordering::AcqRel);
    }

    /// Whether delivery has stopped, because the partition will be revoked or was revoked.
    pub(crate) fn is_draining(&self) -> bool {
        self.hold.load(Ordering::Acquire) & DRAINING != 0
    }

    /// Ends the ownership in this generation. Nothing more is fetched or delivered.
    pub(crate) fn revoke(&self) {
        self.hold.fetch_or(DRAINING | REVOKED, Ordering::AcqRel);
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.hold.load(Ordering::Acquire) & REVOKED != 0
    }

    /// Stops fetching and delivery until [`resume`](Self::resume).
    ///
    /// The stream drops queued messages, which are fetched again later. Otherwise they would take the room of the
    /// stream's other partitions.
    pub(crate) fn pause(&self) {
        self.hold.fetch_or(PAUSED, Ordering::AcqRel);
    }

    pub(crate) fn resume(&self) {
        self.hold.fetch_and(!PAUSED, Ordering::AcqRel);
        self.queue.wake_fetchers();
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.hold.load(Ordering::Acquire) & PAUSED != 0
    }

    /// Whether a chunk or message taken at `epoch` may be delivered now. Called for each message.
    #[inline]
    pub(crate) fn is_current(&self, epoch: u64) -> bool {
        self.hold.load(Ordering::Acquire) == 0 && self.epoch.load(Ordering::Acquire) == epoch
    }

    /// Whether a revocation or a seek has invalidated messages taken at `epoch`. Permanent, unlike a pause.
    pub(crate) fn is_outdated(&self, epoch: u64) -> bool {
        self.is_draining() || self.epoch.load(Ordering::Acquire) != epoch
    }

    /// Records that the application has consumed all messages before `next`. Called by the stream's thread.
    #[inline]
    pub(crate) fn mark_consumed(&self, next: i64, epoch: u64) {
        if self.epoch.load(Ordering::Acquire) == epoch {
            self.consumed.mark(next, epoch);
        }
    }

    /// Records that the stream has returned all messages before `next`. Called by the stream's thread.
    #[inline]
    pub(crate) fn mark_returned(&self, next: i64, epoch: u64) {
        self.returned.mark(next, epoch);
    }

    pub(crate) fn fetch_position(&self) -> FetchPosition {
        if self.is_draining() {
            return FetchPosition::Revoked;
        }
        let mut fetching = self.fetching.lock();
        let epoch = self.epoch.load(Ordering::Relaxed);
        match fetching.fetched {
            _ if fetching.stopped.is_some() => FetchPosition::Waiting,
            // Also during a pause, because the end is the one at the time of the assignment.
            _ if fetching.lacks_end() => FetchPosition::EndWanted,
            _ if fetching.is_at_end() => FetchPosition::AtEnd,
            _ if self.is_paused() => FetchPosition::Waiting,
            Some(offset) => fetching.leaders.position(offset, epoch),
            None => FetchPosition::Unresolved { epoch },
        }
    }

    /// Returns the [`fetch_position`](Self::fetch_position). If it is to wait, `wake` is notified of a change.
    pub(crate) fn position_or_wake(&self, wake: &Sender<()>) -> FetchPosition {
        let position = self.fetch_position();
        if !matches!(position, FetchPosition::Waiting | FetchPosition::AtEnd) {
            return position;
        }
        self.queue.notify_when_woken(wake);
        // A change before the registration did not wake this fetcher.
        self.fetch_position()
    }

    /// Puts `chunk` into the queue and moves the fetch position to `next`.
    ///
    /// Returns `false` and does neither if a revocation, a seek or another fetcher came first, or if the leader has
    /// changed.
    pub(crate) fn enqueue(self: &Arc<Self>, mut chunk: Chunk, next: i64) -> bool {
        let mut fetching = self.fetching.lock();
        if fetching.fetched != Some(chunk.fetch_offset) || !self.is_current(chunk.epoch) {
            drop(fetching);
            drop(chunk);
            return false;
        }
        self.set_high_watermark(chunk.high_watermark);
        let limit = fetching.limit();
        if chunk.fetch_offset >= limit {
            fetching.finish();
            return false;
        }
        let epoch = chunk.epoch;
        if !fetching.leaders.accept(&chunk.message_set) {
            return false;
        }
        chunk.begins_entry = fetching.damage.entry_start.replace(next) == Some(chunk.fetch_offset);
        self.queue.push(QueueEntry::Messages(chunk));
        fetching.fetched = Some(next.min(limit));
        if next >= limit {
            // The last messages before the end may be missing, so no message would move the position there.
            self.push_reposition(limit, epoch);
        }
        true
    }

    /// The high watermark from the last response that had one.
    pub(crate) fn high_watermark(&self) -> Option<i64> {
        known(self.high_watermark.load(Ordering::Relaxed))
    }

    /// Stores the high watermark of a response, if it has one.
    pub(crate) fn set_high_watermark(&self, offset: Option<i64>) {
        if let Some(offset) = offset {
            self.high_watermark.store(offset, Ordering::Relaxed);
        }
    }

    fn push_reposition(self: &Arc<Self>, offset: i64, epoch: u64) {
        self.queue.push(QueueEntry::Reposition {
            info: Arc::clone(self),
            epoch,
            offset,
        });
    }

    /// Moves both positions to `offset`, and invalidates the queued messages. Can be called from any thread.
    ///
    /// Returns `false`, without effect, if the partition was revoked.
    pub(crate) fn seek(&self, offset: i64) -> bool {
        let mut fetching = self.fetching.lock();
        fetching.damage.skipped = None;
        self.move_to(fetching, offset, true)
    }

    /// Moves both positions to `offset`. A seek also forgets the unacknowledged messages.
    fn move_to(&self, mut fetching: MutexGuard<'_, Fetching>, offset: i64, is_seek: bool) -> bool {
        if self.is_revoked() {
            return false;
        }
        self.begin_epoch(&mut fetching);
        if is_seek {
            self.acks().forget(&mut fetching);
            fetching.commits.follow(offset);
        }
        fetching.continue_at(offset);
        fetching.base = Some(offset);
        drop(fetching);
        self.queue.wake_fetchers();
        true
    }

    /// Drops everything from `position` on, the next offset to deliver, and fetches it again.
    ///
    /// The stream uses this for messages that a pause holds back. No effect when outdated.
    pub(crate) fn rewind(&self, position: Option<i64>, epoch: u64) {
        let mut fetching = self.fetching.lock();
        if self.is_outdated(epoch) {
            return;
        }
        self.begin_epoch(&mut fetching);
        fetching.fetched = position;
        drop(fetching);
        // The partition may have been resumed since.
        self.queue.wake_fetchers();
    }

    /// Invalidates the fetched messages. The consumed position stays.
    fn begin_epoch(&self, fetching: &mut Fetching) {
        fetching.base = self.marked(fetching);
        // The stream drops the report of a bad message together with the messages before it.
        fetching.stopped = None;
        fetching.report = None;
        if let Some(end) = &mut fetching.end {
            end.reopen();
        }
        if let Some(skipped) = &mut fetching.damage.skipped {
            skipped.restart();
        }
        self.epoch.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn stats(&self) -> PartitionStats {
        let fetching = self.fetching.lock();
        let epoch = self.epoch.load(Ordering::Relaxed);
        PartitionStats {
            topic_partition: self.topic_partition.clone(),
            fetched: fetching.fetched,
            position: self.returned.in_epoch(epoch).or(fetching.base),
            consumed: self.consumed_of(&fetching),
            committed: fetching.commits.stored(),
            high_watermark: self.high_watermark(),
            unacknowledged: fetching.unacknowledged.len(),
            oldest_unacknowledged: fetching.unacknowledged.oldest_age(Instant::now()),
            stopped_at: match fetching.stopped {
                Some(StopReason::NoOffset) => fetching.fetched,
                _ => fetching.reported_bad_message().map(|at| at.offset),
            },
            paused: self.is_paused(),
        }
    }
}

fn known(offset: i64) -> Option<i64> {
    (offset != UNKNOWN).then_some(offset)
}

#[cfg(test)]
mod tests;
