//! Searches random histories.

use crate::tests::group_checker::group;
use crate::tests::group_checker::history::History;
use crate::tests::search::search;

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
fn random_seeks_and_resets_keep_the_rules() {
    let run = |history: &History, seed| group::run(history, seed).err();
    search(150, History::with_rewinds, |it| &mut it.steps, run);
}
