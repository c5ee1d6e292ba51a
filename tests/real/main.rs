//! Tests on real ZooKeeper servers and Kafka brokers. See tests/README.md.

// Clippy does not treat shared helpers as test code.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used
)]

#[path = "../support/kit/mod.rs"]
mod kit;
#[path = "../support/runtime.rs"]
mod runtime;
#[path = "../scenarios/mod.rs"]
mod scenarios;
#[path = "../support/mod.rs"]
mod support;

mod broker_groups;
mod brokers;
mod every_broker;
mod exactly_once;
mod jvm_members;
mod kraft_migration;
mod manual_queries;
mod moved_topics;
mod python_clients;
mod rolling_restarts;
mod security;
mod servers;
