//! Tests of small compressed batches, which share one buffer with their neighbours.

use std::ops::Range;

use super::*;
use crate::protocol::{CorruptReason, Entry, EntryCursor, SetChecker};
use crate::queue::HAND_OVERS;

const CODECS: &[Codec] = &[
    Codec::Gzip,
    Codec::Snappy,
    Codec::Lz4,
    #[cfg(feature = "zstd")]
    Codec::Zstd,
];

/// The size of a batch without its records.
const HEADER: usize = 61;

#[test]
fn small_batches_of_each_codec_share_one_buffer() {
    for &codec in CODECS {
        println!("{codec}");
        let mut harness = StreamHarness::new(0);
        harness.fetch(singles(codec, 0..20).concat(), 20);
        let messages = read_all(&mut harness);
        assert_eq!(intact_offsets(&messages), Vec::from_iter(0..20));
        let content = (0..20).map(|it| batch(None, [it]).as_bytes().len() - HEADER);
        let content: usize = content.sum();
        assert!(messages.iter().all(|it| it.buffer_size() == content));
    }
}

#[test]
fn neighbours_keep_their_own_offsets_times_and_codecs() {
    let batches = (0..).zip(CODECS).map(|(index, &codec)| {
        let set = MessageSetBuilder::compressed(codec).in_format(MessageFormat::V2);
        let set = filled(
            set.log_append_time(1000 + index),
            [10 * index, 10 * index + 2],
        );
        set.as_bytes().to_vec()
    });
    let mut harness = StreamHarness::new(0);
    harness.fetch(Vec::from_iter(batches.flatten()), 33);
    let messages = read_all(&mut harness);
    assert_eq!(intact_offsets(&messages)[..6], [0, 2, 10, 12, 20, 22]);
    for message in messages {
        let millis = message.timestamp().unwrap().millis;
        assert_eq!(millis, 1000 + message.offset() / 10);
    }
}

#[test]
fn other_entries_between_neighbours_keep_their_place() {
    for (label, between) in [
        ("an uncompressed batch", batch(None, 3..5)),
        ("messages of format 0", plain(3..5)),
        ("a wrapper of format 0", compressed(3..5)),
    ] {
        let (before, after) = (singles(Codec::Lz4, 0..3), singles(Codec::Lz4, 5..8));
        let mut harness = StreamHarness::new(0);
        let set = [&before.concat(), between.as_bytes(), &after.concat()].concat();
        harness.fetch(set, 8);
        assert_eq!(harness.drain(), Vec::from_iter(0..8), "{label}");
        assert_eq!(harness.info.consumed(), Some(8), "{label}");
    }
}

#[test]
fn aborted_batches_between_neighbours_stay_hidden() {
    // Each transaction has one record and its marker. Every third one is aborted.
    let (set, aborted) = single_transactions(30);
    let mut harness = StreamHarness::new(0);
    harness.fetch_without(set, 60, aborted);
    let messages = read_all(&mut harness);
    assert_eq!(intact_offsets(&messages), committed_offsets(30));
    let size = messages[0].buffer_size();
    assert!(size > 200 && messages.iter().all(|it| it.buffer_size() == size));
    drop(messages);
    assert!(harness.drain().is_empty());
    assert_eq!(harness.info.consumed(), Some(60));
}

#[test]
fn a_damaged_neighbour_fails_as_it_does_alone() {
    // The label, and the damage to the batch at offset 3.
    type Damage = fn(&mut Vec<u8>);
    let rows: [(&str, Damage); 7] = [
        ("checksum", |it| it[17] ^= 1),
        ("codec", |it| edit(it, |it| it[22] |= 7)),
        ("payload", |it| edit(it, |it| it[HEADER] ^= 0x40)),
        ("cut", |it| edit(it, |it| it.truncate(HEADER + 17))),
        ("no content", |it| replace_content(it, b"")),
        ("record", |it| replace_content(it, &[0x7e, 0, 0])),
        ("count", |it| edit(it, |it| it[60] = 2)),
    ];
    for &codec in CODECS {
        for (label, damage) in rows {
            println!("{codec}, {label}");
            let mut batches = singles(codec, 0..8);
            damage(&mut batches[3]);
            let shared = read_to_error(&batches, usize::MAX);
            assert_eq!(shared.0, [0, 1, 2]);
            assert_matches!(shared.1, StreamError::Corrupt { offset: 3, .. });
            assert_eq!(shared, read_to_error(&batches, 1));
        }
    }
}

#[test]
fn a_damaged_neighbour_between_two_ranges_is_no_error() {
    let mut batches = singles(Codec::Lz4, 0..10);
    replace_content(&mut batches[3], &[0x7e, 0, 0]);
    let mut harness = super::ranges::three_ranges();
    let mut offsets = Vec::new();
    while offsets.len() < 6 {
        let next = usize::try_from(harness.position().offset).unwrap();
        harness.fetch(batches[next..].concat(), 10);
        let more = harness.drain();
        assert!(!more.is_empty());
        offsets.extend(more);
    }
    assert_eq!(offsets, [0, 1, 4, 5, 8, 9]);
}

#[test]
fn a_shared_buffer_is_bounded_and_counts_against_the_queue() {
    // The label, the size of each value, the number of batches, and the bound. All values compress to a few bytes.
    for (label, size, count, bound) in [
        ("the fetched set", 1000, 30, None),
        ("64 KiB", 20_000, 500, Some(64 << 10)),
        ("a large batch alone", 100_000, 5, Some(100_020)),
    ] {
        let set = Vec::from_iter((0..count).flat_map(|it| zeros(it, size)));
        let mut harness = StreamHarness::new(0);
        harness.fetch(&set, count);
        let mut largest = 0;
        for offset in 0..count {
            let message = harness.try_next().unwrap().unwrap();
            assert_eq!(message.offset(), offset, "{label}");
            assert_eq!(message.value().unwrap(), vec![0; size], "{label}");
            let charged = harness.info.queue().bytes();
            assert_eq!(charged, set.len() + message.buffer_size(), "{label}");
            largest = message.buffer_size().max(largest);
        }
        let bound = bound.unwrap_or(set.len());
        assert!((bound / 2..=bound).contains(&largest), "{label}: {largest}");
        assert!(harness.drain().is_empty());
        assert_eq!(harness.info.queue().bytes(), 0, "{label}");
    }
}

#[test]
fn a_neighbour_over_the_unpacked_limit_stays_the_next_entry() {
    let set = [zeros(0, 10), zeros(1, 1000), zeros(2, 10)].concat();
    let (_, checked) = SetChecker::new(0, None, set.len()).finish(&set);
    let mut cursor = EntryCursor::outer().trusting(checked);
    let mut open_next = || {
        let Some(Ok(Entry::Wrapper(wrapper))) = cursor.next(&set) else {
            panic!("no compressed batch follows");
        };
        let opened = cursor.open_with_neighbours(&wrapper, &set, 100, &mut Vec::new());
        opened.map(|(inner, _)| inner.neighbours())
    };
    assert_eq!(open_next(), Ok(0));
    let error = open_next().unwrap_err();
    assert_eq!(error.offset(), 1);
    assert_matches!(error.reason(), CorruptReason::OverLimit { limit: 100 });
}

#[test]
fn a_kept_message_holds_back_no_earlier_batch() {
    // The loop is so fast that its messages would be one burst in an uncompressed set.
    for (records, kept, expected) in [(1, 7, 7), (1, 30, 30), (5, 17, 15), (5, 20, 20)] {
        explore(0, move || {
            let starts = (0..50).step_by(records);
            let batches = starts.map(|it| batch(Some(Codec::Lz4), (it..).take(records)));
            let mut harness = StreamHarness::new(0);
            let set = Vec::from_iter(batches.flat_map(|it| it.as_bytes().to_vec()));
            harness.fetch(set, 50);
            let mut held = Vec::from_iter(harness.stream.by_ref().take(40).map(Result::unwrap));
            held.retain(|it| it.offset() == kept);
            harness.stream.next_batch(up_to(0)).unwrap();
            assert_eq!(harness.info.consumed(), Some(expected), "{records} {kept}");
            drop(held);
            harness.stream.next_batch(up_to(0)).unwrap();
            assert_eq!(harness.info.consumed(), Some(40), "{records} {kept}");
        });
    }
}

#[test]
fn a_fetcher_unpacks_neighbours_together_at_any_pace() {
    const COUNT: i64 = 900;
    let (set, aborted) = single_transactions(COUNT);
    for pace in [0, 1, 100] {
        let mut harness = StreamHarness::with(0, &[super::unpacking::LARGE_QUEUE]);
        harness.fetch_without(&set, 2 * COUNT, aborted.clone());
        let before = HAND_OVERS.get();
        let (offsets, helped) = super::unpacking::read_with_help(&mut harness, pace);
        assert_eq!(offsets, committed_offsets(COUNT), "pace {pace}");
        assert_eq!(HAND_OVERS.get() - before, helped, "none was in vain");
        let expected = if pace == 0 { 0..1 } else { 8..24 };
        assert!(expected.contains(&helped), "pace {pace}: {helped}");
        assert_eq!(harness.info.consumed(), Some(2 * COUNT), "pace {pace}");
    }
}

/// Returns a batch for each offset.
pub(super) fn singles(codec: Codec, offsets: Range<i64>) -> Vec<Vec<u8>> {
    let single = |offset| batch(Some(codec), [offset]).as_bytes().to_vec();
    offsets.map(single).collect()
}

/// Returns a compressed batch whose only value has `size` zeros.
fn zeros(offset: i64, size: usize) -> Vec<u8> {
    let mut set = MessageSetBuilder::compressed(Codec::Lz4).in_format(MessageFormat::V2);
    set.message(offset, None, Some(&vec![0; size])).unwrap();
    set.build().unwrap().as_bytes().to_vec()
}

/// Returns `count` transactions of one producer, each with one record and a marker. Every third one is aborted.
fn single_transactions(count: i64) -> (Vec<u8>, AbortedTransactions) {
    let (mut set, mut aborted) = (Vec::new(), Vec::new());
    let in_transaction = |it: MessageSetBuilder| it.in_format(MessageFormat::V2).transaction_of(7);
    for index in 0..count {
        let is_committed = index % 3 != 1;
        let record = in_transaction(MessageSetBuilder::compressed(Codec::Gzip));
        set.extend(filled(record, [2 * index]).as_bytes());
        let mut marker = in_transaction(MessageSetBuilder::new());
        let key = [0, 0, 0, u8::from(is_committed)];
        marker.message(2 * index + 1, Some(&key), None).unwrap();
        let mut marker = marker.build().unwrap().as_bytes().to_vec();
        // The attribute of a control batch.
        edit(&mut marker, |it| it[22] |= 0x20);
        set.extend(marker);
        if !is_committed {
            aborted.push(AbortedTransaction {
                producer_id: 7,
                first_offset: 2 * index,
            });
        }
    }
    (set, AbortedTransactions::new(aborted))
}

fn committed_offsets(count: i64) -> Vec<i64> {
    let committed = (0..count).filter(|it| it % 3 != 1);
    committed.map(|it| 2 * it).collect()
}

/// Changes a batch, and corrects its size and checksum.
fn edit(batch: &mut Vec<u8>, change: impl FnOnce(&mut Vec<u8>)) {
    change(batch);
    let size = u32::try_from(batch.len() - 12).unwrap();
    batch[8..12].copy_from_slice(&size.to_be_bytes());
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
}

/// Makes a compressed batch unpack to `content`.
fn replace_content(batch: &mut Vec<u8>, content: &[u8]) {
    let codec = Codec::of_batch_attributes(batch[22]).unwrap().unwrap();
    let payload = codec.compress(MessageFormat::V2, content).unwrap();
    edit(batch, |it| drop(it.splice(HEADER.., payload)));
}

fn read_all(harness: &mut StreamHarness) -> Vec<Message> {
    std::iter::from_fn(|| harness.try_next()?.ok()).collect()
}

#[track_caller]
fn intact_offsets(messages: &[Message]) -> Vec<i64> {
    for message in messages {
        assert_eq!(message.value(), Some(value(message.offset()).as_bytes()));
    }
    messages.iter().map(Message::offset).collect()
}

/// Reads single records in responses of at most `count` batches.
///
/// Returns the offsets before the first error, that error, the offset of a commit, and where a skip resumes.
fn read_to_error(batches: &[Vec<u8>], count: usize) -> (Vec<i64>, StreamError, Option<i64>, i64) {
    let (mut harness, mut offsets) = (StreamHarness::new(0), Vec::new());
    loop {
        let start = harness.position().offset;
        let rest = batches.iter().skip(start.try_into().unwrap());
        let response = Vec::from_iter(rest.take(count).cloned());
        assert!(!response.is_empty(), "no error after {offsets:?}");
        harness.fetch(
            response.concat(),
            start + i64::try_from(response.len()).unwrap(),
        );
        loop {
            match harness.next().unwrap() {
                Ok(offset) => offsets.push(offset),
                Err(StreamError::Timeout) => break,
                Err(error) => {
                    let consumed = harness.info.consumed();
                    return (
                        offsets,
                        error,
                        consumed,
                        harness.info.skip().unwrap().resume,
                    );
                }
            }
        }
    }
}
