//! Checks the message sets of a fetch response, while it arrives.
//!
//! - `response_check`: verifies offsets and checksums, and adds hints for uncompressed messages of formats 0 and 1
//! - `parts`: splits a large message set; the parts divide its reservation, and each passes the checks of a response

mod parts;
mod response_check;

pub(crate) use response_check::{ResponseSummary, ResponseValidator};
