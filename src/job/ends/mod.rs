//! Finds the partitions of a job, and the offsets at which it ends.
//!
//! ```text
//!  EndFinder ---> find_ends ---> ClusterLogs ---> brokers
//!      |
//!      +--- goals and limits ---> Job
//! ```
//!
//! - `end_finder`: retries until each partition has its ends
//! - `log_ends`: the two requests for the goals and the limits
//! - `cluster_logs`: the partitions and offsets that a job requests
//!
//! A cluster that starts again omits partitions for some seconds:
//!
//! - `omitted_partition_wait`: how long the start waits for them
//! - `second_list`: finds the last ones, at the end of a run without a group
//!
//! An open transaction hides the messages after it:
//!
//! - `open_transactions`: reports the transactions at which a job ends
//! - `transaction_wait`: waits for them instead, if no later run continues

pub(crate) mod cluster_logs;
pub(crate) mod end_finder;
pub(crate) mod log_ends;
pub(crate) mod omitted_partition_wait;
mod open_transactions;
pub(crate) mod second_list;
pub(crate) mod transaction_wait;
