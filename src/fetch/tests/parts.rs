//! Tests large message sets, which a fetcher queues in parts.

use std::assert_matches;
use std::io;
use std::io::Read;
use std::ops::Range;

use super::*;
use crate::net::Absence;
use crate::partition::{SetSize, StoppedAt, bad_messages};
use crate::protocol::Reader;
use crate::queue::Chunk;

const MIB: usize = 1 << 20;

/// The size of an entry of [`set`].
const ENTRY: usize = 10_026;

/// The number of entries in the first part. One more has arrived completely.
const FIRST_PART: usize = MIB / ENTRY - 1;

#[test]
fn parts_have_each_message_once_and_count_once() {
    let fetcher = OnePartition::new(None);
    fetcher.receive(&response(&set(0..400, ENTRY), false)[..]);
    assert_eq!(fetcher.info.queue().chunks(), 1);
    assert_eq!(fetcher.context.stats().chunks.get(), 1);
    assert_eq!(fetcher.offsets(), [0..103, 103..206, 206..309, 309..400]);
    assert_eq!(fetcher.info.fetched(), Some(400));
    let wake = bounded(1).0;
    assert!(
        fetcher.info.queue().reserve(usize::MAX, &wake).is_ok(),
        "all room is free"
    );
}

#[test]
fn a_broken_response_keeps_its_complete_parts() {
    let fetcher = OnePartition::new(None);
    fetcher.receive(&response(&set(0..400, ENTRY), false)[..5 * MIB / 2]);
    assert_eq!(fetcher.offsets(), [0..103, 103..206]);
    assert_eq!(fetcher.info.fetched(), Some(206));
    assert_eq!(fetcher.context.stats().chunks.get(), 1);
}

#[test]
fn a_short_last_part_reserves_few_hints() {
    let fetcher = OnePartition::new(None);
    fetcher.receive(&response(&set(0..11_000, 100), false)[..]);
    let last = fetcher.chunks().last().unwrap();
    assert_eq!(last.message_set.len(), 51_600);
    assert_eq!(last.bytes(), 51_600 + 516 * 20);
}

#[test]
fn hints_beyond_the_reservation_take_room() {
    // The first part predicts few hints, and the smallest entries that get hints follow.
    let fetcher = OnePartition::with_room(10 * MIB, None);
    let set = [set(0..110, ENTRY), set(110..180_000, 40)].concat();
    fetcher.receive(&response(&set, false)[..]);
    assert_eq!(fetcher.info.fetched(), Some(180_000));
    let chunks: Vec<_> = fetcher.chunks().collect();
    let bytes: usize = chunks.iter().map(Chunk::bytes).sum();
    assert!((10 * MIB..set.len() * 3 / 2).contains(&bytes), "{bytes}");
    assert!(fetcher.info.queue().reserve(1, &bounded(1).0).is_err());
}

#[test]
fn large_entries_get_large_parts() {
    // Otherwise much of each part would be copied and checked twice.
    let fetcher = OnePartition::new(None);
    fetcher.receive(&response(&set(0..50, 100_000), false)[..]);
    assert_eq!(fetcher.offsets(), [0..19, 19..38, 38..50]);
}

#[test]
fn a_set_with_aborted_transactions_stays_whole() {
    let fetcher = OnePartition::new(None);
    fetcher.receive(&response(&set(0..400, ENTRY), true)[..]);
    let sizes: Vec<_> = fetcher.chunks().map(|it| it.message_set.len()).collect();
    assert_eq!(sizes, [400 * ENTRY]);
}

#[test]
fn damage_after_a_dropped_part_does_not_move_the_position() {
    let fetcher = OnePartition::new(None);
    let response = response(&misplaced_after_first_part(), false);
    let (before, after) = response.split_at(MIB / 2);
    let (during, after) = after.split_at(MIB * 3 / 4);
    let (pause, resume) = (
        Call(|| fetcher.info.pause()),
        Call(|| fetcher.info.resume()),
    );
    fetcher.receive(before.chain(pause).chain(during).chain(resume).chain(after));
    assert_eq!(fetcher.offsets(), []);
    assert_eq!(fetcher.info.fetched(), Some(0));
}

#[test]
fn damage_after_the_end_does_not_affect_a_job() {
    let fetcher = OnePartition::new(Some(50));
    fetcher.receive(&response(&misplaced_after_first_part(), false)[..]);
    assert_eq!(fetcher.info.fetched(), Some(50));
    let chunk = fetcher.chunks().next().unwrap();
    assert!(fetcher.info.may_deliver(chunk.ticket.position_version));
}

#[test]
fn an_empty_queue_takes_a_set_larger_than_its_room() {
    // Otherwise most of each burst would be fetched twice.
    let fetcher = OnePartition::with_room(2 * MIB, None);
    fetcher.expect_nothing();
    fetcher.receive(&response(&set(0..800, ENTRY), false)[..]);
    assert_eq!(fetcher.info.fetched(), Some(800));
}

#[test]
fn a_used_queue_takes_only_the_parts_that_fit() {
    let fetcher = OnePartition::with_room(3 * MIB, None);
    // A mere reservation would give way after a second.
    let mut others = fetcher.info.queue().empty_reservation();
    others.force_set_used(MIB / 2);
    fetcher.expect_nothing();
    fetcher.receive(&response(&set(0..750, ENTRY), false)[..]);
    assert_eq!(fetcher.offsets(), [0..103, 103..206]);
    assert_eq!(fetcher.info.fetched(), Some(206));
}

#[test]
fn a_damaged_offset_near_a_part_is_fetched_again_silently() {
    for (entry, shift) in (100..107).flat_map(|entry| [(entry, 700), (entry, -50)]) {
        let (fetcher, mut set) = (OnePartition::new(None), set(0..200, ENTRY));
        let offset = i64::try_from(entry).unwrap();
        set[entry * ENTRY..][..8].copy_from_slice(&(offset + shift).to_be_bytes());
        let failed = fetcher.receive(&response(&set, false)[..]);
        assert_eq!(failed, Some(0), "{entry}, {shift}");
        assert_eq!(fetcher.info.fetched(), Some(offset), "{shift}");
    }
}

#[test]
fn a_set_with_a_wrong_checksum_stays_whole() {
    // The offsets of a damaged entry must not decide where a part ends.
    let (fetcher, mut set) = (OnePartition::new(None), set(0..200, ENTRY));
    set[FIRST_PART * ENTRY + 100] ^= 1;
    fetcher.receive(&response(&set, false)[..]);
    assert_eq!(fetcher.chunks().count(), 1);
}

#[test]
fn a_search_after_a_skipped_entry_queues_no_part() {
    // The search can fetch after valid messages, which a part would skip.
    let (fetcher, mut damaged) = (OnePartition::new(None), set(0..1, ENTRY));
    damaged[100] ^= 1;
    let info = &fetcher.info;
    let at = StoppedAt::before_damaged(0, &damaged);
    info.stop_at(at, &Event::NoBrokers, Instant::now());
    info.skip().unwrap();
    fetcher.receive(&response(&damaged, false)[..]);
    assert_eq!(info.fetched(), Some(3));
    fetcher.receive(&response(&set(3..300, ENTRY), false)[..]);
    assert_eq!(fetcher.offsets(), []);
    assert_eq!(info.fetched(), Some(2));
}

#[test]
fn a_misplaced_entry_is_reported_before_a_large_set() {
    // The broker does not return the entry again, so a part would skip it without an error.
    let fetcher = OnePartition::new(None);
    let ticket = fetcher.info.ticket();
    fetcher.info.with_state(|state| {
        bad_messages::on_misplaced(state, ticket, 0, String::from("misplaced"))
    });
    fetcher.receive(&response(&set(1..300, ENTRY), false)[..]);
    let taken = fetcher.info.queue().take(Some(Instant::now()));
    assert_matches!(taken, Ok(Some(QueueEntry::Halt(_))));
}

/// Requests 8 MiB of one partition with `read_committed`.
struct OnePartition {
    context: FetchContext,
    info: Arc<PartitionTopicInfo>,
}

impl OnePartition {
    fn new(end: Option<i64>) -> Self {
        Self::with_room(64 * MIB, end)
    }

    fn with_room(room: usize, end: Option<i64>) -> Self {
        let properties = [
            ("fetch.message.max.bytes", "8388608"),
            ("isolation.level", "read_committed"),
        ];
        let (partition, queue) = (
            TopicPartition::new(TOPIC, 0),
            ChunkQueue::without_acks(2, room),
        );
        let state = PartitionState::new(Some(0)).with_limit(end);
        Self {
            context: FetchContext {
                connector: Context::with(&properties).0,
                ..FetchHarness::start(&[], []).context.clone()
            },
            info: PartitionTopicInfo::new(partition, queue, state),
        }
    }

    /// Lets the next request reserve little room.
    fn expect_nothing(&self) {
        let config = self.context.config();
        self.info
            .with_state(|state| state.size.on_response(SetSize::Empty, config));
    }

    /// Returns the number of failed partitions. `None` if the response is broken.
    fn receive(&self, response: impl Read) -> Option<usize> {
        let plan = PlannedFetch::new(&[&self.info], &self.context);
        let body = Reader::of_frame(response, 9 * MIB);
        let mut response = ReplayedResponse::new(4, 8 * MIB, body).ok()?;
        response.absence = Absence::Unchanged;
        plan.receive(&mut response).ok()
    }

    fn chunks(&self) -> impl Iterator<Item = Chunk> {
        std::iter::from_fn(|| match self.info.queue().take(Some(Instant::now())) {
            Ok(Some(QueueEntry::Messages(chunk))) => Some(chunk),
            _ => None,
        })
    }

    /// Takes the chunks, and returns the offsets of their messages.
    fn offsets(&self) -> Vec<Range<i64>> {
        let offsets = |chunk: Chunk| {
            let mut next = chunk.ticket.offset;
            for message in MessageSet::from(chunk.message_set.to_vec()).messages() {
                assert_eq!(message.unwrap().offset, next);
                next += 1;
            }
            chunk.ticket.offset..next
        };
        self.chunks().map(offsets).collect()
    }
}

/// An empty stream that calls a function when it is read.
struct Call<F>(F);

impl<F: Fn()> Read for Call<F> {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0();
        Ok(0)
    }
}

fn set(offsets: Range<i64>, entry_size: usize) -> Vec<u8> {
    let (mut set, value) = (MessageSetBuilder::new(), vec![7; entry_size - 26]);
    for offset in offsets {
        set.message(offset, None, Some(&value)).unwrap();
    }
    set.build().unwrap().as_bytes().to_vec()
}

/// Returns a set whose second part begins with an offset that is too large.
fn misplaced_after_first_part() -> Vec<u8> {
    let mut set = set(0..200, ENTRY);
    set[FIRST_PART * ENTRY..][..8].copy_from_slice(&900_i64.to_be_bytes());
    set
}

/// Returns a response in version 4.
fn response(set: &[u8], has_aborted: bool) -> Vec<u8> {
    // Throttle time, one topic, one partition without an error.
    let mut body = b"\0\0\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\0\0".to_vec();
    // High watermark and last stable offset.
    body.extend(1_000_i64.to_be_bytes().repeat(2));
    body.extend(u32::from(has_aborted).to_be_bytes());
    body.extend([0; 16].repeat(usize::from(has_aborted)));
    body.extend(u32::try_from(set.len()).unwrap().to_be_bytes());
    body.extend_from_slice(set);
    body
}
