//! Chunks that have several ranges of a job.

use super::*;
use crate::partition::jobs;

#[test]
fn a_chunk_delivers_its_ranges_and_nothing_between_them() {
    let in_pairs = [0, 2, 4, 6, 8].map(|it| compressed(it..it + 2).as_bytes().to_vec());
    let neighbours = neighbours::singles(Codec::Lz4, 0..10).concat();
    let compacted = plain([0, 1, 6, 7, 8, 9]);
    for (label, set, delivered) in [
        (
            "each range is one compressed message",
            &in_pairs.concat()[..],
            &[0, 1, 4, 5, 8, 9][..],
        ),
        (
            "all batches share one buffer",
            &neighbours,
            &[0, 1, 4, 5, 8, 9],
        ),
        (
            "compaction has emptied a range",
            compacted.as_bytes(),
            &[0, 1, 8, 9],
        ),
    ] {
        let mut harness = three_ranges();
        harness.fetch(set, 10);
        assert_eq!(harness.drain(), delivered, "{label}");
    }
}

#[test]
fn the_next_fetch_begins_at_the_first_unread_range() {
    for (label, set, next) in [
        (
            "the response ends between two ranges",
            plain(0..3).as_bytes(),
            3,
        ),
        (
            "the damaged message 4 claims to be 3",
            &damaged([0, 1, 2, 3, 5], 3),
            6,
        ),
    ] {
        let mut harness = three_ranges();
        harness.fetch(set, next);
        assert_eq!(harness.drain(), [0, 1], "{label}");
        assert_eq!(harness.position().offset, 4, "{label}");
    }
}

pub(super) fn three_ranges() -> StreamHarness {
    let (harness, mut ranges) = (StreamHarness::new(0), OffsetRanges::default());
    for range in [0..2, 4..6, 8..10] {
        ranges.add(range);
    }
    harness.info.with_state(|state| {
        jobs::begin(state, ranges);
        jobs::set_span(state, Some(0..10));
    });
    harness
}
