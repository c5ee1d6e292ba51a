//! Tests across all layers.
//!
//! - `memory_bound`: the memory formula of `queued.max.bytes`
//! - `mutated_bytes`: damaged input for all decoders
//! - `own_process`: measures the memory of a test in another process
//! - `simulation`: runs threads in an order that a seed chooses

#[cfg(all(feature = "embedded", feature = "zstd"))]
mod memory_bound;
pub(crate) mod mutated_bytes;
mod own_process;
pub(crate) mod simulation;
