//! How a run of `consume` or `perf` reads.
//!
//! ```text
//!  lifecycle: connect ---> subscription ---> read, within limits ---> commit, leave
//!                 |
//!                 +---> run_watcher ---> wait_report
//! ```
//!
//! - `lifecycle`: connects, starts one thread per stream, and shuts the connector down
//! - `subscription`: creates the streams for the selected topics, partitions or ranges
//! - `limits`: the maximum number of messages, and the maximum time without one
//! - `run_watcher`: reads the connector's events, and updates the progress bar
//! - `wait_report`: explains why a run prints nothing

mod lifecycle;
pub(crate) mod limits;
mod run_watcher;
pub(crate) mod subscription;
mod wait_report;

pub(crate) use lifecycle::run;
