//! The bytes of a message set.

use bytes::Bytes;

use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::Field;
use crate::protocol::message_set::aborted_transactions::{AbortedTransaction, AbortedTransactions};
use crate::protocol::message_set::entry_cursor::EntryCursor;
use crate::protocol::message_set::messages::Messages;
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// The unchecked bytes of a message set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageSet {
    bytes: Bytes,
}

impl MessageSet {
    /// The default limit of a decompressed message: 128 MiB.
    pub const DEFAULT_LIMIT: usize = 128 * 1024 * 1024;

    /// Iterates over all messages, decompressed and checked. The first ones may be before the fetched offset.
    pub fn messages(&self) -> Messages {
        self.messages_within(Self::DEFAULT_LIMIT)
    }

    /// Like [`messages`](Self::messages), with another limit for a decompressed message.
    pub fn messages_within(&self, limit: usize) -> Messages {
        Messages::new(self.bytes.clone(), EntryCursor::outer(), limit)
    }

    /// Like [`messages`](Self::messages), without the messages of aborted transactions.
    pub fn committed_messages(&self, aborted: &[AbortedTransaction]) -> Messages {
        let aborted = AbortedTransactions::new(aborted.to_vec());
        let cursor = EntryCursor::skipping_aborted(aborted);
        Messages::new(self.bytes.clone(), cursor, Self::DEFAULT_LIMIT)
    }

    /// The encoded set.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The size in bytes, including an incomplete last message.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether the set has no bytes.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

impl From<Bytes> for MessageSet {
    fn from(bytes: Bytes) -> Self {
        Self { bytes }
    }
}

impl From<Vec<u8>> for MessageSet {
    fn from(bytes: Vec<u8>) -> Self {
        Self {
            bytes: Bytes::from(bytes),
        }
    }
}

impl Field for MessageSet {
    fn write(&self, name: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        self.bytes.write(name, body)
    }

    fn read(name: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Bytes::read(name, body).map(Self::from)
    }
}
