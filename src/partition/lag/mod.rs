//! Measures how far the application is from the end of the log. No decision about a message depends on these files.
//!
//! - `statistics`: the numbers that the application gets
//! - `first_end`: the offset that a service must consume to have caught up
//! - `listed_end`: the end of a log that is not fetched

pub(crate) mod first_end;
pub(crate) mod listed_end;
pub(crate) mod statistics;
