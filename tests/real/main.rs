//! Tests on real ZooKeeper servers and Kafka brokers.
//!
//! Tests that only `--all-brokers` runs are ignored. After `setup.sh --all-brokers`, select them as in
//! `on_2_8_2 -- --include-ignored`. The feature `real-brokers` also repeats the tests of `src/zk` and
//! `src/coordination` on real ZooKeeper, as in `--lib on_3_8 -- --ignored`. A JVM needs about 150 MB, so set
//! `--test-threads` on a machine with many cores.
//!
//! A new version of Kafka changes `setup.sh`, `kafka_version.rs`, `every_broker.rs`, and the tested brokers of the
//! manual. A test for a known defect of Kafka has a comment that begins with `KAFKA-` or `Kafka 0.8.2.2`.
//!
//! Behaviour that hardly depends on the broker, such as an outage of ZooKeeper, is tested on 0.8.2.2 and on the embedded
//! cluster. Other tests cover a rolling upgrade from 0.9.0.1 to 3.9.2, `roundrobin` with JVM members up to 1.1.1, and
//! failures among three ZooKeeper servers.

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
mod cooperative_groups;
mod deleted_groups;
mod every_broker;
mod exactly_once;
mod jvm_members;
mod kraft_migration;
mod manual_queries;
mod moved_topics;
mod omitted_partitions;
mod power_cuts;
mod python_clients;
mod rolling_restarts;
mod security;
mod servers;
