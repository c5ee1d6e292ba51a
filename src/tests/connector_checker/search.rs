//! Searches random histories.

use crate::support::Random;
use crate::tests::connector_checker::cluster::run;
use crate::tests::connector_checker::history::History;
use crate::tests::search::{search, seeds};

#[test]
fn random_jobs_keep_the_rules() {
    search(350, History::near, |it| &mut it.steps, failure);
}

#[test]
fn random_time_limits_keep_the_rules() {
    search(80, History::limited, |it| &mut it.steps, failure);
}

#[test]
fn random_retries_of_commits_keep_the_rules() {
    search(40, History::retrying, |it| &mut it.steps, failure);
}

#[test]
fn random_buffers_of_streams_keep_the_rules() {
    search(60, History::buffering, |it| &mut it.steps, failure);
}

#[test]
fn random_networks_keep_the_rules() {
    search(60, History::far, |it| &mut it.steps, failure);
}

#[test]
fn random_power_cuts_keep_the_rules() {
    search(40, History::restarting, |it| &mut it.steps, failure);
}

#[test]
fn random_loads_keep_the_rules() {
    let history = |random: &mut _| History::loaded(random).with_excess(random);
    search(40, history, |it| &mut it.steps, failure);
}

#[test]
fn random_loads_of_uneven_topics_keep_the_rules() {
    let history = |random: &mut _| History::uneven(random).with_excess(random);
    search(12, history, |it| &mut it.steps, failure);
}

#[test]
fn a_seed_replays_its_network() {
    for seed in seeds(3) {
        let history = History::far(&mut Random::new(!seed));
        let replay = || run(&history, seed).map(|it| it.fingerprint);
        assert_eq!(replay(), replay(), "seed {seed}:\n{history}");
    }
}

fn failure(history: &History, seed: u64) -> Option<String> {
    run(history, seed).err()
}
