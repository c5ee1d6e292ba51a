//! An entry of a message set: a message, or compressed messages.

use std::ops::Range;

use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::raw_message::RawMessage;
use crate::protocol::message_set::record_batch::RecordBatch;
use crate::protocol::message_set::timestamp::Timestamp;

/// An entry that the cursor has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// A message.
    Message(RawMessage),
    /// Compressed messages, which [`EntryCursor::open`](crate::protocol::EntryCursor::open) decompresses.
    Wrapper(RawWrapper),
}

/// A message that contains compressed messages, or a compressed record batch. Its checksum is correct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RawWrapper {
    /// The offset of the last message in it.
    pub(crate) offset: i64,
    pub(crate) codec: Codec,
    /// The position of the compressed messages.
    pub(crate) payload: Range<usize>,
    pub(super) content: Content,
}

/// The kind of the compressed messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// Messages of format 0.
    V0,
    /// Messages of format 1. They share the timestamp of the wrapper if the broker set it.
    V1 { log_append_time: Option<Timestamp> },
    /// The records of a batch.
    Records(RecordBatch),
}
