//! Sends messages to a topic, for applications and for `kzc produce`. Nothing in the consumer uses it.
//!
//! ```text
//!  TopicProducer ---+
//!                   +---> MessageBatch ---> BatchSender ---> TopicLeaders ---> one request for each leader
//!  kzc produce -----+
//! ```
//!
//! - `topic_producer`, `outgoing_message`, `partitioner`: the public types, which `net` exports
//! - `input_message`, `message_batch`: collect and encode the messages of each partition
//! - `batch_sender`: sends a batch, with retries
//! - `send_deadline`: limits the time without an acknowledgement
//! - `topic_leaders`: knows the leaders, and keeps a connection to each
//! - `key_partitions`: keeps the partitions of keys while the brokers omit some
//! - `leader_calls`: runs requests at the same time, and ends them at the deadline
//! - `send_failure`: describes a failure, and decides whether a retry can help

pub(crate) mod batch_sender;
pub(crate) mod input_message;
mod key_partitions;
mod leader_calls;
pub(crate) mod message_batch;
mod outgoing_message;
mod partitioner;
pub(crate) mod send_deadline;
pub(crate) mod send_failure;
pub(crate) mod topic_leaders;
mod topic_producer;

#[cfg(all(test, feature = "embedded"))]
pub(crate) use key_partitions::LONGEST_DOUBT;

pub use outgoing_message::OutgoingMessage;
pub use partitioner::Partitioner;
pub use topic_producer::TopicProducer;
