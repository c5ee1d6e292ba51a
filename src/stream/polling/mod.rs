//! Reads a stream without blocking, for an async task.
//!
//! - `polled_stream`: polls for the next message, batch or commit
//! - `polled_batch`: collects a batch over several polls
//! - `alarm`: wakes the task for its timeouts

pub(crate) mod alarm;
mod polled_batch;
pub(crate) mod polled_stream;
