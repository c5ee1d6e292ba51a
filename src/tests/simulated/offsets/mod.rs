//! Where are offsets stored, and what protects them?
//!
//! - `commits`: commits and lookups of offsets while a server does not respond
//! - `moved_partitions`: commits after another stream has continued a partition
//! - `retries`: jobs that repeat a failed commit
//! - `starts`: partitions without a stored offset

mod commits;
mod moved_partitions;
mod retries;
mod starts;
