//! The commands of `kzc`.
//!
//! - `consume`: prints messages
//! - `archive`: stores topics in a folder
//! - `perf`: measures the throughput. `perf_report` counts and formats it.
//! - `produce`: writes lines
//! - `admin`: shows and changes groups, and lists topics
//! - `dev_cluster`: runs a cluster until a signal
//! - `demo`: shows a group on a cluster with failures
//! - `drill`: runs any consumer program under faults, and checks its output

pub(crate) mod admin;
pub(crate) mod archive;
pub(crate) mod consume;
#[cfg(feature = "embedded")]
pub(crate) mod demo;
#[cfg(feature = "embedded")]
pub(crate) mod dev_cluster;
#[cfg(feature = "embedded")]
pub(crate) mod drill;
pub(crate) mod perf;
mod perf_report;
pub(crate) mod produce;
