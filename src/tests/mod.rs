//! Tests across all layers.
//!
//! - `group_checker`: histories of a group, on a ZooKeeper in memory
//! - `memory_bound`: the memory formula of `queued.max.bytes`
//! - `mutated_bytes`: damaged input for all decoders
//! - `own_process`: measures the memory of a test in another process
//! - `simulation`: runs threads in an order that a seed chooses

#[cfg(feature = "embedded")]
mod group_checker;
#[cfg(all(feature = "embedded", feature = "zstd"))]
mod memory_bound;
pub(crate) mod mutated_bytes;
mod own_process;
pub(crate) mod simulation;
