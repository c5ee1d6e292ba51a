//! Checks and queues the message sets of a fetch response, while it arrives.
//!
//! ```text
//!  SimpleConsumer ---> ResponseSink ---> SetParts ---> PartitionTopicInfo::enqueue
//! ```
//!
//! - `response_sink`: verifies offsets and checksums, and records where uncompressed messages begin
//! - `parts`: splits a large message set

mod parts;
mod response_sink;

pub(crate) use response_sink::ResponseSink;
