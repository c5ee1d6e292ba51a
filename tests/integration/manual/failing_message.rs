//! The steps of `troubleshooting.md` for a message that always fails.

use super::JOB;
use super::programs::REFUSED;
use super::trial::{Disk, MESSAGES, Trial};
use crate::kit::{GROUP, Operator};

const PAGE: &str = include_str!("../../../docs/troubleshooting.md");

#[test]
fn the_steps_skip_only_the_failing_message_of_a_batch() {
    // The block takes the size of its batches from this key.
    follow_steps(
        "failing_message",
        "max.poll.records=1",
        "max.poll.records=50",
    );
}

#[test]
fn the_steps_skip_only_the_failing_message_of_a_loop() {
    follow_steps("failing_loop", "consumed.on=next", "consumed.on=drop");
}

#[test]
fn the_steps_skip_only_the_failing_message_of_a_pool() {
    follow_steps("failing_pool", "", "");
}

/// Runs the block once with the `changed` line in its property file, and then with the `restored` one.
fn follow_steps(block: &'static str, changed: &str, restored: &str) {
    let mut trial = Trial::new(block, JOB);
    let mut log = trial.run(Disk::Free, false);
    trial.set(changed);
    log += &trial.run(Disk::Free, false);
    assert!(
        log.contains(&format!("offset {REFUSED} of orders/0")),
        "{log}"
    );

    let operator = Operator::of(&trial.cluster);
    let [save, reset, table] = transcript();
    let (saved, _) = operator.run(&save, "", 0);
    assert!(
        saved.contains(&format!(r#""value":"{REFUSED}""#)),
        "{saved}"
    );
    let (preview, _) = operator.run(&reset, "", 0);
    assert!(
        preview.split_whitespace().eq(table.split_whitespace()),
        "{preview}"
    );
    operator.run(&format!("{reset} --execute"), "", 0);

    trial.set(restored);
    trial.run(Disk::Free, true);
    assert_eq!(trial.missing(), [REFUSED]);
    assert_eq!(trial.committed(), MESSAGES);
}

#[test]
fn the_reset_alone_also_skips_good_messages() {
    let mut trial = Trial::new("failing_message", JOB);
    trial.run(Disk::Free, false);
    let [_, reset, _] = transcript();
    Operator::of(&trial.cluster).run(&format!("{reset} --execute"), "", 0);
    trial.run(Disk::Free, true);
    assert!(trial.missing().contains(&(REFUSED - 1)));
}

/// Returns the arguments of the page's two commands, and the table that the second prints.
fn transcript() -> [String; 3] {
    let (_, section) = PAGE.split_once("## A message always fails").unwrap();
    let (_, rest) = section.split_once("$ kzc ").unwrap();
    let (save, rest) = rest.split_once(" > failed.json\n$ kzc ").unwrap();
    let (reset, rest) = rest.split_once('\n').unwrap();
    let (table, _) = rest.split_once("```").unwrap();
    [save, reset, table].map(|it| it.replace("billing", GROUP))
}
