//! Rules for names and pages. They test no behaviour, so `.ci/run` runs them, and `cargo test` does not.

// Clippy does not treat shared helpers as test code.
#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

mod budgets;
mod links;
mod names;
mod pages;
mod sentences;
// Only the rules for layers need all of it.
#[allow(dead_code)]
#[path = "../integration/guards/source_tree.rs"]
mod source_tree;
