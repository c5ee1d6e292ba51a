//! The bounded queue between the fetchers and one stream.

mod charge;
mod turns;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use crossbeam_channel::Sender;

use crate::cluster::TopicPartition;
use crate::fetch::chunk_queue::turns::Turns;
use crate::fetch::in_flight::InFlight;
use crate::fetch::queue_entry::QueueEntry;
use crate::sync::{AtomicU64, Condvar, Mutex};

pub(crate) use charge::Charge;
pub(super) use turns::TURN_RENEWAL;

/// The result of [`ChunkQueue::take`].
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "only returned, never stored")]
pub(crate) enum Taken {
    Entry(QueueEntry),
    /// There is no entry, but [`ChunkQueue::nudge`] was called.
    Nudged,
    TimedOut,
    /// The connector was shut down. Permanent.
    Closed,
}

/// Why the queue has no room for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The stream is too slow. The queue has been full since then.
    Since(Instant),
    /// Requests for other partitions have reserved the room, or another partition is next.
    Reserved,
}

/// How well a stream keeps up with its fetchers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamPace {
    /// It has read all message sets.
    Waiting,
    /// It reads the last one, which may still be arriving.
    Reading,
    /// Message sets wait in the queue.
    Lagging,
}

/// A bounded first-in, first-out queue from any number of fetchers to one stream.
///
/// A fetcher reserves room before it sends a request, so pushing never blocks. A full queue holds back only the
/// partitions that feed it. A request with several partitions of one stream may exceed the chunk limit by their number.
///
/// Each entry refers back to its queue, through its partition and its [`Charge`]. [`clear`](Self::clear) breaks this
/// cycle in a rebalance. [`close`](Self::close) breaks it at shutdown, and rejects later entries.
#[derive(Debug)]
pub(crate) struct ChunkQueue {
    max_chunks: usize,
    max_bytes: usize,
    /// Locked before `state`.
    turns: Mutex<Turns>,
    state: Mutex<QueueState>,
    /// Signalled after each change of `state` for which a stream may wait.
    arrived: Condvar,
    in_flight: InFlight,
    clearings: AtomicU64,
}

#[derive(Debug, Default)]
struct QueueState {
    entries: VecDeque<QueueEntry>,
    /// Message sets among `entries`.
    chunks: usize,
    /// Bytes that are reserved, queued, or held by the stream. Includes decompressed ones.
    bytes: usize,
    /// The part of `bytes` that current requests have reserved.
    reserved: usize,
    full_since: Option<Instant>,
    closed: bool,
    nudged: bool,
    finished: bool,
    awaited: Vec<TopicPartition>,
    unclaimed: Vec<TopicPartition>,
    awaits_claims: bool,
    /// When the drop of the stream was last reported.
    dropped: Option<Instant>,
    /// Fetchers to notify when there is room.
    waiting: Vec<Sender<()>>,
}

impl QueueState {
    fn add_waiting(&mut self, waiter: &Sender<()>) {
        if !self.waiting.iter().any(|other| other.same_channel(waiter)) {
            self.waiting.push(waiter.clone());
        }
    }

    fn wake_waiting(&mut self) {
        for waiter in self.waiting.drain(..) {
            // A token that is already there wakes the fetcher, too.
            let _ = waiter.try_send(());
        }
    }
}

impl ChunkQueue {
    #[cfg(test)]
    pub(crate) fn new(max_chunks: usize, max_bytes: usize) -> Arc<Self> {
        Self::with_acks(max_chunks, max_bytes, None)
    }

    /// `max_chunks` is `queued.max.message.chunks`, `max_bytes` this stream's share of `queued.max.bytes`.
    ///
    /// `max_unacknowledged` is `ack.max.pending` with `consumed.on=ack`, and `None` otherwise.
    pub(crate) fn with_acks(
        max_chunks: usize,
        max_bytes: usize,
        max_unacknowledged: Option<usize>,
    ) -> Arc<Self> {
        Arc::new(Self {
            max_chunks,
            max_bytes,
            turns: Mutex::default(),
            state: Mutex::default(),
            arrived: Condvar::new(),
            in_flight: InFlight::new(max_unacknowledged),
            clearings: AtomicU64::new(0),
        })
    }

    pub(crate) fn in_flight(&self) -> &InFlight {
        &self.in_flight
    }

    /// Reserves room as [`reserve`](Self::reserve) does, but in turn.
    ///
    /// While a partition with a backlog waits for room, no other one gets room twice.
    pub(crate) fn reserve_in_turn(
        self: &Arc<Self>,
        partition: &TopicPartition,
        has_backlog: bool,
        bytes: usize,
        waiter: &Sender<()>,
    ) -> Result<Charge, Full> {
        let mut turns = self.turns.lock();
        let reserved = if turns.is_next(partition) {
            self.reserve(bytes, waiter)
        } else {
            self.notify_when_woken(waiter);
            Err(Full::Reserved)
        };
        if reserved.is_err() && has_backlog {
            turns.refuse(partition);
        }
        if reserved.is_ok() && turns.serve(partition) {
            // Fetchers may have left out other partitions because of this one.
            self.wake_fetchers();
        }
        reserved
    }

    /// Reserves room for a message set of at most `bytes`. An empty queue always has room.
    ///
    /// If there is no room, `waiter` receives a token once there is.
    pub(crate) fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        waiter: &Sender<()>,
    ) -> Result<Charge, Full> {
        let mut state = self.state.lock();
        if self.has_room(&state, state.bytes, bytes) {
            state.bytes += bytes;
            state.reserved += bytes;
            return Ok(Charge::reservation(self, bytes));
        }
        state.add_waiting(waiter);
        if self.has_room(&state, state.bytes.saturating_sub(state.reserved), bytes) {
            return Err(Full::Reserved);
        }
        let since = *state.full_since.get_or_insert_with(Instant::now);
        Err(Full::Since(since))
    }

    fn has_room(&self, state: &QueueState, in_use: usize, bytes: usize) -> bool {
        let fits = in_use == 0 || in_use.saturating_add(bytes) <= self.max_bytes;
        state.chunks < self.max_chunks && fits
    }

    /// Sends `waiter` a token when the queue or one of its partitions changes.
    pub(crate) fn notify_when_woken(&self, waiter: &Sender<()>) {
        self.state.lock().add_waiting(waiter);
    }

    /// Appends an entry, for which room was reserved before. Drops it if the queue is closed.
    pub(crate) fn push(&self, entry: QueueEntry) {
        let mut state = self.state.lock();
        if state.closed {
            drop(state);
            drop(entry);
            return;
        }
        if entry.ends_set() {
            state.chunks += 1;
            if state.chunks >= self.max_chunks {
                state.full_since.get_or_insert_with(Instant::now);
            }
        }
        state.entries.push_back(entry);
        drop(state);
        self.arrived.notify_one();
    }

    /// Removes the first entry. Waits for one until `deadline`, or forever. Called by the stream's thread.
    pub(crate) fn take(&self, deadline: Option<Instant>) -> Taken {
        self.wait(deadline, |state| {
            let entry = state.entries.pop_front()?;
            if entry.ends_set() {
                state.chunks -= 1;
            }
            self.made_room(state);
            Some(entry)
        })
    }

    /// Waits like [`take`](Self::take), but leaves the entries in the queue.
    pub(crate) fn await_nudge(&self, deadline: Option<Instant>) -> Taken {
        self.wait(deadline, |_| None)
    }

    fn wait(
        &self,
        deadline: Option<Instant>,
        next: impl Fn(&mut QueueState) -> Option<QueueEntry>,
    ) -> Taken {
        let mut state = self.state.lock();
        let mut is_late = false;
        loop {
            if state.closed {
                return Taken::Closed;
            }
            if let Some(entry) = next(&mut state) {
                return Taken::Entry(entry);
            }
            if std::mem::take(&mut state.nudged) {
                return Taken::Nudged;
            }
            if is_late {
                return Taken::TimedOut;
            }
            match deadline {
                None => self.arrived.wait(&mut state),
                Some(deadline) => {
                    is_late = self.arrived.wait_until(&mut state, deadline).timed_out();
                }
            }
        }
    }

    /// Wakes the stream to check its state again. If it is not waiting, its next wait returns at once.
    pub(crate) fn nudge(&self) {
        let mut state = self.state.lock();
        state.nudged = true;
        drop(state);
        self.arrived.notify_one();
    }

    /// Ends the stream if it awaits no partition and its assignment `is_current`. Returns whether it did.
    ///
    /// The lock ensures that a rebalance either sees the end or prevents it.
    pub(crate) fn finish_if(&self, is_current: impl FnOnce() -> bool) -> bool {
        let mut state = self.state.lock();
        state.finished = state.awaited.is_empty() && !state.awaits_claims && is_current();
        state.finished
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.state.lock().finished
    }

    /// Sets the partitions that may have no reader. The stream does not end while there are any.
    pub(crate) fn set_awaited(&self, partitions: Vec<TopicPartition>) {
        self.state.lock().awaited = partitions;
        self.nudge();
    }

    pub(crate) fn awaited(&self) -> Vec<TopicPartition> {
        self.state.lock().awaited.clone()
    }

    /// Sets the unread partitions that have no new owner. The stream waits for them, or reports them at its end.
    pub(crate) fn set_unclaimed(&self, partitions: Vec<TopicPartition>, is_awaited: bool) {
        let mut state = self.state.lock();
        state.awaits_claims = is_awaited && !partitions.is_empty();
        state.unclaimed = partitions;
        drop(state);
        self.nudge();
    }

    pub(crate) fn unclaimed(&self) -> Vec<TopicPartition> {
        self.state.lock().unclaimed.clone()
    }

    /// Records that the drop of the stream was reported at `at`.
    pub(crate) fn set_dropped(&self, at: Instant) {
        self.state.lock().dropped = Some(at);
    }

    /// Returns when the drop of the stream was last reported. `None` while the stream exists.
    pub(crate) fn dropped(&self) -> Option<Instant> {
        self.state.lock().dropped
    }

    pub(crate) fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    pub(crate) fn stream_pace(&self) -> StreamPace {
        let state = self.state.lock();
        match state.chunks {
            0 if state.bytes == state.reserved => StreamPace::Waiting,
            0 => StreamPace::Reading,
            _ => StreamPace::Lagging,
        }
    }

    /// Whether the queue has no entries.
    pub(crate) fn is_drained(&self) -> bool {
        self.state.lock().entries.is_empty()
    }

    /// Number of entries, including ones without messages.
    pub(crate) fn entries(&self) -> usize {
        self.state.lock().entries.len()
    }

    /// Number of queued message sets. Kafka's metric `FetchQueueSize`.
    pub(crate) fn len(&self) -> usize {
        self.state.lock().chunks
    }

    /// Number of calls of [`clear`](Self::clear).
    pub(crate) fn clearings(&self) -> u64 {
        self.clearings.load(Ordering::Acquire)
    }

    /// Drops all entries, and wakes a stream that collects a batch. Called by a rebalance, after the fetchers stopped.
    pub(crate) fn clear(&self) {
        self.clearings.fetch_add(1, Ordering::AcqRel);
        *self.turns.lock() = Turns::default();
        let entries = {
            let mut state = self.state.lock();
            state.chunks = 0;
            state.full_since = None;
            std::mem::take(&mut state.entries)
        };
        // Outside the lock, because dropping a chunk takes it to release the charge.
        drop(entries);
        self.nudge();
        self.wake_fetchers();
    }

    /// Ends the stream: drops all entries, and wakes all waiting threads.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        drop(state);
        self.arrived.notify_all();
        self.clear();
    }

    /// Wakes the fetchers that wait for this queue.
    pub(crate) fn wake_fetchers(&self) {
        self.state.lock().wake_waiting();
    }

    /// Notifies waiting fetchers if the stream has made room.
    fn made_room(&self, state: &mut QueueState) {
        if state.chunks < self.max_chunks {
            state.full_since = None;
            state.wake_waiting();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use crossbeam_channel::bounded;

    use crate::cluster::TopicPartition;
    use crate::fetch::buffer_pool::{BufferPool, PooledBuffer};
    use crate::fetch::partition_topic_info::PartitionTopicInfo;
    use crate::fetch::queue_entry::Chunk;
    use crate::protocol::AbortedTransactions;

    use super::*;

    fn chunk(queue: &Arc<ChunkQueue>, charge: Charge) -> QueueEntry {
        let partition = TopicPartition::new("orders", 0);
        let info = PartitionTopicInfo::new(partition, Arc::clone(queue), Some(0));
        QueueEntry::Messages(Chunk {
            info,
            epoch: 0,
            fetch_offset: 0,
            begins_entry: false,
            is_continued: false,
            high_watermark: None,
            message_set: PooledBuffer::new(vec![0; charge.bytes()], &BufferPool::new(0)),
            aborted: AbortedTransactions::default(),
            charge,
        })
    }

    #[test]
    fn a_response_does_not_reset_the_age_of_a_full_queue() {
        // A response must not restart the time for which the queue has been full. That time limits the next request's
        // wait.
        let queue = ChunkQueue::new(10, 100);
        let (waiter, _token) = bounded(1);
        let mut held = vec![queue.reserve(10, &waiter).unwrap()];
        assert!(held[0].settle(10));
        let full_since = || match queue.reserve(100, &waiter) {
            Err(Full::Since(since)) => since,
            other => panic!("{other:?}"),
        };
        let since = full_since();
        for bytes in [0, 5] {
            let mut request = queue.reserve(80, &waiter).unwrap();
            assert!(request.settle(bytes));
            assert_eq!(full_since(), since);
            held.push(request);
        }
    }

    #[test]
    fn a_full_queue_refuses_and_notifies_when_there_is_room() {
        let queue = ChunkQueue::new(2, 1000);
        let (waiter, token) = bounded(1);
        for _ in 0..2 {
            let charge = queue.reserve(10, &waiter).unwrap();
            queue.push(chunk(&queue, charge));
        }
        let full = queue.reserve(10, &waiter).unwrap_err();
        assert_eq!(
            queue.reserve(10, &waiter).unwrap_err(),
            full,
            "full since the same time"
        );
        assert!(token.try_recv().is_err());
        assert!(matches!(queue.take(None), Taken::Entry(_)));
        assert!(token.try_recv().is_ok());
        assert!(queue.reserve(10, &waiter).is_ok());
    }

    #[test]
    fn bytes_count_until_the_stream_drops_the_chunk() {
        let queue = ChunkQueue::new(10, 100);
        let (waiter, token) = bounded(1);
        let charge = queue.reserve(60, &waiter).unwrap();
        queue.push(chunk(&queue, charge));
        let Taken::Entry(QueueEntry::Messages(mut held)) = queue.take(None) else {
            panic!("a chunk is there");
        };
        assert!(queue.reserve(60, &waiter).is_err(), "60 of 100 are in use");
        held.charge.resize(20);
        assert!(token.try_recv().is_ok());
        let second = queue.reserve(60, &waiter).unwrap();
        drop(second);
        held.charge.resize(500);
        assert!(
            queue.reserve(1, &waiter).is_err(),
            "decompressed bytes count"
        );
        drop(held);
        assert!(queue.reserve(100, &waiter).is_ok());
    }

    #[test]
    fn reserved_room_does_not_count_as_a_slow_stream() {
        // Only a slow stream shortens the wait of the next request. With reserved room, that would cause a busy loop.
        let queue = ChunkQueue::new(2, 100);
        let (waiter, token) = bounded(1);
        let mut first = queue.reserve(60, &waiter).unwrap();
        assert_eq!(queue.reserve(60, &waiter).unwrap_err(), Full::Reserved);
        first.resize(50);
        assert!(token.try_recv().is_ok());
        let full = queue.reserve(60, &waiter).unwrap_err();
        assert!(matches!(full, Full::Since(_)), "{full:?}");
        drop(first);
        assert!(queue.reserve(60, &waiter).is_ok());
        assert_eq!(queue.state.lock().reserved, 0);
    }

    #[test]
    fn a_set_larger_than_its_reservation_needs_room() {
        let queue = ChunkQueue::new(2, 100);
        let (waiter, _token) = bounded(1);
        let mut first = queue.reserve(10, &waiter).unwrap();
        let mut second = queue.reserve(10, &waiter).unwrap();
        assert!(first.settle(80));
        assert!(!second.settle(30), "90 of 100 are in use");
        assert!(second.settle(5), "less than reserved always fits");
        drop(first);
        let mut third = queue.reserve(10, &waiter).unwrap();
        drop(second);
        assert!(
            third.settle(500),
            "an empty queue has room for a message set of any size"
        );
    }

    #[test]
    fn an_empty_queue_has_room_for_any_chunk() {
        let queue = ChunkQueue::new(1, 10);
        let (waiter, _token) = bounded(1);
        assert!(queue.reserve(1_000_000, &waiter).is_ok());
    }

    #[test]
    fn close_wakes_the_stream_and_drops_later_chunks() {
        let queue = ChunkQueue::new(2, 1000);
        let waiting = {
            let queue = Arc::clone(&queue);
            thread::spawn(move || matches!(queue.take(None), Taken::Closed))
        };
        queue.close();
        assert!(waiting.join().unwrap());
        let (waiter, _token) = bounded(1);
        let charge = queue.reserve(10, &waiter).unwrap();
        queue.push(chunk(&queue, charge));
        assert_eq!(queue.len(), 0);
        assert!(matches!(queue.take(None), Taken::Closed));
        assert_eq!(queue.state.lock().bytes, 0);
    }

    #[test]
    fn a_wait_with_a_deadline_times_out_and_can_be_repeated() {
        let queue = ChunkQueue::new(2, 1000);
        for _ in 0..2 {
            let deadline = Instant::now() + Duration::from_millis(1);
            assert!(matches!(queue.take(Some(deadline)), Taken::TimedOut));
        }
    }

    #[test]
    fn a_closed_queue_is_freed_with_its_chunks() {
        let queue = ChunkQueue::new(2, 1000);
        let charge = queue.reserve(10, &bounded(1).0).unwrap();
        queue.push(chunk(&queue, charge));
        queue.close();
        assert_eq!(Arc::strong_count(&queue), 1);
    }

    #[test]
    fn clear_releases_all_bytes() {
        let queue = ChunkQueue::new(2, 1000);
        let (waiter, _token) = bounded(1);
        for _ in 0..2 {
            let charge = queue.reserve(10, &waiter).unwrap();
            queue.push(chunk(&queue, charge));
        }
        queue.clear();
        assert_eq!(queue.state.lock().bytes, 0);
        assert!(queue.reserve(1000, &waiter).is_ok());
    }
}
