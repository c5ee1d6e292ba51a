//! Searches random histories.
//!
//! `KZC_CHECKER_FACTOR` multiplies their number, and `KZC_CHECKER_SEED` sets the first seed.

use std::time::Instant;

use crate::tests::group_checker::group::run;
use crate::tests::group_checker::history::History;

const HISTORIES: u64 = 1000;

/// Orders of threads to try for each shorter history, because the same seed chooses another order there.
const ORDERS: u64 = 12;

#[test]
fn random_histories_keep_the_rules() {
    let first = setting("KZC_CHECKER_SEED", 0);
    let count = HISTORIES * setting("KZC_CHECKER_FACTOR", 1);
    let began = Instant::now();
    for seed in first..first + count {
        let history = History::random(seed);
        if let Err(failure) = run(&history, seed) {
            let (number, time) = (seed - first + 1, began.elapsed());
            println!("history {number} failed after {time:.1?}: {failure}");
            let (history, order, failure) = shrink(history, seed, failure);
            panic!("seed {seed}: {failure}\nshrunk, with the order of seed {order}:\n{history}");
        }
    }
    println!("{count} histories of a group in {:.1?}", began.elapsed());
}

/// Removes steps for as long as the history still fails. Returns it with the seed of its order, and its failure.
fn shrink(mut history: History, mut seed: u64, mut failure: String) -> (History, u64, String) {
    loop {
        let length = history.steps.len();
        for index in (0..length).rev() {
            let mut shorter = history.clone();
            shorter.steps.remove(index);
            let fails = |seed| Some((seed, run(&shorter, seed).err()?));
            if let Some(found) = (seed..seed + ORDERS).find_map(fails) {
                (history, (seed, failure)) = (shorter, found);
            }
        }
        if history.steps.len() == length {
            return (history, seed, failure);
        }
    }
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect(name))
}
