//! Explains why a job is incomplete. Skip this folder at a first reading.
//!
//! - `stream_errors`: the errors of a stream that ends, and the reason in each
//! - `reached_time_limit`: the obstacles that `stop_after` must not hide
//! - `dropped_message`: keeps one such obstacle across rebalances
//! - `unread_backlog`: warns of the partitions that a run with `stop_after` has not advanced
//! - `suspect_transactions`: fails the job if a transaction at its end hangs

pub(crate) mod dropped_message;
pub(crate) mod reached_time_limit;
pub(crate) mod stream_errors;
pub(crate) mod suspect_transactions;
pub(crate) mod unread_backlog;
