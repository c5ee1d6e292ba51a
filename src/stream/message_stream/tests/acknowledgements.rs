//! Tests of `consumed.on=ack`.

use super::*;
use crate::fetch::due_reminders;
use crate::partition::MessageId;

const ACK: (&str, &str) = ("consumed.on", "ack");

fn harness(
    offsets: impl IntoIterator<Item = i64> + Clone,
    properties: &[(&str, &str)],
) -> StreamHarness {
    let harness = StreamHarness::with(0, &[&[ACK], properties].concat());
    let next = offsets.clone().into_iter().max().unwrap() + 1;
    harness.fetch(plain(offsets), next);
    harness
}

fn messages(harness: &mut StreamHarness, count: usize) -> Vec<Message> {
    harness.stream.next_batch(up_to(count)).unwrap().unwrap()
}

#[test]
fn a_commit_stores_the_lowest_unacknowledged_offset() {
    let mut harness = harness([1, 2, 5, 9], &[]);
    let committed = |harness: &mut StreamHarness| harness.stream.commit().unwrap()[0].1;
    let messages = messages(&mut harness, 10);
    let [one, two, five, nine] = &messages[..] else {
        panic!("{messages:?}");
    };
    assert_eq!(committed(&mut harness), 1);
    nine.ack();
    five.ack();
    one.ack();
    assert_eq!(committed(&mut harness), 2);
    let stats = harness.info.stats();
    assert_eq!((stats.position, stats.committed), (Some(10), Some(2)));
    assert_eq!((stats.consumed, stats.unacknowledged), (Some(2), 1));
    assert_eq!(stats.oldest_unacknowledged.unwrap().0, 2);
    two.ack();
    assert_eq!(committed(&mut harness), 10);
    assert_eq!(harness.info.stats().oldest_unacknowledged, None);
}

#[test]
fn clones_and_ackers_acknowledge_the_same_message() {
    let mut harness = harness(0..3, &[("ack.max.pending", "2")]);
    let messages = messages(&mut harness, 10);
    assert_eq!(messages.len(), 2, "the batch counts as full");
    messages[0].clone().ack();
    messages[0].ack();
    messages[0].acker().ack();
    assert_eq!(harness.next(), Some(Ok(2)));
    assert_eq!(harness.next(), Some(Err(StreamError::Timeout)));
    assert_eq!(harness.info.consumed(), Some(1));
}

#[test]
fn an_acknowledgement_wakes_a_stream_at_its_limit() {
    in_many_orders(|| {
        let mut harness = harness(0..2, &[("ack.max.pending", "1")]);
        let first = harness.stream.next().unwrap().unwrap();
        let mut stream = harness.stream;
        let reader = spawn(move || stream.next().unwrap().unwrap().offset());
        first.ack();
        assert_eq!(reader.join().unwrap(), 1);
    });
}

#[test]
fn a_stream_without_acknowledgements_reports_them_once() {
    for mode in ["next", "return"] {
        let mut harness = StreamHarness::with(0, &[("consumed.on", mode)]);
        harness.fetch(plain(0..3), 3);
        harness.stream.next().unwrap().unwrap().ack();
        let error = harness.stream.next().unwrap().unwrap_err();
        assert_eq!(error, StreamError::AckDisabled);
        assert_eq!(harness.drain(), [1, 2]);
    }
}

#[test]
fn an_acknowledgement_after_a_seek_or_a_release_has_no_effect() {
    let mut harness = harness(0..3, &[("ack.max.pending", "3")]);
    let before = messages(&mut harness, 3);
    assert!(harness.info.seek(0));
    assert_eq!(harness.info.stats().unacknowledged, 0);
    harness.fetch(plain(0..3), 3);
    let after = messages(&mut harness, 3);
    before.iter().for_each(Message::ack);
    assert_eq!(harness.info.consumed(), Some(0));
    assert_eq!(harness.next(), Some(Err(StreamError::Timeout)));
    after[0].ack();
    assert_eq!(harness.info.consumed(), Some(1));

    harness.info.with_state(|state| state.release());
    after[1].ack();
    assert_eq!(harness.info.stats().unacknowledged, 0);
    harness.fetch(plain(3..6), 6);
    assert_eq!(
        messages(&mut harness, 4).len(),
        3,
        "released ones count no more"
    );
}

#[test]
fn acknowledgements_stay_valid_over_a_pause() {
    let mut harness = harness(0..4, &[]);
    let messages = messages(&mut harness, 2);
    harness.info.pause();
    assert_eq!(harness.next(), Some(Err(StreamError::Timeout)));
    harness.info.resume();
    assert_eq!(harness.position().offset, 2);
    messages[1].ack();
    assert_eq!(harness.info.consumed(), Some(0));
    messages[0].ack();
    assert_eq!(harness.info.consumed(), Some(2));
}

#[test]
fn a_peeked_message_needs_no_acknowledgement() {
    let mut harness = harness(0..2, &[("ack.max.pending", "1")]);
    assert_eq!(harness.stream.peek().unwrap().unwrap().offset(), 0);
    assert_eq!(harness.info.stats().unacknowledged, 0);
    let first = harness.stream.next().unwrap().unwrap();
    assert_eq!(harness.info.stats().unacknowledged, 1);
    first.ack();
    assert_eq!(harness.stream.peek().unwrap().unwrap().offset(), 1);
    assert_eq!(harness.info.consumed(), Some(1));
}

#[test]
fn a_visitor_may_acknowledge_a_borrowed_message() {
    let mut harness = harness(0..5, &[("ack.max.pending", "1")]);
    let visited = harness.stream.visit_batch(up_to(5), Message::ack);
    assert_eq!(visited, Ok(Some(1)));
    assert_eq!(harness.info.consumed(), Some(1));
}

#[test]
fn messages_with_the_same_offset_are_acknowledged_one_by_one() {
    // Messages of a nested compressed message share their offset.
    let [message, other] = [20, 40].map(|place| MessageId::new(0, 7, place));
    let harness = harness(0..1, &[]);
    for id in [message, other] {
        harness
            .info
            .with_state(|state| state.on_unacknowledged(id, Instant::now()));
    }
    harness
        .info
        .with_state(|state| state.acks.acknowledge(message));
    assert_eq!(harness.info.stats().oldest_unacknowledged.unwrap().0, 7);
    harness
        .info
        .with_state(|state| state.acks.acknowledge(other));
    assert_eq!(harness.info.stats().oldest_unacknowledged, None);
}

#[test]
fn an_overdue_message_is_reported_every_minute() {
    let mut harness = harness(0..2, &[]);
    let messages = messages(&mut harness, 2);
    let begin = Instant::now();
    let after = |seconds| begin + Duration::from_secs(seconds);
    let infos = [Arc::clone(&harness.info)];
    let reported = |seconds| match due_reminders(&infos, after(seconds)).pop() {
        Some(Event::AckOverdue { offset, .. }) => Some(offset),
        _ => None,
    };
    assert_eq!(reported(50), None);
    assert_eq!(reported(61), Some(0));
    assert_eq!(reported(62), None);
    messages[0].ack();
    assert_eq!(reported(122), Some(1));
    messages[1].ack();
    assert_eq!(reported(200), None);
}

#[test]
fn a_stream_ends_after_the_last_acknowledgement() {
    in_many_orders(|| {
        let mut harness = StreamHarness::with_end(0, Some(2), &[ACK]);
        harness.fetch(plain(0..2), 2);
        let received = messages(&mut harness, 10);
        received[1].ack();
        assert_eq!(harness.next(), Some(Err(StreamError::Timeout)));
        let mut stream = harness.stream;
        let reader = spawn(move || stream.next().is_none());
        received[0].ack();
        assert!(reader.join().unwrap());
        assert_eq!(harness.info.consumed(), Some(2));
    });
}

#[test]
fn a_late_ack_does_not_cover_a_message_after_a_reset() {
    // A truncated log reuses offsets for other messages.
    let mut harness = harness(0..3, &[]);
    let before = messages(&mut harness, 3);
    assert!(harness.info.reset_to(0));
    harness.fetch(plain(0..2), 2);
    let after = messages(&mut harness, 2);
    before.iter().for_each(Message::ack);
    assert_eq!(harness.info.consumed(), Some(0));
    after.iter().for_each(Message::ack);
    assert_eq!(harness.info.consumed(), Some(2));
}

#[test]
fn control_records_need_no_acknowledgement() {
    let mut harness = StreamHarness::with(0, &[ACK]);
    harness.fetch(transactions(), 10);
    let batch = messages(&mut harness, 7);
    assert!(harness.try_next().unwrap().is_err());
    assert_eq!(harness.info.consumed(), Some(0));
    batch.iter().for_each(Message::ack);
    assert_eq!(harness.info.consumed(), Some(10));
}

#[test]
fn unacknowledged_messages_take_no_room_in_the_queue() {
    let mut harness = harness(0..3, &[]);
    let queue = Arc::clone(harness.info.queue());
    let (wake, _woken) = crossbeam_channel::bounded(1);
    assert!(queue.reserve(queue.max_bytes(), &wake).is_err());
    let _held = messages(&mut harness, 3);
    assert!(harness.try_next().unwrap().is_err());
    assert!(queue.reserve(queue.max_bytes(), &wake).is_ok());
}

#[test]
fn a_drain_misses_no_message_that_next_returns() {
    // `next` acquires no permit for the second message of a chunk.
    in_many_orders(|| {
        let mut harness = harness(0..2, &[("consumer.timeout.ms", "10")]);
        harness.stream.next().unwrap().unwrap().ack();
        let info = Arc::clone(&harness.info);
        let rebalance = spawn(move || {
            info.stop_delivery();
            info.queue().in_flight().is_any(&[])
        });
        let returned = harness.stream.next().unwrap();
        assert!(rebalance.join().unwrap() || returned.is_err());
    });
}

#[test]
fn an_acknowledgement_wakes_only_a_waiting_stream() {
    let mut harness = harness(0..2, &[]);
    let queue = Arc::clone(harness.info.queue());
    let is_woken = || queue.await_nudge(Some(Instant::now())).is_ok();
    messages(&mut harness, 1)[0].ack();
    assert!(!is_woken());
    let second = messages(&mut harness, 1);
    assert!(queue.in_flight().is_any(&[]));
    second[0].ack();
    assert!(is_woken());
}
