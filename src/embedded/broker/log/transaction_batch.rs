//! The record batches of transactions (KIP-98).

use crate::error::Error;
use crate::protocol::{MessageFormat, MessageSet, MessageSetBuilder, NewMessage, put};

/// The lowest producer id of a transaction.
///
/// Programs and data folders can have transactional batches with ids of their own. No marker would ever end those.
pub(crate) const FIRST_PRODUCER_ID: i64 = 1 << 62;

/// Positions in a batch with its framing.
const MAGIC: usize = 16;
const CHECKSUM: usize = 17;
const CHECKED: usize = 21;
const ATTRIBUTES: usize = 22;
const MAX_TIMESTAMP: usize = 35;
const PRODUCER_ID: usize = 43;
const SEQUENCE: usize = 53;

/// The position of the last byte of a marker's key, which is 1 for a commit.
const MARKER_TYPE: usize = 69;

/// Bits of the attributes.
const TRANSACTIONAL: u8 = 0x10;
const CONTROL: u8 = 0x20;

/// The header of a batch that belongs to a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransactionBatch {
    pub(crate) producer_id: i64,
    pub(crate) first_offset: i64,
    /// Milliseconds since 1970.
    pub(crate) max_timestamp: i64,
    /// `None` for messages.
    pub(crate) marker: Option<TransactionMarker>,
}

/// The control record that ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionMarker {
    Abort,
    Commit,
}

impl TransactionBatch {
    /// Reads a stored entry, even if its checksum is wrong. `None` outside transactions.
    pub(crate) fn of(entry: &[u8]) -> Option<Self> {
        let number = |at| Some(i64::from_be_bytes(*entry.get(at..)?.first_chunk()?));
        let attributes = *entry.get(ATTRIBUTES)?;
        if *entry.get(MAGIC)? != MessageFormat::V2.magic() || attributes & TRANSACTIONAL == 0 {
            return None;
        }
        Some(Self {
            producer_id: number(PRODUCER_ID).filter(|id| *id >= FIRST_PRODUCER_ID)?,
            first_offset: number(0)?,
            max_timestamp: number(MAX_TIMESTAMP)?,
            marker: (attributes & CONTROL != 0).then(|| match entry.get(MARKER_TYPE) {
                Some(1) => TransactionMarker::Commit,
                _ => TransactionMarker::Abort,
            }),
        })
    }
}

impl TransactionMarker {
    /// Builds the control batch. `now` is in milliseconds since 1970.
    pub(crate) fn encode(self, producer_id: i64, now: i64) -> Result<MessageSet, Error> {
        let key = [0, 0, 0, u8::from(self == Self::Commit)];
        let record = NewMessage {
            key: Some(&key),
            // The version, and the epoch of the coordinator.
            value: Some(&[0; 6]),
            timestamp: Some(now),
            headers: &[],
        };
        let mut builder = transactional(producer_id);
        builder.add(0, &record)?;
        let mut batch = builder.build()?.as_bytes().to_vec();
        put(&mut batch, ATTRIBUTES, &[TRANSACTIONAL | CONTROL]);
        put(&mut batch, SEQUENCE, &(-1_i32).to_be_bytes());
        let checksum = crc32c::crc32c(batch.get(CHECKED..).unwrap_or_default());
        put(&mut batch, CHECKSUM, &checksum.to_be_bytes());
        Ok(MessageSet::from(batch))
    }
}

/// Starts a batch in the transaction of a producer.
pub(crate) fn transactional(producer_id: i64) -> MessageSetBuilder {
    let builder = MessageSetBuilder::new().in_format(MessageFormat::V2);
    builder.transaction_of(producer_id)
}
