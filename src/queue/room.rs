//! Counts the room in a stream's queue, and decides which partition gets it next.
//!
//! Kafka 0.8 limits only the number of message sets in a queue, and blocks the fetcher at that limit. We also limit the
//! bytes, and a fetcher *reserves* the expected bytes of a partition before it sends a request. A partition that gets
//! no room is *omitted* from that request. [`Room`] only keeps the accounts; the queue locks it and wakes the fetchers.
//!
//! A message set passes through `reserve` before the request, `admit` and `replace` when its real size is known,
//! `add_chunk` when it is queued, and `remove_entry` when the stream takes it. The queue is *open* while it is below
//! its limit on message sets.
//!
//! Two rules keep the fetchers from starving each other, and can be skipped at a first reading:
//!
//! - A reservation is *overdue* after [`TURN_TIMEOUT`], and another request may then take the same room. The
//!   reservations then exceed the limit, so a response can be refused despite its own, and is fetched again.
//! - Partitions get room in *turns*, which [`Turns`] explains.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use crate::cluster::TopicPartition;

/// How long a partition keeps others waiting, with a reservation or with a turn that its fetcher does not use.
///
/// Without this limit, a fetcher that waits for a silent or slow broker would stall the other fetchers.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest time before a fetcher retries an omitted partition. Below `TURN_TIMEOUT`, so the turn does not expire.
pub(crate) const TURN_RENEWAL: Duration = Duration::from_millis(250);

/// The limits of a queue, and how much of them is in use.
#[derive(Debug, Default)]
pub(super) struct Room {
    max_chunks: usize,
    max_bytes: usize,
    /// Queued message sets.
    chunks: usize,
    /// Bytes that are reserved, queued, or in use by the stream. Includes decompressed ones.
    bytes: usize,
    /// The part of `bytes` that current requests have reserved, by the time of the request.
    reserved: BTreeMap<Instant, usize>,
    /// Whether `bytes` is above the limit because another request has taken the room of an overdue one.
    is_reserved_twice: bool,
    /// Since when the stream has left the queue full. See [`Full::Since`].
    full_since: Option<Instant>,
    turns: Turns,
    /// Whether an omitted partition may get room now.
    has_changed: bool,
}

/// The bytes that one message set takes of a [`Room`].
#[derive(Clone, Copy, Debug)]
pub(super) struct UsedBytes {
    pub(super) bytes: usize,
    /// When the bytes were reserved. `None` once the response has arrived, and `bytes` is the real size.
    pub(super) reserved_at: Option<Instant>,
}

/// Why the queue has no room for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The stream is too slow, and the queue has been full since then. The more recent that is, the sooner we retry.
    Since(Instant),
    /// The stream is not the cause: other partitions have reserved the room, have their turn, or fill the request.
    Reserved,
}

/// How well a stream keeps up with its fetchers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamPace {
    /// The stream has read all message sets.
    Waiting,
    /// The stream reads the last message set, which may still be arriving.
    Reading,
    /// Message sets wait in the queue.
    Lagging,
}

impl Room {
    pub(super) fn new(max_chunks: usize, max_bytes: usize) -> Self {
        Self {
            max_chunks,
            max_bytes,
            ..Self::default()
        }
    }

    /// Reserves room for a message set of at most `bytes`. An empty queue always has room.
    ///
    /// The queue must be open, unless the partition `is_overtaken` (see [`Turns`]).
    pub(super) fn reserve(
        &mut self,
        bytes: usize,
        is_overtaken: bool,
        now: Instant,
    ) -> Result<(), Full> {
        let is_open = self.chunks < self.max_chunks || is_overtaken;
        let reserved_at = Some(now);
        let mut used = UsedBytes {
            bytes: 0,
            reserved_at,
        };
        if is_open && self.admit_more(used, bytes, now) {
            self.replace(&mut used, UsedBytes { bytes, reserved_at });
            Ok(())
        } else {
            Err(self.record_full(is_open, bytes, now))
        }
    }

    /// Returns why `bytes` get no room, and records since when the stream is too slow.
    fn record_full(&mut self, is_open: bool, bytes: usize, now: Instant) -> Full {
        if is_open && self.fits(self.received(), bytes) {
            Full::Reserved
        } else {
            Full::Since(*self.full_since.get_or_insert(now))
        }
    }

    /// As [`reserve`](Self::reserve), but fails if it is the turn of another partition.
    ///
    /// `has_backlog` is whether the broker may have more messages. `fetcher` serves only to identify the caller.
    pub(super) fn reserve_in_turn(
        &mut self,
        partition: &TopicPartition,
        has_backlog: bool,
        bytes: usize,
        fetcher: &Sender<()>,
        now: Instant,
    ) -> Result<(), Full> {
        let is_open = self.chunks < self.max_chunks;
        let reserved = if self.turns.is_next(partition, now) {
            self.reserve(
                bytes,
                !is_open && self.turns.is_overtaken(partition, fetcher),
                now,
            )
        } else {
            // A full queue must not be reported as `Reserved`, or the fetcher would poll its broker at short intervals
            // until the stream continues.
            Err(self.record_full(is_open, bytes, now))
        };
        match reserved {
            // If other partitions have waited for this one, their fetchers must try again.
            Ok(()) => self.has_changed |= self.turns.serve(partition, is_open.then_some(fetcher)),
            Err(_) => self.turns.omit(partition, has_backlog, now),
        }
        reserved
    }

    /// Gives `partition` its turn back, because its last reservation has brought no messages.
    pub(super) fn return_turn(&mut self, partition: &TopicPartition) {
        if let Some(turn) = self.turns.partitions.get_mut(partition) {
            turn.served = 0;
        }
    }

    /// Removes `partition` from the turns, because it is not fetched any more.
    pub(super) fn forget_turn(&mut self, partition: &TopicPartition) {
        let turn = self.turns.partitions.remove(partition);
        if let Some(since) = turn.and_then(|it| it.omitted) {
            self.has_changed |= self.turns.waiting.remove(&since).is_some();
        }
    }

    /// Decides whether a response of `bytes` may replace its reservation `used`. An otherwise empty queue admits any.
    ///
    /// A response within its reservation is refused only if the room was reserved twice, the received bytes already
    /// exceed the limit, and at least two message sets are queued. Without the last condition, a fast broker whose sets
    /// each fill the queue would starve a slow broker.
    pub(super) fn admit(&mut self, used: UsedBytes, bytes: usize, now: Instant) -> bool {
        if bytes > used.bytes {
            return self.admit_more(used, bytes, now);
        }
        !self.is_reserved_twice || self.chunks <= 1 || self.received() <= self.max_bytes
    }

    /// Admits more than `used`. Reserves room twice if `bytes` fit only in place of overdue reservations.
    fn admit_more(&mut self, used: UsedBytes, bytes: usize, now: Instant) -> bool {
        let others = self.bytes.saturating_sub(used.bytes);
        if self.fits(others, bytes) {
            return true;
        }
        let without_overdue = others.saturating_sub(self.overdue_bytes(used, now));
        if self.fits(without_overdue, bytes) {
            self.is_reserved_twice = true;
            return true;
        }
        false
    }

    /// Returns the bytes that have been reserved for [`TURN_TIMEOUT`] or longer, except for the caller's `own`.
    fn overdue_bytes(&self, own: UsedBytes, now: Instant) -> usize {
        let is_overdue = |since: Instant| now.duration_since(since) >= TURN_TIMEOUT;
        let overdue = self.reserved.iter().take_while(|it| is_overdue(*it.0));
        let all: usize = overdue.map(|(_, bytes)| bytes).sum();
        if own.reserved_at.is_some_and(is_overdue) {
            all.saturating_sub(own.bytes)
        } else {
            all
        }
    }

    /// Changes the bytes that a message set takes from `used` to `by`, without checking the limit.
    pub(super) fn replace(&mut self, used: &mut UsedBytes, by: UsedBytes) {
        debug_assert!(used.bytes <= self.bytes, "bytes are released twice");
        let others = self.bytes.saturating_sub(used.bytes);
        self.bytes = others.saturating_add(by.bytes);
        if self.bytes <= self.max_bytes {
            self.is_reserved_twice = false;
        }
        if let Some(since) = by.reserved_at {
            let reserved = self.reserved.entry(since).or_default();
            *reserved = reserved.saturating_add(by.bytes);
        }
        if let Some(since) = used.reserved_at {
            if let Entry::Occupied(mut reserved) = self.reserved.entry(since) {
                debug_assert!(used.bytes <= *reserved.get(), "more than was reserved");
                match reserved.get().saturating_sub(used.bytes) {
                    0 => _ = reserved.remove(),
                    rest => _ = reserved.insert(rest),
                }
            }
            // The end of a reservation can free room. But the stream has taken nothing, so `full_since` stays.
            self.has_changed |= by.reserved_at.is_none();
        } else if by.bytes < used.bytes {
            self.made_room();
        }
        *used = by;
    }

    pub(super) fn add_chunk(&mut self, now: Instant) {
        self.chunks += 1;
        if self.chunks >= self.max_chunks {
            self.full_since.get_or_insert(now);
        }
    }

    /// Records that the stream has taken an entry. A message set counts until its last part, which `ends_set`.
    pub(super) fn remove_entry(&mut self, ends_set: bool) {
        debug_assert!(self.chunks > 0 || !ends_set, "a chunk was not counted");
        self.chunks = self.chunks.saturating_sub(usize::from(ends_set));
        self.made_room();
    }

    /// Records that all entries are dropped. Each one releases its own bytes.
    pub(super) fn clear(&mut self) {
        (self.chunks, self.turns) = (0, Turns::default());
        self.made_room();
    }

    /// Returns whether to wake the fetchers of omitted partitions, and clears that flag.
    pub(super) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    pub(super) fn chunks(&self) -> usize {
        self.chunks
    }

    /// Returns the bytes in use, and the reserved ones among them.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> (usize, usize) {
        (self.bytes, self.bytes - self.received())
    }

    pub(super) fn stream_pace(&self) -> StreamPace {
        match self.chunks {
            0 if self.received() == 0 => StreamPace::Waiting,
            0 => StreamPace::Reading,
            _ => StreamPace::Lagging,
        }
    }

    /// Returns the bytes in use without the reserved ones.
    fn received(&self) -> usize {
        self.bytes.saturating_sub(self.reserved.values().sum())
    }

    fn fits(&self, in_use: usize, bytes: usize) -> bool {
        in_use == 0 || in_use.saturating_add(bytes) <= self.max_bytes
    }

    fn made_room(&mut self) {
        if self.chunks < self.max_chunks {
            (self.full_since, self.has_changed) = (None, true);
        }
    }
}

/// The order in which partitions get room in a queue.
///
/// While an omitted partition waits, every other partition gets room at most once more. Without this rule, small
/// message sets would always take the room that a large one needs. The rule holds across all fetchers of the queue;
/// each fetcher chooses the order within its own requests.
///
/// The others do not wait for a partition without a backlog, or whose fetcher has not retried for [`TURN_TIMEOUT`].
/// Such a partition could starve if another fetcher always refilled the queue first. So it counts as *overtaken* if
/// another fetcher was the last to get room in the open queue, and did so after the omission. An overtaken partition
/// may exceed the limit on message sets once.
#[derive(Debug, Default)]
struct Turns {
    /// A logical clock, which ticks whenever a partition gets room or is omitted.
    clock: u64,
    /// The last tick at which a partition got room in an open queue, and the fetcher of that partition.
    opened: Option<(u64, Sender<()>)>,
    partitions: HashMap<TopicPartition, Turn>,
    /// The partitions for which others wait. The key is `Turn::omitted`, and the time is that of the last attempt.
    waiting: BTreeMap<u64, (TopicPartition, Instant)>,
}

#[derive(Debug, Default)]
struct Turn {
    /// The tick at which the partition last got room. 0 means never, or that the room has brought no messages.
    served: u64,
    /// The tick of its first omission since then.
    omitted: Option<u64>,
}

impl Turns {
    /// Whether no other partition must get room first. Removes waiting partitions whose turn has expired.
    fn is_next(&mut self, partition: &TopicPartition, now: Instant) -> bool {
        let served = self.partitions.get(partition).map_or(0, |turn| turn.served);
        while let Some(first) = self.waiting.first_entry() {
            let (waiting, last_omitted) = first.get();
            // The partition has waited longest itself, or has had no room since the longest wait began.
            if waiting == partition || served < *first.key() {
                return true;
            }
            if now.duration_since(*last_omitted) < TURN_TIMEOUT {
                return false;
            }
            first.remove();
        }
        true
    }

    fn is_overtaken(&self, partition: &TopicPartition, fetcher: &Sender<()>) -> bool {
        let omitted = self.partitions.get(partition).and_then(|it| it.omitted);
        let overtaking = omitted.zip(self.opened.as_ref());
        // A fetcher does not overtake itself. Otherwise the partitions that did not fit into one of its requests would
        // add a second response to a full queue.
        overtaking.is_some_and(|(since, (at, by))| since < *at && !by.same_channel(fetcher))
    }

    /// Records that the partition got room. Returns whether others have waited for it.
    ///
    /// `within_limit` is its fetcher if the queue was open.
    fn serve(&mut self, partition: &TopicPartition, within_limit: Option<&Sender<()>>) -> bool {
        let tick = self.tick();
        if let Some(fetcher) = within_limit {
            self.opened = Some((tick, fetcher.clone()));
        }
        let turn = self.partitions.entry(partition.clone()).or_default();
        turn.served = tick;
        let omitted = turn.omitted.take();
        omitted.is_some_and(|since| self.waiting.remove(&since).is_some())
    }

    /// Records that the partition got no room.
    fn omit(&mut self, partition: &TopicPartition, has_backlog: bool, now: Instant) {
        let tick = self.tick();
        let turn = self.partitions.entry(partition.clone()).or_default();
        let since = *turn.omitted.get_or_insert(tick);
        if has_backlog {
            self.waiting.insert(since, (partition.clone(), now));
        }
    }

    fn tick(&mut self) -> u64 {
        self.clock = self.clock.saturating_add(1);
        self.clock
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::bounded;

    use super::*;

    #[test]
    fn no_partition_waits_for_the_turn_of_a_departed_one() {
        let [departed, staying] = [0, 1].map(|n| TopicPartition::new("t", n));
        let (mut room, now) = (Room::new(1, 100), Instant::now());
        room.turns.omit(&departed, true, now);
        room.turns.serve(&staying, None);
        assert!(!room.turns.is_next(&staying, now));
        room.forget_turn(&departed);
        assert!(room.take_change() && room.turns.is_next(&staying, now));
    }

    #[test]
    fn no_partition_is_served_twice_while_another_waits() {
        let [large, small, other] = [0, 1, 2].map(|n| TopicPartition::new("t", n));
        let (mut turns, now) = (Turns::default(), Instant::now());
        turns.serve(&small, None);
        turns.omit(&large, true, now);
        for partition in [&small, &other] {
            assert!(turns.is_next(partition, now));
            turns.serve(partition, None);
            turns.omit(partition, true, now);
            assert!(
                !turns.is_next(partition, now),
                "{partition} was served already"
            );
        }
        assert!(turns.is_next(&large, now));
        assert!(turns.serve(&large, None), "it had waited");
        assert!(turns.is_next(&small, now));
    }

    #[test]
    fn an_overtaken_partition_exceeds_the_chunk_limit_once() {
        // Its fetcher is in another request during each moment at which the queue has room.
        for (has_backlog, absence) in [(false, Duration::ZERO), (true, TURN_TIMEOUT)] {
            let [absent, busy] = [0, 1].map(|n| TopicPartition::new("t", n));
            let (far, near) = (bounded(1).0, bounded(1).0);
            let (mut room, mut now) = (Room::new(1, 100), Instant::now());
            room.add_chunk(now);
            assert!(
                room.reserve_in_turn(&absent, has_backlog, 1, &far, now)
                    .is_err()
            );
            now += absence;
            for _ in 0..2 {
                room.remove_entry(true);
                assert_eq!(room.reserve_in_turn(&busy, true, 1, &near, now), Ok(()));
                room.add_chunk(now);
            }
            assert_eq!(
                room.reserve_in_turn(&absent, has_backlog, 1, &far, now),
                Ok(())
            );
            for (partition, fetcher) in [(&absent, &far), (&busy, &near)].repeat(2) {
                assert!(
                    room.reserve_in_turn(partition, true, 1, fetcher, now)
                        .is_err()
                );
            }
        }
    }

    #[test]
    fn a_fetcher_does_not_overtake_its_own_partitions() {
        let [first, omitted] = [0, 1].map(|n| TopicPartition::new("t", n));
        let (mut room, fetcher, now) = (Room::new(1, 100), bounded(1).0, Instant::now());
        let reserve =
            |room: &mut Room, partition| room.reserve_in_turn(partition, true, 1, &fetcher, now);
        room.add_chunk(now);
        assert!(reserve(&mut room, &first).is_err() && reserve(&mut room, &omitted).is_err());
        room.remove_entry(true);
        assert_eq!(reserve(&mut room, &first), Ok(()));
        room.add_chunk(now);
        assert_eq!(reserve(&mut room, &omitted), Err(Full::Since(now)));
        room.remove_entry(true);
        assert_eq!(reserve(&mut room, &omitted), Ok(()));
    }

    #[test]
    fn an_overdue_reservation_yields_and_the_limit_holds() {
        let (mut room, start) = (Room::new(2, 100), Instant::now());
        let late = start + TURN_TIMEOUT;
        let mut sets = Vec::new();
        for now in [start, late] {
            for _ in 0..10 {
                assert_eq!(room.reserve(10, false, now), Ok(()));
                let (bytes, reserved_at) = (10, Some(now));
                sets.push(UsedBytes { bytes, reserved_at });
            }
            assert_eq!(room.reserve(10, false, now), Err(Full::Reserved));
        }
        for mut used in sets {
            let fits = room.admit(used, 10, late);
            let (bytes, reserved_at) = (if fits { 10 } else { 0 }, None);
            room.replace(&mut used, UsedBytes { bytes, reserved_at });
            room.chunks += usize::from(fits);
        }
        assert_eq!(room.bytes(), (110, 0));
    }
}
