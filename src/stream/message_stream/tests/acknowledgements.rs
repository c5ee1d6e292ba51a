//! Tests of `consumed.on=ack`.

use super::*;

const ACK: (&str, &str) = ("consumed.on", "ack");

fn bench(offsets: impl IntoIterator<Item = i64> + Clone, properties: &[(&str, &str)]) -> Bench {
    let bench = Bench::with(0, &[&[ACK], properties].concat());
    let next = offsets.clone().into_iter().max().unwrap() + 1;
    bench.fetch(plain(offsets), next);
    bench
}

fn messages(bench: &mut Bench, count: usize) -> Vec<Message> {
    bench.stream.next_batch(up_to(count)).unwrap().unwrap()
}

#[test]
fn a_commit_stores_the_lowest_unacknowledged_offset() {
    let mut bench = bench([1, 2, 5, 9], &[]);
    let committed = |bench: &mut Bench| bench.stream.commit().unwrap()[0].1;
    let messages = messages(&mut bench, 10);
    let [one, two, five, nine] = &messages[..] else {
        panic!("{messages:?}");
    };
    assert_eq!(committed(&mut bench), 1);
    nine.ack();
    five.ack();
    one.ack();
    assert_eq!(committed(&mut bench), 2);
    let stats = bench.info.stats();
    assert_eq!((stats.position, stats.committed), (Some(10), Some(2)));
    assert_eq!((stats.consumed, stats.unacknowledged), (Some(2), 1));
    assert_eq!(stats.oldest_unacknowledged.unwrap().0, 2);
    two.ack();
    assert_eq!(committed(&mut bench), 10);
    assert_eq!(bench.info.stats().oldest_unacknowledged, None);
}

#[test]
fn clones_and_ackers_acknowledge_the_same_message() {
    let mut bench = bench(0..3, &[("ack.max.pending", "2")]);
    let messages = messages(&mut bench, 10);
    assert_eq!(messages.len(), 2, "the batch counts as full");
    messages[0].clone().ack();
    messages[0].ack();
    messages[0].acker().ack();
    assert_eq!(bench.next(), Some(Ok(2)));
    assert_eq!(bench.next(), Some(Err(StreamError::Timeout)));
    assert_eq!(bench.info.consumed(), Some(1));
}

#[test]
fn an_acknowledgement_wakes_a_stream_at_its_limit() {
    let mut bench = bench(0..2, &[("ack.max.pending", "1")]);
    let first = bench.stream.next().unwrap().unwrap();
    let mut stream = bench.stream;
    let (reads, is_reading) = bounded(0);
    let reader = thread::spawn(move || {
        reads.send(()).unwrap();
        stream.next().unwrap().unwrap().offset()
    });
    is_reading.recv().unwrap();
    first.ack();
    assert_eq!(reader.join().unwrap(), 1);
}

#[test]
fn a_stream_without_acknowledgements_reports_them_once() {
    for mode in ["next", "return"] {
        let mut bench = Bench::with(0, &[("consumed.on", mode)]);
        bench.fetch(plain(0..3), 3);
        bench.stream.next().unwrap().unwrap().ack();
        let error = bench.stream.next().unwrap().unwrap_err();
        assert_eq!(error, StreamError::AckDisabled);
        assert_eq!(bench.drain(), [1, 2]);
    }
}

#[test]
fn an_acknowledgement_after_a_seek_or_a_release_has_no_effect() {
    let mut bench = bench(0..3, &[("ack.max.pending", "3")]);
    let before = messages(&mut bench, 3);
    assert!(bench.info.seek(0));
    assert_eq!(bench.info.stats().unacknowledged, 0);
    bench.fetch(plain(0..3), 3);
    let after = messages(&mut bench, 3);
    before.iter().for_each(Message::ack);
    assert_eq!(bench.info.consumed(), Some(0));
    assert_eq!(bench.next(), Some(Err(StreamError::Timeout)));
    after[0].ack();
    assert_eq!(bench.info.consumed(), Some(1));

    bench.info.acks().release();
    after[1].ack();
    assert_eq!(bench.info.stats().unacknowledged, 0);
    bench.fetch(plain(3..6), 6);
    assert_eq!(
        messages(&mut bench, 4).len(),
        3,
        "released ones count no more"
    );
}

#[test]
fn acknowledgements_stay_valid_over_a_pause() {
    let mut bench = bench(0..4, &[]);
    let messages = messages(&mut bench, 2);
    bench.info.pause();
    assert_eq!(bench.next(), Some(Err(StreamError::Timeout)));
    bench.info.resume();
    assert_eq!(bench.position().offset, 2);
    messages[1].ack();
    assert_eq!(bench.info.consumed(), Some(0));
    messages[0].ack();
    assert_eq!(bench.info.consumed(), Some(2));
}

#[test]
fn a_peeked_message_needs_no_acknowledgement() {
    let mut bench = bench(0..2, &[("ack.max.pending", "1")]);
    assert_eq!(bench.stream.peek().unwrap().unwrap().offset(), 0);
    assert_eq!(bench.info.stats().unacknowledged, 0);
    let first = bench.stream.next().unwrap().unwrap();
    assert_eq!(bench.info.stats().unacknowledged, 1);
    first.ack();
    assert_eq!(bench.stream.peek().unwrap().unwrap().offset(), 1);
    assert_eq!(bench.info.consumed(), Some(1));
}

#[test]
fn a_visitor_may_acknowledge_a_borrowed_message() {
    let mut bench = bench(0..5, &[("ack.max.pending", "1")]);
    let visited = bench.stream.visit_batch(up_to(5), Message::ack);
    assert_eq!(visited, Ok(Some(1)));
    assert_eq!(bench.info.consumed(), Some(1));
}

#[test]
fn messages_with_the_same_offset_are_acknowledged_one_by_one() {
    // Messages of a nested compressed message share their offset.
    let [message, other] = [(7, 20), (7, 40)];
    let bench = bench(0..1, &[]);
    for id in [message, other] {
        assert!(bench.info.acks().add(id, 0, Instant::now()));
    }
    bench.info.acks().acknowledge(message, 0);
    assert_eq!(bench.info.stats().oldest_unacknowledged.unwrap().0, 7);
    bench.info.acks().acknowledge(other, 0);
    assert_eq!(bench.info.stats().oldest_unacknowledged, None);
}

#[test]
fn an_overdue_message_is_reported_every_minute() {
    let mut bench = bench(0..2, &[]);
    let messages = messages(&mut bench, 2);
    let begin = Instant::now();
    let after = |seconds| begin + Duration::from_secs(seconds);
    let reported = |seconds| match bench.info.due_reports(after(seconds)).next() {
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
    let mut bench = Bench::with_end(0, Some(2), &[ACK]);
    bench.fetch(plain(0..2), 2);
    let received = messages(&mut bench, 10);
    received[1].ack();
    assert_eq!(bench.next(), Some(Err(StreamError::Timeout)));
    let mut stream = bench.stream;
    let (reads, is_reading) = bounded(0);
    let reader = thread::spawn(move || {
        reads.send(()).unwrap();
        stream.next().is_none()
    });
    is_reading.recv().unwrap();
    received[0].ack();
    assert!(reader.join().unwrap());
    let committed = bench.store.0.lock().last().cloned();
    assert_eq!(committed.map(|(_, offset)| offset), Some(2));
}
