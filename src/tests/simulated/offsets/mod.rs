//! Where are offsets stored, and what protects them?
//!
//! - `commits`: commits and lookups of offsets while a server does not respond
//! - `starts`: partitions without a stored offset

mod commits;
mod starts;
