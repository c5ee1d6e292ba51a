//! Reads a stream without blocking, for an async task.
//!
//! - `polled_stream`: polls for the next message, batch or commit
//! - `polled_batch`: collects a batch over several polls
//! - `alarm`: wakes the task for its timeouts
//! - `commit_guard`: the cancellation of an async commit

pub(crate) mod alarm;
mod commit_guard;
mod polled_batch;
pub(crate) mod polled_stream;
