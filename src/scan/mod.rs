//! Reads without a group: one listing and one start, for `TopicScan` and for `kzc`.
//!
//! ```text
//!  TopicScan ----+--> list ---> open ---> ConsumerConnector
//!  kzc consume --+     ^
//!  kzc archive --------+
//! ```
//!
//! A run with an end is an ordinary job, which finds its ends and makes the final checks. A *tail* has no end.
//!
//! - `topic_scan`: the public reader of whole topics or a time window
//! - `listing`: the topics and partitions that exist, and the reason for each that is left out
//! - `opening`: creates the streams
//! - `start`: moves them to a time, an offset or the last messages
//! - `continuation`: compares a checkpoint with the logs, and finds the starts of its scan
//! - `refusal`: the error for a checkpoint that does not fit, with its advice
//! - `unreachable`: finds the partitions whose start no leader can report
//! - `recent_end`: waits for the last messages of a window that has just ended

mod continuation;
mod listing;
mod opening;
mod recent_end;
mod refusal;
mod start;
mod topic_scan;
mod unreachable;

pub use listing::{Listing, list};
pub use opening::{Plan, Source, open};
pub use start::Start;
pub use topic_scan::TopicScan;
