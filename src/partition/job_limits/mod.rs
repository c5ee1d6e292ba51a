//! Decides which offsets of a partition a batch job reads.
//!
//! - `jobs`: begins a job, and sets its limit. It builds on `PartitionState`, and cannot write its offsets
//! - `job_bounds`: where a job stops reading
//! - `read_history`: the offsets that a job has read
//! - `offset_ranges`: sets of offset ranges
//! - `progress`: the copy of the state that a job gets

pub(crate) mod job_bounds;
pub(crate) mod jobs;
pub(crate) mod offset_ranges;
pub(crate) mod progress;
pub(crate) mod read_history;
