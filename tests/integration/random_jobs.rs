//! Jobs of real `kzc consume` processes under random faults.
//!
//! A round has its own embedded cluster, with a ZooKeeper group for an even seed, and a broker group for an odd one.
//! It runs a few jobs of one to three workers, and then one without faults.
//! Outputs block, close and fill up, and workers get signals.
//! Logs can have a past. Topics grow, lose their first messages, and are deleted and recreated.
//! Transactions stay open, commit, abort and hold offsets of the group, and days pass between the jobs.
//!
//! ```text
//!   plan             the steps that follow from a seed
//!     |
//!   round            takes the steps, and records what it observes
//!     |-- topics     the cluster; `log` is the history of a partition
//!     |-- worker     a process and its `output`; `run` is its history
//!     v
//!   ledger           judges the histories when the round is over, with `accounts` and `outcome`
//! ```
//!
//! `archive` has rounds of `kzc archive` on the same topics.
//!
//! The seed fixes the steps but not the timing of the processes, so a failure can need several attempts to recur.
//! A slow machine can make workers lose their sessions and fail, which breaks no rule.

mod accounts;
#[cfg(feature = "zstd")]
mod archive;
mod ledger;
mod log;
mod outcome;
mod output;
mod plan;
mod round;
mod run;
mod topics;
mod worker;

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use parking_lot::Mutex;

use crate::random_jobs::ledger::{Ledger, Totals};
use crate::random_jobs::plan::Plan;
use crate::random_jobs::round::Round;
use crate::support::{from_environment, random_seed, search_depth};

/// Most rounds that run at the same time. They wait most of the time.
const LANES: u64 = 12;

/// Lanes of the number of rounds in a full search.
const FULL_LANES: u64 = 3;

/// The clock of a round, which counts its steps and observations.
type Tick = usize;

/// The result of a rule, with the text of its violation.
type Verdict = Result<(), String>;

#[test]
fn jobs_lose_nothing_in_silence() {
    play_rounds(24, is_sound);
}

/// Runs a round for each seed, and prints what they have added up.
fn play_rounds<T: Debug + Default + Send>(full: u64, is_sound: fn(u64, &Mutex<T>) -> bool) {
    let first = random_seed();
    let rounds = from_environment("KZC_RANDOM_ROUNDS").unwrap_or(search_depth(full));
    println!("KZC_RANDOM_SEED={first} KZC_RANDOM_ROUNDS={rounds}");
    let next = AtomicU64::new(0);
    let (totals, failed) = (Mutex::default(), Mutex::new(Vec::new()));
    let lane = || {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|it| *it < rounds) {
            let seed = first.wrapping_add(number);
            if !is_sound(seed, &totals) {
                failed.lock().push(seed);
            }
        }
    };
    let lanes = rounds.div_ceil(full / FULL_LANES).min(LANES);
    thread::scope(|scope| (0..lanes).for_each(|_| drop(scope.spawn(lane))));
    println!("{:?}", totals.into_inner());
    let failed = failed.into_inner();
    assert!(failed.is_empty(), "the seeds {failed:?} have failed");
}

/// Runs a round, and prints it if it breaks a rule.
fn is_sound(seed: u64, totals: &Mutex<Totals>) -> bool {
    let plan = Plan::of(seed);
    let history = Round::play(&plan);
    let ledger = Ledger::new(&plan.setup, &history);
    ledger.add_to(&mut totals.lock());
    let violations = ledger.violations();
    if !violations.is_empty() {
        let lines = violations.iter().map(|it| format!("seed {seed}: {it}\n"));
        println!(
            "=== KZC_RANDOM_SEED={seed} KZC_RANDOM_ROUNDS=1\n{:?}\n{history}{}",
            plan.setup,
            String::from_iter(lines)
        );
    }
    violations.is_empty()
}
