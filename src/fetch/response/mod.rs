//! Checks and queues the message sets of a fetch response, while it arrives.
//!
//! ```text
//!  SimpleConsumer ---> ResponseSink ---> SetParts ---> PartitionTopicInfo::enqueue
//! ```
//!
//! - `response_sink`: verifies offsets and checksums, and adds hints for uncompressed messages of formats 0 and 1
//! - `parts`: splits a large message set; the parts share its reservation, and each passes the checks of a response

mod parts;
mod response_sink;

pub(crate) use response_sink::ResponseSink;
