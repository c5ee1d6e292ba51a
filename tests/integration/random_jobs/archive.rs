//! Real `kzc archive` processes under random faults.
//!
//! A round has its own folder and two embedded brokers, whose version follows from the seed.
//! It runs a few jobs of one to three workers, verifies the folder after each, and ends with two runs without faults.
//! Workers differ in their options, get signals, and reach a limit on the size of files. A user moves files away.
//! Topics grow, gain partitions, change their leaders, expire, and are compacted, truncated and created again.
//! A topic of a filter can also be deleted for good, as daily topics are.
//!
//! ```text
//!   plan             the steps that follow from a seed
//!     |
//!   round            takes the steps, and records what it observes
//!     |-- worker     a process and its history
//!     |-- folder     reads each file as soon as it is visible
//!     v
//!   ledger           compares the files, statuses and lost ranges with the logs
//! ```

mod folder;
mod ledger;
mod plan;
mod round;
mod worker;

use parking_lot::Mutex;

use crate::random_jobs::archive::ledger::{Ledger, Totals};
use crate::random_jobs::archive::plan::Plan;
use crate::random_jobs::archive::round::Round;
use crate::random_jobs::play_rounds;

#[test]
fn archives_hold_each_message_once() {
    play_rounds(6, is_sound);
}

/// Runs a round, and prints it if it breaks a rule.
fn is_sound(seed: u64, totals: &Mutex<Totals>) -> bool {
    let plan = Plan::of(seed);
    let round = Round::play(&plan);
    let ledger = Ledger::new(&round);
    ledger.add_to(&mut totals.lock());
    let violations = ledger.violations();
    if !violations.is_empty() {
        let lines = violations.iter().map(|it| format!("seed {seed}: {it}\n"));
        println!(
            "=== KZC_RANDOM_SEED={seed} KZC_RANDOM_ROUNDS=1\n{round}{}",
            String::from_iter(lines)
        );
    }
    violations.is_empty()
}
