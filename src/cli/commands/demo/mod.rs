//! `kzc demo`: runs a group on an embedded cluster with failures, and checks every message.
//!
//! ```text
//!  MessageWriter --- numbers ---> Ledger <--- numbers --- each DemoMember
//!                                   |
//!                                 Report
//! ```
//!
//! The writer and the members connect through sockets, like any client.
//!
//! - `demonstration`: the schedule
//! - `demo_cluster`: the cluster and the members, with the steps that change them
//! - `message_writer`, `demo_member`: write and read numbered messages
//! - `ledger`: records which messages were written and read
//! - `report`: the counts at the end
//! - `view`: the live view on a terminal, with its keys
//! - `transcript`, `status`, `partition_list`: the lines and the table for other outputs

mod demo_cluster;
mod demo_member;
mod demonstration;
mod ledger;
mod message_writer;
mod partition_list;
mod report;
mod status;
mod transcript;
mod view;

pub(crate) use demonstration::demo;
pub(crate) use ledger::Ledger;
pub(crate) use message_writer::message_set;
