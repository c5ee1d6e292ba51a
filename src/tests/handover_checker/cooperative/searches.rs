//! One search for each kind of history.

use crate::tests::handover_checker::cooperative::group::failure;
use crate::tests::handover_checker::cooperative::history::History;
use crate::tests::search::search;

#[test]
fn random_cooperative_groups_keep_the_rules() {
    search(30, History::random, |it| &mut it.steps, failure);
}

#[test]
fn random_lost_responses_keep_the_rules() {
    search(
        20,
        History::with_lost_responses,
        |it| &mut it.steps,
        failure,
    );
}

#[test]
fn random_long_joins_keep_the_rules() {
    search(20, History::with_long_join, |it| &mut it.steps, failure);
}

#[test]
fn random_faults_in_joins_keep_the_rules() {
    search(24, History::with_fault_in_join, |it| &mut it.steps, failure);
}

#[test]
fn random_outages_keep_the_rules() {
    search(20, History::with_outages, |it| &mut it.steps, failure);
}

#[test]
fn random_lost_joins_stop_nothing() {
    search(20, History::with_lost_join, |it| &mut it.steps, failure);
}

#[test]
fn random_writers_keep_the_rules() {
    search(50, History::with_writers, |it| &mut it.steps, failure);
}

#[test]
fn random_kills_of_writers_keep_the_rules() {
    search(40, History::with_kills, |it| &mut it.steps, failure);
}

#[test]
fn random_faulty_calls_keep_the_rules() {
    search(40, History::with_faulty_call, |it| &mut it.steps, failure);
}

#[test]
fn random_faulty_releases_keep_the_rules() {
    search(
        20,
        History::with_faulty_release,
        |it| &mut it.steps,
        failure,
    );
}
