//! Writes message sets.
//!
//! - `builder`: new message sets
//! - `rebuild`, `conversion`: sets with other offsets, or in another format

pub(crate) mod builder;
#[cfg(feature = "embedded")]
pub(crate) mod conversion;
pub(crate) mod rebuild;
