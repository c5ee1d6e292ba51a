//! Named tests of whole clients and embedded clusters, on the simulated clock and network.
//!
//! The folders have the subjects of `tests/integration`:
//!
//! - `admin`: the tools for operators
//! - `broker_groups`: groups that a broker coordinates
//! - `brokers`: brokers that fail, move or change
//! - `group`: members that join, share partitions and leave
//! - `jobs`: the results of batch jobs
//! - `offsets`: commits, lookups and first positions
//! - `producer`: the messages that an application sends
//! - `security`: TLS and logins
//! - `streams`: the messages and errors that a stream returns
//!
//! A test imports one of these:
//!
//! - `harness`: clusters and members with the default settings
//! - `tests::kit`: the members of the integration tests, with their short timeouts

mod admin;
mod broker_groups;
mod brokers;
mod group;
pub(crate) mod harness;
mod jobs;
mod offsets;
mod producer;
#[cfg(feature = "security")]
mod security;
mod streams;
