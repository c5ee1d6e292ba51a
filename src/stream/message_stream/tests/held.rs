//! Tests of messages that the application holds after they count as consumed.

use super::*;

#[test]
fn collected_messages_cause_one_warning_and_are_consumed() {
    for mut harness in layouts(&[]) {
        harness.stream.nth(1);
        let _batch = Vec::from_iter(harness.stream.by_ref().take(7));
        assert_eq!((warnings(&harness), harness.info.consumed()), (1, Some(8)));
    }
}

#[test]
fn collected_batches_cause_one_warning() {
    for mut harness in layouts(&[]) {
        let _batches = [0; 4].map(|_| harness.stream.next_batch(up_to(2)));
        assert_eq!(warnings(&harness), 1);
    }
}

#[test]
fn the_previous_message_causes_no_warning() {
    for mut harness in layouts(&[]) {
        let mut message = harness.stream.next();
        for _ in 1..9 {
            let _previous = message.clone();
            message = harness.stream.next();
        }
        assert_eq!(warnings(&harness), 0);
    }
}

#[test]
fn the_previous_batch_causes_no_warning() {
    for mut harness in layouts(&[]) {
        let mut batch = harness.stream.next_batch(up_to(4)).unwrap().unwrap();
        while let Some(_previous) = batch.last().cloned() {
            batch = harness.stream.next_batch(up_to(4)).unwrap().unwrap();
        }
        assert_eq!(warnings(&harness), 0);
    }
}

#[test]
fn an_explicit_mode_or_manual_commits_cause_no_warning() {
    let modes = ["next", "return", "ack"].map(|it| ("consumed.on", it));
    for property in modes.into_iter().chain([("auto.commit.enable", "false")]) {
        for mut harness in layouts(&[property]) {
            let _batch = Vec::from_iter(harness.stream.by_ref().take(9));
            assert_eq!(warnings(&harness), 0);
        }
    }
}

/// Returns streams with nine messages: in one buffer or in one each, both plain and compressed.
fn layouts(properties: &[(&str, &str)]) -> [StreamHarness; 4] {
    let all = [0; 4].map(|_| StreamHarness::with(0, properties));
    all[0].fetch(plain(0..9), 9);
    all[1].fetch(compressed(0..9), 9);
    (0..9).for_each(|it| all[2].fetch(plain([it]), it + 1));
    let wrappers = (0..9).flat_map(|it| compressed([it]).as_bytes().to_vec());
    all[3].fetch(Vec::from_iter(wrappers), 9);
    all
}

fn warnings(harness: &StreamHarness) -> usize {
    let events = iter::from_fn(|| harness.events.next_timeout(Duration::ZERO));
    events
        .filter(|it| *it == Event::ConsumedMessagesHeld)
        .count()
}
