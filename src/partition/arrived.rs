//! The progress of a message set that arrives slowly.

use std::time::Instant;

/// How far an incomplete message set has last arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrived {
    /// The fetch offset, and the bytes after it.
    pub(crate) position: (i64, usize),
    pub(crate) time: Instant,
}
