//! Tests of messages that the application drops without an acknowledgement.

use super::*;
use crate::error::IncompleteReason;
use crate::events::LOGGED;
use crate::tests::simulator::alone;

const ACK: (&str, &str) = ("consumed.on", "ack");

#[test]
fn only_the_drop_of_the_last_ack_handle_is_reported() {
    let mut harness = harness(None, "10");
    let message = harness.stream.next().unwrap().unwrap();
    let (clone, acker) = (message.clone(), message.acker());
    let last = acker.clone();
    drop((message, clone, acker));
    assert!(reported(&harness).is_empty());
    drop(last);
    assert_eq!(reported(&harness), [0]);

    harness.stream.next().unwrap().unwrap().ack();
    assert_eq!(harness.stream.commit().unwrap()[0].1, 0);
    let stats = harness.info.stats();
    assert_eq!((stats.unacknowledged, stats.abandoned), (1, 1));
}

#[test]
fn a_dropped_batch_logs_one_line() {
    let mut harness = harness(None, "10");
    for _ in 0..2 {
        LOGGED.set(0);
        drop(harness.stream.next_batch(up_to(3)));
        assert_eq!((LOGGED.get(), reported(&harness)), (1, vec![0, 1, 2]));
        assert!(harness.info.seek(0));
        harness.fetch(plain(0..3), 3);
    }
}

#[test]
fn any_ack_handle_can_acknowledge_for_all() {
    let mut harness = harness(None, "10");
    let batch = harness.stream.next_batch(up_to(3)).unwrap().unwrap();
    batch[0].clone().ack();
    batch[1].acker().ack();
    let acker = batch[2].acker();
    drop(batch);
    acker.ack();
    drop(acker);
    assert!(reported(&harness).is_empty());
    assert_eq!(harness.info.consumed(), Some(3));
}

#[test]
fn a_clone_from_peek_holds_the_returned_message() {
    let mut harness = harness(None, "10");
    let clone = harness.stream.peek().unwrap().unwrap().clone();
    drop(harness.stream.peek().unwrap().cloned());
    assert_eq!(harness.next(), Some(Ok(0)));
    let acker = harness.stream.peek().unwrap().unwrap().acker();
    assert_eq!(harness.next(), Some(Ok(1)));
    clone.ack();
    assert!(reported(&harness).is_empty());
    drop(acker);
    assert_eq!(reported(&harness), [1]);
    assert_eq!(harness.info.consumed(), Some(1));

    // An acknowledgement before the return has no effect.
    harness.stream.peek().unwrap().unwrap().acker().ack();
    assert_eq!(harness.next(), Some(Ok(2)));
    assert_eq!(reported(&harness), [2]);
}

#[test]
fn a_visitor_abandons_what_it_neither_keeps_nor_acknowledges() {
    let (mut harness, mut kept) = (harness(None, "10"), None);
    let visit = |message: &Message| match message.offset() {
        0 => message.ack(),
        1 => kept = Some(message.acker()),
        _ => {}
    };
    assert_eq!(harness.stream.visit_batch(up_to(3), visit), Ok(Some(3)));
    assert_eq!(reported(&harness), [2]);
    drop(kept);
    assert_eq!(reported(&harness), [1]);
}

#[test]
fn a_message_that_comes_again_anyway_is_not_reported() {
    let causes: [fn(&StreamHarness); 3] = [
        |it| assert!(it.info.seek(0)),
        |it| it.info.stop_delivery(),
        |it| assert!(it.shutdown_begun.stop()),
    ];
    for cause in causes {
        let mut harness = harness(None, "10");
        drop(harness.stream.peek().unwrap().cloned());
        let message = harness.stream.next().unwrap().unwrap();
        cause(&harness);
        drop(message);
        assert!(reported(&harness).is_empty());
        assert_eq!(harness.info.consumed(), Some(0));
    }
}

#[test]
fn a_seek_frees_a_stream_that_abandoned_messages_block() {
    let mut harness = harness(None, "2");
    assert_eq!(harness.drain(), [0, 1]);
    assert!(harness.info.queue().in_flight().is_blocked());
    assert!(harness.info.seek(1));
    assert!(!harness.info.queue().in_flight().is_blocked());
    harness.fetch(plain(1..3), 3);
    assert_eq!(harness.drain(), [1, 2]);
}

#[test]
fn a_job_fails_at_its_end_or_when_its_stream_is_blocked() {
    alone(|| {
        for (limit, delivered) in [("10", 3), ("2", 2)] {
            let mut harness = harness(Some(3), limit);
            for offset in 0..delivered {
                assert_eq!(harness.next(), Some(Ok(offset)));
            }
            let began = now();
            let error = harness.stream.next().unwrap().unwrap_err();
            assert_eq!((now() - began).as_secs(), 10);
            assert_eq!(error.incomplete_reason(), Some(IncompleteReason::Abandoned));
            assert!(error.to_string().contains("message 0 without"), "{error}");
            assert_eq!(harness.next(), None);
        }
    });
}

/// Returns a stream with the messages 0 to 2.
fn harness(end: Option<i64>, limit: &str) -> StreamHarness {
    let harness = StreamHarness::with_end(0, end, &[ACK, ("ack.max.pending", limit)]);
    harness.fetch(plain(0..3), 3);
    harness
}

fn reported(harness: &StreamHarness) -> Vec<i64> {
    let events = iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
    let offset = |event| match event {
        Event::MessageAbandoned { offset, .. } => offset,
        other => panic!("{other}"),
    };
    events.map(offset).collect()
}
