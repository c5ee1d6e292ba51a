//! Tests a panic in the visitor of `visit_batch`.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::*;

#[test]
fn a_stream_continues_after_a_caught_panic() {
    // Otherwise a message that always causes a panic would repeat the ones before it forever.
    for set in sets() {
        let mut harness = after_panic(&set, 3, "next");
        let batch = harness.stream.next_batch(up_to(100)).unwrap().unwrap();
        assert!(batch.iter().map(Message::offset).eq([4, 5]), "{batch:?}");
    }
}

#[test]
fn a_pause_after_a_caught_panic_repeats_nothing() {
    for set in sets() {
        let mut harness = after_panic(&set, 3, "next");
        harness.info.pause();
        assert!(harness.drain().is_empty());
        harness.info.resume();
        assert_eq!(harness.position().offset, 4);
    }
}

#[test]
fn a_commit_after_a_caught_panic_includes_its_message() {
    for set in sets() {
        let mut harness = after_panic(&set, 5, "next");
        let stored = [(harness.info.topic_partition().clone(), 6)];
        assert_eq!(harness.stream.commit().unwrap(), stored);
    }
}

#[test]
fn a_panic_consumes_messages_only_on_return() {
    for (consumed_on, consumed) in [("next", 0), ("ack", 3), ("return", 4)] {
        for set in sets() {
            let harness = after_panic(&set, 3, consumed_on);
            drop(harness.stream);
            assert_eq!(harness.info.consumed(), Some(consumed), "{consumed_on}");
        }
    }
}

/// Returns a stream whose visitor has panicked at `offset` of `set`. With `ack`, earlier messages are acknowledged.
fn after_panic(set: &MessageSet, offset: i64, consumed_on: &str) -> StreamHarness {
    let mut harness = StreamHarness::with(0, &[("consumed.on", consumed_on)]);
    harness.fetch(set, 6);
    let visit = |message: &Message| {
        assert!(message.offset() != offset, "on purpose");
        if consumed_on == "ack" {
            message.ack();
        }
    };
    let limits = BatchLimits {
        fill: true,
        ..up_to(100)
    };
    let visit = AssertUnwindSafe(|| harness.stream.visit_batch(limits, visit));
    let panic = catch_unwind(visit).unwrap_err();
    assert_eq!(panic.downcast_ref(), Some(&"on purpose"));
    harness
}

/// Returns the offsets 0 to 5 in each kind of set that has its own loop.
fn sets() -> Vec<MessageSet> {
    let mut sets = vec![compressed(0..6)];
    for format in [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2] {
        // Only the longer messages get hints.
        for value in [&[7; 1][..], &[7; 100]] {
            let mut set = MessageSetBuilder::new().in_format(format);
            for offset in 0..6 {
                set.message(offset, None, Some(value)).unwrap();
            }
            sets.push(set.build().unwrap());
        }
    }
    sets
}
