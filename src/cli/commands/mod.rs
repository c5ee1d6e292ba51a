//! The commands of `kzc`.
//!
//! - `consume`: prints messages. `output_format` formats them, and `output` writes them.
//!   `incomplete_report` lists the partitions that a job has not finished.
//! - `perf`: measures the throughput. `perf_report` counts and formats it, with the data of `process_usage`.
//! - `produce`: writes lines. `lines` reads them, and `producer` sends them.
//! - `admin`: shows and changes groups, and lists topics
//! - `dev_cluster`: runs a cluster until a signal
//! - `demo`: shows a group on a cluster with failures

pub(crate) mod admin;
pub(crate) mod consume;
#[cfg(feature = "embedded")]
pub(crate) mod demo;
#[cfg(feature = "embedded")]
pub(crate) mod dev_cluster;
mod incomplete_report;
mod lines;
mod output;
pub(crate) mod output_format;
pub(crate) mod perf;
mod perf_report;
mod process_usage;
pub(crate) mod produce;
mod producer;
