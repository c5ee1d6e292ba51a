//! Programs and data of a released commit still work. `tests/README.md` describes the checks.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

mod api;
#[cfg(feature = "zstd")]
#[path = "../support/kit/archived.rs"]
mod archived;
#[path = "../support/cargo.rs"]
mod cargo;
mod deprecated;
#[path = "../support/example_binary.rs"]
mod example_binary;
mod examples;
mod features;
mod first_examples;
mod glob_imports;
mod keys;
mod listing;
mod metrics;
#[path = "../support/runtime.rs"]
mod runtime;
mod signature;
#[cfg(feature = "zstd")]
mod stored_archive;
mod stored_data;
mod stored_summary;
#[allow(dead_code, unreachable_pub)]
#[path = "../support/wait.rs"]
mod wait;
