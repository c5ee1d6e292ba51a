//! Decides which offset a commit may store.
//!
//! A commit must not pass a message that the application has not finished, or that it expects again.
//!
//! `acks` and `kept` look alike, but their rules differ: a seek forgets unacknowledged messages, the stream's `commit`
//! stops at them, and a rebalance waits for them, and none of that holds for kept ones. One mechanism would also need a
//! count of copies for each message, which would cost the plain loop about a third more instructions.
//!
//! - `commit_history`: the offset that a commit may store
//! - `acks`: unacknowledged messages
//! - `kept`: messages that the application has kept beyond its next request, and their rules
//! - `left`: messages that the application has left to the next owner
//! - `uncommitted`: whether uncommitted messages must come again
//! - `last_write`: whether Kafka has the offset already
//! - `first_start`: the start of a partition without a stored offset, and the messages that it skips

pub(crate) mod acks;
pub(crate) mod commit_history;
pub(crate) mod first_start;
pub(crate) mod kept;
pub(crate) mod last_write;
pub(crate) mod left;
pub(crate) mod uncommitted;
