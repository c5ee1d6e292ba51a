//! How a run of `consume` or `perf` reads.
//!
//! ```text
//!  lifecycle: connect ---> subscription ---> start_position ---> read, within limits ---> commit, leave
//!                 |             |
//!                 |             +---> readable_partitions
//!                 +---> run_watcher ---> wait_report
//! ```
//!
//! - `lifecycle`: joins the group, starts one thread per stream, and leaves the group at the end
//! - `subscription`: creates the streams for the selected topics, partitions or ranges
//! - `missing_topics`: reports all missing topics of a command line in one error
//! - `readable_partitions`: lets a job without a group skip denied or unreachable partitions, and fail at its end
//! - `start_position`: moves the start to `--offset` or `--from-time`
//! - `limits`: the maximum number of messages, and the maximum time without one
//! - `run_watcher`: reads the connector's events, and updates the progress bar
//! - `wait_report`: explains why a run prints nothing
//! - `topic_access`: distinguishes a denied topic from an empty one

mod lifecycle;
pub(crate) mod limits;
pub(crate) mod missing_topics;
pub(crate) mod readable_partitions;
mod run_watcher;
pub(crate) mod start_position;
pub(crate) mod subscription;
mod topic_access;
mod wait_report;

pub(crate) use lifecycle::run;
