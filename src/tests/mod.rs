//! Tests across all layers.
//!
//! - `memory_bound`: the memory formula of `queued.max.bytes`
//! - `mutated_bytes`: damaged input for all decoders
//! - `own_process`: measures the memory of a test in another process

#[cfg(all(feature = "embedded", feature = "zstd"))]
mod memory_bound;
pub(crate) mod mutated_bytes;
mod own_process;
