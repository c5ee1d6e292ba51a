//! The seeds of the checkers, and the shrinking of a failure.

use std::fmt::Display;
use std::ops::Range;
use std::time::Instant;

use crate::support::{Random, from_environment, is_log_printed, search_depth};

/// Orders of threads to try for each shorter history, because the same seed chooses another order there.
const ORDERS: u64 = 8;

/// Runs random histories. `run` returns the first broken rule of a history, in the order of a seed.
#[cfg_attr(not(feature = "embedded"), allow(dead_code))]
pub(super) fn search<H: Clone + Display, S: Clone>(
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

/// Returns the seeds of a random search that has `count` of them at its full depth.
pub(super) fn seeds(count: u64) -> Seeds {
    let count = search_depth(count);
    let first = from_environment("KZC_CHECKER_SEED").unwrap_or(0);
    Seeds {
        remaining: first..first + count,
        current: None,
    }
}

/// The seeds of a test. A panic in a loop over them prints the command that replays the seed with its log.
#[derive(Clone)]
pub(super) struct Seeds {
    remaining: Range<u64>,
    current: Option<u64>,
}

impl Iterator for Seeds {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        self.current = self.remaining.next();
        self.current
    }
}

impl Drop for Seeds {
    fn drop(&mut self) {
        if let Some(seed) = self.current
            && std::thread::panicking()
        {
            eprintln!("replay it with its log:\n{}", replay_command(seed));
        }
    }
}

fn replay_command(seed: u64) -> String {
    // Other features would need another build.
    let features = if cfg!(feature = "real-brokers") {
        " --features real-brokers"
    } else {
        ""
    };
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    format!(
        "KZC_LOG=debug KZC_CHECKER_SEED={seed} cargo test{features} --lib -- --include-ignored --exact {test}"
    )
}

/// Removes steps as long as the rest `fails`.
pub(super) fn shrink<T: Clone>(mut steps: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    // The lines of all shorter runs would hide those of the failure.
    if is_log_printed() {
        return steps;
    }
    loop {
        let length = steps.len();
        for width in [8, 2, 1] {
            for start in (0..steps.len()).rev() {
                let Some(after) = steps.get(start + width..) else {
                    continue;
                };
                let fewer = [&steps[..start], after].concat();
                if fails(&fewer) {
                    steps = fewer;
                }
            }
        }
        if steps.len() == length {
            return steps;
        }
    }
}

#[test]
fn the_replay_command_names_its_seed_and_test() {
    let command = replay_command(76);
    assert!(command.starts_with("KZC_LOG=debug KZC_CHECKER_SEED=76 cargo test "));
    assert!(command.ends_with(" tests::search::the_replay_command_names_its_seed_and_test"));
}
