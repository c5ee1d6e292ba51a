//! Tests on embedded clusters.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

#[cfg(target_os = "linux")]
mod packages;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod runner;

#[path = "../support/kit/mod.rs"]
mod kit;
#[path = "../support/runtime.rs"]
mod runtime;
#[path = "../scenarios/mod.rs"]
mod scenarios;
#[path = "../support/mod.rs"]
mod support;

mod admin;
mod broker_groups;
mod brokers;
mod examples;
mod group;
mod jobs;
mod kzc;
mod labs;
#[cfg(feature = "async")]
mod manual;
mod offsets;
mod on_embedded;
mod random_group;
#[cfg(target_os = "linux")]
mod random_jobs;
mod relay;
#[cfg(feature = "security")]
mod security;
mod streams;
mod totals;
