//! Tests of the layer.
//!
//! - `registries`: each operation, with the embedded ZooKeeper server and with real ones
//! - `interruptions`: writes during which the connection or the session ends
//! - `znode_samples`: valid nodes, for tests that damage them

#[cfg(feature = "embedded")]
mod interruptions;
#[cfg(feature = "embedded")]
mod registries;
pub(crate) mod znode_samples;
