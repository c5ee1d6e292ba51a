//! Checks the message sets of a fetch response, while it arrives.
//!
//! - `response_check`: verifies offsets and checksums, and adds hints for uncompressed messages of formats 0 and 1
//! - `parts`: splits a large message set; the parts divide its reservation, and each passes the checks of a response
//! - `bad_entry`: stops a partition at an entry that is corrupt or too large
//! - `empty_sets`: what it means that a partition got no messages
//! - `size_feedback`: measures a response for the next fetch sizes

mod bad_entry;
mod empty_sets;
mod parts;
mod response_check;
mod size_feedback;

pub(crate) use response_check::{ResponseHandler, ResponseSummary};
