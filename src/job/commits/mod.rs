//! Tracks what a job has committed, and runs the commits of its application.
//!
//! - `group_offset`: the stored offset of a partition, and whether it can still go back
//! - `uncommitted_messages`: what the releases of a partition have left uncommitted
//! - `job_commit`: a commit of the application, across rebalances and outages

pub(crate) mod group_offset;
pub(crate) mod job_commit;
pub(crate) mod uncommitted_messages;
