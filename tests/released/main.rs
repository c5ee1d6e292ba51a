//! Programs and data of a released commit still work.
//!
//! A *listing* has one line for each fact on which a program can rely: `api.txt`, `features.txt`, `kzc.txt`,
//! `metrics.txt` and `keys.txt`. A *frozen* example is a copy from a release, in a folder named after its version. If
//! one fails, or stored data does not open, fix the code, and leave the copy or the fixture as it is.
//!
//! Before you change more than the comments of an example, freeze it: copy it as the last release has it to a folder
//! such as `v1_7_0/examples`, with `//` for `//!`, without its tests, and with `env.rs`. List it in `programs.rs` and
//! in the test of `examples.rs` that runs those, and remove it from `UNCHANGED`.
//!
//! For a new release, run these commands with `KZC_WRITE_LISTINGS=1`, which can only add lines:
//!
//! ```sh
//! cargo test --test released -- --include-ignored
//! cargo test --bin kzc released
//! ```
//!
//! Add its keys to `keys.txt`, each after the settings that it needs. Add its new or changed examples to `UNCHANGED`,
//! whose test prints the right checksum. `docs/CHANGELOG.md` has the commit of each release.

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
