//! Searches random histories.

use std::time::Instant;

use crate::support::Random;
use crate::tests::group_checker::group::run;
use crate::tests::group_checker::history::History;
use crate::tests::search::{seeds, shrink};

/// Orders of threads to try for each shorter history, because the same seed chooses another order there.
const ORDERS: u64 = 12;

#[test]
fn random_histories_keep_the_rules() {
    search(1000, History::random);
}

#[test]
fn random_jobs_keep_the_rules() {
    search(400, History::random_job);
}

fn search(count: u64, random_history: fn(&mut Random) -> History) {
    let (began, seeds) = (Instant::now(), seeds(count));
    for seed in seeds.clone() {
        // The scheduler draws from the same seed.
        let mut history = random_history(&mut Random::new(!seed));
        let Err(mut failure) = run(&history, seed) else {
            continue;
        };
        let (time, mut order) = (began.elapsed(), seed);
        history.steps = shrink(history.steps.clone(), |steps| {
            let mut shorter = history.clone();
            shorter.steps = steps.to_vec();
            let found = (order..order + ORDERS).find_map(|it| Some((it, run(&shorter, it).err()?)));
            found.map(|found| (order, failure) = found).is_some()
        });
        panic!(
            "seed {seed}, after {time:.1?}: {failure}\nin the order of seed {order}:\n{history}"
        );
    }
    let count = seeds.count();
    println!("{count} histories of a group in {:.1?}", began.elapsed());
}
