//! Searches random histories.

use std::fmt::Display;
use std::time::Instant;

use crate::support::Random;
use crate::tests::group_checker::history::History;
use crate::tests::group_checker::{group, jobs};
use crate::tests::search::{seeds, shrink};

/// Orders of threads to try for each shorter history, because the same seed chooses another order there.
const ORDERS: u64 = 8;

#[test]
fn random_histories_keep_the_rules() {
    let run = |history: &History, seed| group::run(history, seed).err();
    search(1000, History::random, |it| &mut it.steps, run);
}

#[test]
fn random_manual_commits_keep_the_rules() {
    let run = |history: &History, seed| group::run(history, seed).err();
    search(300, History::manual, |it| &mut it.steps, run);
}

#[test]
fn random_jobs_keep_the_rules() {
    let run = |history: &jobs::History, seed| jobs::run(history, seed).err();
    search(350, jobs::History::near, |it| &mut it.steps, run);
}

#[test]
fn random_networks_keep_the_rules() {
    let run = |history: &jobs::History, seed| jobs::run(history, seed).err();
    search(60, jobs::History::far, |it| &mut it.steps, run);
}

#[test]
fn a_seed_replays_its_network() {
    for seed in seeds(3) {
        let history = jobs::History::far(&mut Random::new(!seed));
        let run = || jobs::run(&history, seed).map(|it| it.fingerprint);
        assert_eq!(run(), run(), "seed {seed}:\n{history}");
    }
}

/// `run` returns the first broken rule of a history, in the order of a seed.
fn search<H: Clone + Display, S: Clone>(
    count: u64,
    random_history: fn(&mut Random) -> H,
    steps_of: fn(&mut H) -> &mut Vec<S>,
    run: fn(&H, u64) -> Option<String>,
) {
    let (began, seeds) = (Instant::now(), seeds(count));
    for seed in seeds.clone() {
        // The scheduler draws from the same seed.
        let mut history = random_history(&mut Random::new(!seed));
        let Some(mut failure) = run(&history, seed) else {
            continue;
        };
        let (time, mut order, mut shorter) = (began.elapsed(), seed, history.clone());
        let steps = steps_of(&mut history);
        *steps = shrink(steps.clone(), |steps| {
            *steps_of(&mut shorter) = steps.to_vec();
            let found = (order..order + ORDERS).find_map(|it| Some((it, run(&shorter, it)?)));
            found.map(|found| (order, failure) = found).is_some()
        });
        panic!(
            "seed {seed}, after {time:.1?}: {failure}\nin the order of seed {order}:\n{history}"
        );
    }
    let count = seeds.count();
    println!("{count} histories in {:.1?}", began.elapsed());
}
