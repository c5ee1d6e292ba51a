//! Ends a stream: at the end of its job, at the shutdown, or when the application drops it.
//!
//! - `end_state`: returns the last errors, and then the end
//! - `stream_end`: the interface of the job that ends a stream
//! - `stream_drop`: whether the drop of a stream shuts the member down, and whether the program has failed
//! - `omission`: keeps the last commit of a failed program at the previous offsets
//! - `unfinished_reads`: warns if the caller of `shutdown` is reading messages, which then repeat

pub(crate) mod end_state;
pub(crate) mod omission;
pub(crate) mod stream_drop;
pub(crate) mod stream_end;
pub(crate) mod unfinished_reads;
