//! The first pages have a budget of words, so that a new user can finish them.

use std::fs;

use crate::source_tree::root;

/// The most words that each new user reads: the README, the start of the guide, and the guarantees.
const NEW_USER_BUDGET: usize = 3400;

#[test]
fn the_path_of_a_new_user_is_within_its_budget() {
    let guide = read("docs/guide.md");
    let (start, _) = guide.split_once("## Thread pools").unwrap();
    let count = words(&read("README.md")) + words(start) + words(&read("docs/guarantees.md"));
    assert!(
        count <= NEW_USER_BUDGET,
        "the README, the guide before its thread pools, and the guarantees have {count} words; \
         move a passage to a later page, and do not compress it"
    );
}

fn read(page: &str) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

fn words(text: &str) -> usize {
    text.split_whitespace().count()
}
