//! Walks through all sequences of five sightings.

use std::time::{Duration, Instant};

use crate::cluster::{TopicId, TopicPartition};
use crate::topics::{Sighting, TopicChange, TopicHistory, TopicStamp};

const LENGTH: u32 = 5;

/// The time between two sightings. Three in a row make a missing topic a deleted one.
const STEP: Duration = Duration::from_secs(1);
const GRACE_PERIOD: Duration = Duration::from_secs(2);

#[test]
fn zookeeper_shows_a_recreation_for_good() {
    let stamps = [1, 2, 0].map(|it| TopicStamp::Created {
        transaction: it,
        time: it,
    });
    for_all_sequences(stamps, |seen, history| {
        let is_recreated = seen.iter().any(|it| it.stamp() == stamps[1]);
        assert_eq!(history.is_recreated("t"), is_recreated);
        let change = history.change_since("t", stamps[0]);
        let is_final = change.is_some_and(TopicChange::is_final);
        assert_eq!(is_final, is_recreated || is_deleted(seen));
        assert_eq!(history.is_new(&TopicPartition::new("t", 0)), is_recreated);
    });
}

#[test]
fn the_last_id_and_the_last_denial_of_the_brokers_count() {
    let stamps = [1, 2, 3].map(|it| TopicStamp::from(TopicId::new(it)));
    for_all_sequences(stamps, |seen, history| {
        let last = seen.iter().rfind(|it| it.exists()).unwrap().stamp();
        let expected = match seen.last() {
            _ if is_deleted(seen) => Some(TopicChange::Deleted),
            _ if last != stamps[0] => Some(TopicChange::Recreated),
            Some(Sighting::Denied) => Some(TopicChange::Denied),
            _ => None,
        };
        assert_eq!(history.change_since("t", stamps[0]), expected);
    });
}

#[test]
fn a_topic_without_a_stamp_is_never_called_recreated() {
    for_all_sequences([TopicStamp::Unknown; 3], |seen, history| {
        assert!(!history.is_recreated("t"));
        let change = history.change_since("t", TopicStamp::Unknown);
        assert_eq!(change == Some(TopicChange::Deleted), is_deleted(seen));
    });
}

#[test]
fn fewer_partitions_reveal_another_topic_without_a_stamp() {
    let (mut history, began) = (TopicHistory::default(), Instant::now());
    let counts = [(0, 2), (1, 1), (2, 2), (3, 1), (4, 1), (5, 1), (6, 1)];
    let shrunk = counts.map(|(step, count)| {
        let (stamp, partitions) = (TopicStamp::Unknown, (0..count).collect());
        let sighting = Sighting::Present { stamp, partitions };
        history.on_sighting("t", &sighting, GRACE_PERIOD, began + step * STEP);
        history.change_since("t", stamp) == Some(TopicChange::Shrunk(1))
    });
    assert_eq!(shrunk, [false, false, false, false, false, true, true]);
}

#[test]
fn fewer_partitions_do_not_hasten_a_deletion() {
    let (mut history, began) = (TopicHistory::default(), Instant::now());
    let stamp = TopicStamp::Unknown;
    let present = |partitions| Sighting::Present { stamp, partitions };
    let sightings = [present(vec![0, 1]), present(vec![0]), Sighting::Missing];
    for (step, sighting) in (0..).zip(&sightings) {
        history.on_sighting("t", sighting, GRACE_PERIOD, began + step * GRACE_PERIOD);
    }
    assert_eq!(history.change_since("t", stamp), None);
}

#[test]
fn a_full_history_keeps_the_latest_deletion() {
    let mut history = TopicHistory::default();
    let mut delete = |numbers: std::ops::Range<u32>| {
        let all = numbers.map(|it| (format!("{it:05}"), Sighting::Missing));
        history.on_sightings(&all.collect(), Duration::ZERO, Instant::now());
    };
    delete(0..10_002);
    delete(10_002..10_003);
    let changes = ["10001", "10002"].map(|it| history.change_since(it, TopicStamp::Unknown));
    assert_eq!(changes, [None, Some(TopicChange::Deleted)]);
}

/// Calls `check` after each sighting. The member has joined when the topic had the first of `stamps`.
fn for_all_sequences(stamps: [TopicStamp; 3], check: impl Fn(&[Sighting], &TopicHistory)) {
    let present = stamps.map(|stamp| Sighting::Present {
        stamp,
        partitions: vec![0],
    });
    let unreadable = Sighting::Unreadable {
        stamp: stamps[0],
        reason: String::new(),
    };
    let all = [
        &present[..],
        &[unreadable, Sighting::Missing, Sighting::Denied],
    ]
    .concat();
    for number in 0..all.len().pow(LENGTH) {
        let (mut history, began) = (TopicHistory::default(), Instant::now());
        let mut seen = vec![all[0].clone()];
        history.on_sighting("t", &all[0], GRACE_PERIOD, began);
        history.on_join();
        for step in 0..LENGTH {
            let sighting = &all[number / all.len().pow(step) % all.len()];
            history.on_sighting("t", sighting, GRACE_PERIOD, began + step * STEP);
            seen.push(sighting.clone());
            check(&seen, &history);
        }
    }
}

fn is_deleted(seen: &[Sighting]) -> bool {
    seen.ends_with(&[const { Sighting::Missing }; 3])
}
