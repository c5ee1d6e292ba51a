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
//! A test gets its helpers with `use crate::tests::kit::*;`.
//! `four_messages` has a cluster that tests of two folders share.

mod admin;
mod broker_groups;
mod brokers;
mod four_messages;
mod group;
mod jobs;
mod offsets;
mod producer;
#[cfg(feature = "security")]
mod security;
mod streams;
