//! Decides where a newly assigned partition starts.
//!
//! ```text
//!  OffsetStore ---> StartingPositions ---> Start ---> PartitionTopicInfo
//!                         ^
//!                     CarryOver, from the previous assignment
//! ```
//!
//! - `start`: the decision, as a plain function
//! - `starting_positions`: collects the facts for it, and creates the partitions
//! - `carry_over`: what a partition inherits from an earlier assignment
//! - `skip_policy`: whether to report a start at the end of a log

pub(crate) mod carry_over;
mod skip_policy;
pub(crate) mod start;
pub(crate) mod starting_positions;
