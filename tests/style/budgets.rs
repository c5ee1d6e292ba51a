//! Each page has a budget of words, so that a new user can finish the manual.

use std::fs;

use crate::pages::{markdown, root};
use crate::source_tree::assert_none;

/// The most words of each page, as `wc -w` counts them.
const BUDGETS: &[(&str, usize)] = &[
    ("README.md", 750),
    ("docs/CONTRIBUTING.md", 650),
    ("docs/archive.md", 1550),
    ("docs/design.md", 2350),
    ("docs/drills.md", 800),
    ("docs/guarantees.md", 900),
    ("docs/guide.md", 3900),
    ("docs/jobs.md", 2350),
    ("docs/kzc.md", 2350),
    ("docs/labs.md", 1100),
    ("docs/migration.md", 2600),
    ("docs/reference/benchmarks.md", 1300),
    ("docs/reference/compatibility.md", 950),
    ("docs/reference/configuration.md", 1500),
    ("docs/reference/losses.md", 1350),
    ("docs/reference/security.md", 1050),
    ("docs/tour.md", 2300),
    ("docs/troubleshooting.md", 1600),
    ("docs/upgrading.md", 1750),
    ("tests/README.md", 1350),
];

/// The most words that each new user reads: the README, the start of the guide, and the guarantees.
const NEW_USER_BUDGET: usize = 3000;

const CURE: &str = "delete or move a passage; do not compress it";

#[test]
fn each_page_is_within_its_budget() {
    let mut violations = Vec::new();
    for &(page, budget) in BUDGETS {
        let count = words(&read(page));
        if count > budget {
            violations.push(format!(
                "{page} has {count} words, and a budget of {budget}"
            ));
        }
    }
    assert_none(&violations, CURE);
}

#[test]
fn each_page_of_the_manual_has_a_budget() {
    let mut violations = Vec::new();
    for page in markdown() {
        let has_budget = BUDGETS.iter().any(|(name, _)| root().join(name) == page);
        if !has_budget && !page.starts_with(root().join("tests/fixtures")) {
            violations.push(page.display().to_string());
        }
    }
    assert_none(
        &violations,
        "add the page to BUDGETS, with its words rounded up to 50",
    );
}

#[test]
fn the_path_of_a_new_user_is_within_its_budget() {
    let guide = read("docs/guide.md");
    let (start, _) = guide.split_once("## Thread pools").unwrap();
    let count = words(&read("README.md")) + words(start) + words(&read("docs/guarantees.md"));
    assert!(
        count <= NEW_USER_BUDGET,
        "the README, the guide before its thread pools, and the guarantees have {count} words; {CURE}"
    );
}

fn read(page: &str) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

fn words(text: &str) -> usize {
    text.split_whitespace().count()
}
