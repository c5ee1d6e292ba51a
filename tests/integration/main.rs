//! Tests on embedded clusters, and rules for the source tree.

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
#[cfg(target_os = "linux")]
mod packages;
mod plain_english;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod runner;
mod source_tree;

#[cfg(feature = "cli")]
mod kzc;

#[cfg(all(feature = "cli", feature = "embedded"))]
#[path = "../support/members/mod.rs"]
mod members;
#[cfg(all(feature = "cli", feature = "embedded"))]
#[path = "../support/runtime.rs"]
mod runtime;
#[cfg(all(feature = "cli", feature = "embedded"))]
#[path = "../scenarios/mod.rs"]
mod scenarios;
#[cfg(all(feature = "cli", feature = "embedded"))]
#[path = "../support/mod.rs"]
mod support;

#[cfg(all(feature = "cli", feature = "embedded"))]
mod admin;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod broker_groups;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod brokers;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod group;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod jobs;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod labs;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod offsets;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod on_embedded;
#[cfg(all(feature = "cli", feature = "embedded", target_os = "linux"))]
mod random_jobs;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod random_run;
#[cfg(all(feature = "cli", feature = "embedded", feature = "security"))]
mod security;
#[cfg(all(feature = "cli", feature = "embedded"))]
mod streams;
