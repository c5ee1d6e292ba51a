//! Batches of which the application consumes only the beginning.

use super::*;
use crate::tests::logged_warnings::warnings_of;

/// Returns a batch of the offsets 0 to 5, from two chunks.
fn batch_of_six(harness: &mut StreamHarness) -> Vec<Message> {
    harness.fetch(plain(0..3), 3);
    harness.fetch(compressed(3..8), 8);
    harness.stream.next_batch(up_to(6)).unwrap().unwrap()
}

#[test]
fn the_rest_is_not_consumed_and_is_delivered_again() {
    for (kept, offset) in (0..6).zip(0..) {
        let mut harness = StreamHarness::new(0);
        let batch = batch_of_six(&mut harness);
        harness.stream.put_back(&batch[kept..]);
        assert!(harness.drain().is_empty());
        assert_eq!(harness.info.consumed(), Some(offset));
        assert_eq!(harness.position().offset, offset);
        harness.fetch(plain(0..8), 8);
        assert_eq!(harness.drain(), Vec::from_iter(offset..8));
    }
}

#[test]
fn the_lowest_offset_decides() {
    let mut harness = StreamHarness::new(0);
    let batch = batch_of_six(&mut harness);
    harness
        .stream
        .put_back(&[4, 1, 5].map(|it| batch[it].clone()));
    assert_eq!(harness.info.consumed(), Some(1));
    assert_eq!(harness.position().offset, 1);
}

#[test]
fn a_message_from_before_a_seek_does_not_decide() {
    let mut harness = StreamHarness::with(0, &[("consumed.on", "next")]);
    let outdated = batch_of_six(&mut harness).remove(1);
    harness.info.seek(0);
    let current = batch_of_six(&mut harness).remove(4);
    harness.stream.put_back(&[outdated, current]);
    assert_eq!(
        (harness.position().offset, harness.info.consumed()),
        (4, Some(4))
    );
}

#[test]
fn a_rebalance_waits_only_for_a_manual_commit() {
    for (commits, waits) in [("true", false), ("false", true)] {
        let mut harness = StreamHarness::with(0, &[("auto.commit.enable", commits)]);
        let batch = batch_of_six(&mut harness);
        harness.stream.put_back(&batch[2..]);
        assert_eq!(harness.info.queue().in_flight().is_any(&[]), waits);
    }
}

#[test]
fn an_empty_rest_consumes_the_batch() {
    let mut harness = StreamHarness::new(0);
    batch_of_six(&mut harness);
    harness.stream.put_back(&[]);
    assert_eq!(harness.info.consumed(), Some(6));
    assert_eq!(harness.drain(), [6, 7]);
}

#[test]
fn a_revoked_partition_counts_only_the_beginning() {
    let mut harness = StreamHarness::new(0);
    let batch = batch_of_six(&mut harness);
    harness.info.revoke();
    harness.stream.put_back(&batch[2..]);
    assert!(harness.drain().is_empty());
    assert_eq!(harness.info.consumed(), Some(2));
}

#[test]
fn a_later_version_keeps_its_position() {
    for offset in [1, 50] {
        let mut harness = StreamHarness::new(0);
        let batch = batch_of_six(&mut harness);
        harness.info.seek(offset);
        harness.stream.put_back(&batch[4..]);
        assert_eq!(harness.info.consumed(), Some(offset));
        assert_eq!(harness.position().offset, offset);
    }
}

#[test]
fn a_reset_after_the_rest_is_not_consumed() {
    let mut harness = StreamHarness::new(10);
    harness.fetch(plain(10..12), 12);
    assert!(harness.info.reset_to(100));
    let batch = harness.stream.next_batch(up_to(10)).unwrap().unwrap();
    harness.stream.put_back(&batch[1..]);
    assert!(harness.drain().is_empty());
    assert_eq!(harness.info.consumed(), Some(11));
}

#[test]
fn an_earlier_batch_stays_consumed() {
    let mut harness = StreamHarness::with(0, &[("consumed.on", "next")]);
    let earlier = batch_of_six(&mut harness);
    assert_eq!(harness.next(), Some(Ok(6)));
    let warnings = warnings_of(|| harness.stream.put_back(&earlier));
    assert!(
        warnings.starts_with("cannot put back offset 0 "),
        "{warnings}"
    );
    assert_eq!(harness.info.consumed(), Some(6));
}

#[test]
fn only_a_consumed_rest_causes_a_warning() {
    for (consumed_on, warns) in [("next", false), ("ack", false), ("return", true)] {
        let mut harness = StreamHarness::with(0, &[("consumed.on", consumed_on)]);
        let batch = batch_of_six(&mut harness);
        let warnings = warnings_of(|| harness.stream.put_back(&batch[2..]));
        assert_eq!(warnings.contains("put back offset 2 "), warns, "{warnings}");
        harness.info.seek(50);
        assert_eq!(warnings_of(|| harness.stream.put_back(&batch[2..])), "");
    }
}
