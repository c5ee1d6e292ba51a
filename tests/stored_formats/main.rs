//! Data that a release has stored still opens, and its metrics keep their names.
//!
//! If stored data does not open, fix the code, and leave the fixture as it is.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

#[cfg(feature = "zstd")]
#[path = "../support/kit/archived.rs"]
mod archived;
mod metrics;
#[path = "../support/runtime.rs"]
mod runtime;
#[cfg(feature = "zstd")]
mod stored_archive;
mod stored_checkpoint;
mod stored_data;
mod stored_summary;
#[allow(dead_code, unreachable_pub)]
#[path = "../support/wait.rs"]
mod wait;
