//! `classic.rs`, with which the labs begin.

use std::process::Command;

use super::programs::{assert_fails, assert_passes};
use crate::kit::example::example;

#[test]
fn fetch_offset_moves_ahead_of_the_consumed_one() {
    let output = Command::new(example("classic"))
        .env_remove("TOPIC")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text.lines().filter(|line| line.starts_with("orders/0:"));
    let offsets = lines.map(|line| {
        let (_, offsets) = line.split_once(", consumed ").unwrap();
        let (consumed, fetched) = offsets.split_once(", fetched ").unwrap();
        (
            consumed.parse::<i64>().unwrap(),
            fetched.parse::<i64>().unwrap(),
        )
    });
    let (consumed, fetched): (Vec<i64>, Vec<i64>) = offsets.unzip();
    assert_eq!(consumed, Vec::from_iter(0..10), "{text}");
    // The application, the queue and the fetcher each hold at most one chunk of two messages.
    let mut distances = fetched
        .iter()
        .zip(&consumed)
        .map(|(fetched, consumed)| fetched - consumed);
    assert!(distances.all(|it| (1..=6).contains(&it)), "{text}");
}

#[test]
fn passes_slow_broker() {
    assert_passes("slow-broker", &[example("classic")]);
}

#[test]
fn fails_leader_without_a_leader_finder() {
    assert_fails("leader", &[example("classic")], "exited");
}
