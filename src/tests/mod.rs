//! Tests across all layers.
//!
//! - `blocked_logger`: the hints of a shutdown, while the program holds the lock of its output
//! - `connector_checker`: histories of whole connectors, on a simulated cluster and network
//! - `group_checker`: histories of a group, on a ZooKeeper in memory
//! - `handover_checker`: members with slow handlers that come and go, with both kinds of rebalance
//! - `kit`: the clusters, members and checks that tests in the simulator share
//! - `logged_warnings`: records the warnings of a call
//! - `member_checker`: searches the orders of one member's operations and threads
//! - `memory_bound`: the memory formula of `queued.max.bytes`
//! - `mutated_bytes`: damaged input for all decoders
//! - `own_process`: runs a test in another process, for its own logger or to measure its memory
//! - `panicking_logger`: a member survives its logger's panics, and leaves when a bug ends a vital thread
//! - `real_drops`: the hints after a panic, a signal, or the drop of an async stream
//! - `search`: the seeds of the checkers, and the shrinking of a failure
//! - `simulated`: named tests of whole clients and clusters, on the simulated clock and network
//! - `simulator`: runs threads in an order that a seed chooses

#[cfg(feature = "embedded")]
mod blocked_logger;
#[cfg(feature = "embedded")]
mod connector_checker;
#[cfg(feature = "embedded")]
mod group_checker;
#[cfg(feature = "embedded")]
mod handover_checker;
#[cfg(feature = "embedded")]
pub(crate) mod kit;
pub(crate) mod logged_warnings;
mod member_checker;
#[cfg(all(feature = "embedded", feature = "zstd"))]
mod memory_bound;
pub(crate) mod mutated_bytes;
pub(crate) mod own_process;
#[cfg(feature = "embedded")]
mod panicking_logger;
#[cfg(all(feature = "embedded", unix))]
mod real_drops;
mod search;
#[cfg(feature = "embedded")]
mod simulated;
pub(crate) mod simulator;

pub(crate) use crate::support::init_logger;
