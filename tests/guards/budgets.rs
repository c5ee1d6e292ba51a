//! The manual has budgets of words, so that a reader can finish it.

use std::fs;
use std::path::Path;

use crate::source_tree::{files, root};

/// The most words of the READMEs and of all pages in `docs`, except for the changelog.
const MANUAL_BUDGET: usize = 26_000;

const CHANGELOG_BUDGET: usize = 2400;

/// The most words that each new user reads: the README, the start of the guide, and the guarantees.
const NEW_USER_BUDGET: usize = 2900;

const CHANGELOG: &str = "docs/CHANGELOG.md";

#[test]
fn the_manual_is_within_its_budget() {
    let mut pages = files("docs", "md");
    pages.retain(|it| !it.ends_with(CHANGELOG));
    pages.extend(["README.md", "tests/README.md"].map(|it| root().join(it)));
    let count: usize = pages.iter().map(|it| words(&read(it))).sum();
    assert!(
        count <= MANUAL_BUDGET,
        "the manual has {count} words, and may have {MANUAL_BUDGET}; \
         move a passage to the help or an API page, and do not compress it"
    );
}

#[test]
fn the_changelog_is_within_its_budget() {
    let count = words(&read(CHANGELOG));
    assert!(
        count <= CHANGELOG_BUDGET,
        "the changelog has {count} words, and may have {CHANGELOG_BUDGET}; \
         keep only the gains, and the steps that a user must still take"
    );
}

#[test]
fn the_path_of_a_new_user_is_within_its_budget() {
    let guide = read("docs/guide.md");
    let (start, _) = guide.split_once("## Topics and messages").unwrap();
    let count = words(&read("README.md")) + words(start) + words(&read("docs/guarantees.md"));
    assert!(
        count <= NEW_USER_BUDGET,
        "the README, the guide up to its retries, and the guarantees have {count} words, and may have \
         {NEW_USER_BUDGET}; move a passage to a later page, and do not compress it"
    );
}

fn read(page: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

fn words(text: &str) -> usize {
    text.split_whitespace().count()
}
