//! Errors of corrupt messages.

use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::format::MessageFormat;

/// A corrupt message, or a corrupt rest of a message set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("message at offset {offset} is {}: {reason}", if matches!(reason, CorruptReason::OverLimit { .. }) { "too large" } else { "corrupt" })]
pub struct CorruptMessage {
    offset: i64,
    resume_at: Option<i64>,
    reason: CorruptReason,
}

/// The reason why a message is corrupt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CorruptReason {
    /// The checksum does not match the content.
    #[error("its checksum is {computed:#010x}, expected {stored:#010x}")]
    Checksum {
        /// The checksum in the message.
        stored: u32,
        /// The checksum of the content.
        computed: u32,
    },
    /// The offset does not fit between its neighbours, or is after the end of the log.
    #[error("it claims to end at offset {last}, but the next offset is {expected}")]
    Offset {
        /// The last offset that the entry claims.
        last: i64,
        /// The offset after the previous entry.
        expected: i64,
    },
    /// The size is less than the minimum.
    #[error("it claims a size of {size}, the minimum is {least}")]
    EntrySize {
        /// The size that the entry claims.
        size: i32,
        /// The minimum of its format.
        least: i32,
    },
    /// A field is longer than the rest of the message.
    #[error("its {field} claims {length} bytes, but {left} are left")]
    Length {
        /// The field, such as "key" or "value".
        field: &'static str,
        /// The length that the field claims.
        length: i32,
        /// The number of bytes left in the message.
        left: usize,
    },
    /// A variable-length number in a record is cut or too long.
    #[error("its {field} is not a valid variable-length number")]
    Varint {
        /// The number, or the field whose length it is.
        field: &'static str,
    },
    /// The message format is not 0, 1 or 2.
    #[error("unknown message format {0}")]
    Magic(u8),
    /// A compressed message has another format than its wrapper.
    #[error("it contains a message of format {inner}, expected format {outer}")]
    ForeignFormat {
        /// The format of the compressed message.
        inner: u8,
        /// The format of the wrapper.
        outer: MessageFormat,
    },
    /// The codec is unknown in this message format.
    #[error("unknown codec {0}")]
    Codec(u8),
    /// The codec is not part of this build.
    #[error(
        "it is compressed with {0}, which this build does not support; \
         enable the cargo feature `{0}`"
    )]
    CodecLeftOut(Codec),
    /// The content cannot be decompressed.
    #[error("cannot decompress {codec}: {reason}")]
    Decompression {
        /// The codec.
        codec: Codec,
        /// The error of the decompressor.
        reason: String,
    },
    /// A wrapper contains no message.
    #[error("it is compressed but contains no message")]
    EmptyWrapper,
    /// The decompressed content exceeds the limit.
    #[error("its decompressed size exceeds the limit of {limit} bytes")]
    OverLimit {
        /// The limit.
        limit: usize,
    },
    /// The record count of a batch is negative or wrong.
    #[error("it claims {claimed} records, which is not the number it contains")]
    RecordCount {
        /// The number of records that the batch claims.
        claimed: i32,
    },
    /// The records do not fit into the offsets of their batch, or the batch ends before it begins.
    #[error("its records need the relative offset {delta}, but it has only 0 to {last}")]
    OffsetDelta {
        /// The offset that a record has or needs, relative to the batch.
        delta: i32,
        /// The last offset, relative to the batch.
        last: i32,
    },
    /// The offset of a wrapper is less than the relative offset of its last message. Only in format 1.
    #[error("its offset is less than {last}, the relative offset of its last message")]
    RelativeOffset {
        /// The relative offset of the last message.
        last: i64,
    },
    /// A wrapper in a wrapper contains another wrapper.
    #[error("it is compressed three times")]
    NestedTooDeep,
    /// The decompressed content ends within a message.
    #[error("its compressed messages end with an incomplete one of {bytes} bytes")]
    CutTail {
        /// The size of the incomplete message.
        bytes: usize,
    },
}

impl CorruptMessage {
    /// A corrupt entry, after which the next one can be read.
    pub(crate) fn entry(offset: i64, reason: CorruptReason) -> Self {
        Self {
            offset,
            resume_at: Some(offset.saturating_add(1)),
            reason,
        }
    }

    /// A corrupt record batch, after which the next entry can be read.
    pub(crate) fn batch(base_offset: i64, last_offset: i64, reason: CorruptReason) -> Self {
        Self {
            offset: base_offset,
            resume_at: Some(last_offset.max(base_offset).saturating_add(1)),
            reason,
        }
    }

    /// An error after which the rest of the set cannot be read.
    pub(crate) fn rest(offset: i64, reason: CorruptReason) -> Self {
        Self {
            offset,
            resume_at: None,
            reason,
        }
    }

    /// The offset of the corrupt message.
    ///
    /// If compressed messages cannot be separated, this is the offset of their wrapper or the first one of their batch.
    pub fn offset(&self) -> i64 {
        self.offset
    }

    /// The reason.
    pub fn reason(&self) -> &CorruptReason {
        &self.reason
    }

    /// The offset at which to continue after skipping the corrupt message.
    ///
    /// `None` if the rest of the set cannot be read, so that the next offset is unknown. Fetching again may help.
    pub fn resume_at(&self) -> Option<i64> {
        self.resume_at
    }

    /// Whether the error affects a reader at `position`.
    pub(crate) fn concerns(&self, position: i64) -> bool {
        let last = self
            .resume_at
            .map_or(self.offset, |next| next.saturating_sub(1));
        last >= position
    }
}
