//! Programs and data of a released commit still work. `tests/README.md` describes the checks.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

mod api;
mod examples;
mod keys;
mod listing;
mod signature;
mod stored_data;
