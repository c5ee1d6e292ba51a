//! Rules for the source tree and the manual. They test no behaviour, so `cargo test` omits them.
//!
//! `tests/guards.sh` compiles this folder without Cargo, so it can use only `std`.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

mod conventions;
mod documents;
mod import_graph;
mod layering;
mod links;
mod sentences;
mod source_tree;
#[path = "../support/violations.rs"]
mod violations;
