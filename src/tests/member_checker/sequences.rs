//! Searches the orders of operations for a broken rule.

use std::time::Instant;

use crate::support::{Random, is_log_printed};
use crate::tests::member_checker::log::Content;
use crate::tests::member_checker::operation::{
    Op, random_commits, random_keeping, random_log_changes, random_sequence,
};
use crate::tests::member_checker::servers::Reply;
use crate::tests::member_checker::setup::{Settings, Setup};
use crate::tests::member_checker::world::run;
use crate::tests::search::{seeds, shrink};

#[test]
fn random_sequences_break_no_rule() {
    search(5_000, Setup::random, random_sequence);
}

#[test]
fn random_sequences_commit_no_kept_message() {
    search(3_000, Setup::random_keeping, random_keeping);
}

#[test]
fn random_sequences_deliver_exactly_the_ranges() {
    search(300, Setup::random_ranges, random_sequence);
}

#[test]
fn random_sequences_follow_a_replaced_log() {
    search(400, Setup::random_origins, random_log_changes);
}

#[test]
fn random_commits_omit_only_offsets_that_kafka_has() {
    search(400, Setup::random_origins, random_commits);
}

#[test]
fn no_sequence_of_three_operations_breaks_a_rule() {
    use Op::*;
    let (fetch, append) = (Fetch(0, Reply::Entries(1)), Append(0, Content::Messages));
    let ops = [
        fetch,
        append,
        Next(0),
        Batch(0, 3),
        Ack(1),
        Seek(0, 1),
        Pause(0),
        Rebalance,
        Expire(0),
        Cut(0),
    ];
    for consumed_on in ["drop", "next", "ack", "return"] {
        let settings = Settings {
            consumed_on,
            ..Settings::PLAIN
        };
        let setup = Setup {
            settings,
            ..Setup::PLAIN
        };
        for number in 0..1000 {
            let three = [1, 10, 100].map(|place| ops[number / place % 10]);
            // Each begins with a full queue.
            let ops = [&[fetch; 2], &three[..]].concat();
            assert!(run(setup, &ops).is_ok(), "{}", describe(setup, ops));
        }
    }
}

fn search(
    count: u64,
    random_setup: fn(&mut Random) -> Setup,
    random_ops: fn(&mut Random, usize) -> Vec<Op>,
) {
    let (began, seeds) = (Instant::now(), seeds(count));
    for seed in seeds.clone() {
        let mut random = Random::new(seed);
        let setup = random_setup(&mut random);
        let ops = random_ops(&mut random, setup.partitions);
        if run(setup, &ops).is_err() {
            let time = began.elapsed();
            panic!("seed {seed}, after {time:.1?}: {}", describe(setup, ops));
        }
    }
    println!("{} sequences in {:.1?}", seeds.count(), began.elapsed());
}

/// Shrinks a sequence that breaks a rule, and describes the result.
fn describe(mut setup: Setup, mut ops: Vec<Op>) -> String {
    // The lines of all simpler runs would hide those of the failure.
    let rounds = if is_log_printed() { 0 } else { 2 };
    for _ in 0..rounds {
        ops = shrink(ops, |ops| run(setup, ops).is_err());
        setup = setup.simplified(|setup| run(setup, &ops).is_err());
    }
    format!("{}\n{ops:?}\n{setup:?}", run(setup, &ops).unwrap_err())
}
