//! Sends the requests that a partition needs between two fetches.
//!
//! ```text
//!  no usable offset, or a new leader ---> Lookups ---+
//!                                                    +---> LeaderConnection
//!  empty responses --------------------> GapChecks --+
//! ```
//!
//! - `lookups`: requests where partitions start, and compares the logs of leaders
//! - `log_checks`: checks topic ids and leader epochs
//! - `gap_checks`: diagnoses empty responses

mod gap_checks;
mod log_checks;
mod lookups;

pub(crate) use gap_checks::GapChecks;
pub(crate) use log_checks::{has_moved, is_confirmable, known_epochs, topics_of};
pub(crate) use lookups::{Lookup, Lookups, Wanted};
