//! Reads messages of formats 0 and 1.

use std::ops::Range;

#[cfg(not(feature = "libdeflate"))]
use crc32fast::hash as crc32;
#[cfg(feature = "libdeflate")]
use libdeflater::crc32;

use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::corrupt_message::CorruptReason;
use crate::protocol::message_set::entry_cursor::{Entry, FRAMING};
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::outline::OuterEntry;
use crate::protocol::message_set::record_batch::RecordBatch;
use crate::protocol::message_set::timestamp::{Timestamp, TimestampType};

/// The size of checksum, magic and attributes, which all formats have before the key.
pub(super) const V0_HEADER: usize = 6;

/// The size of the fields before the key in format 1, where a timestamp follows.
pub(super) const V1_HEADER: usize = 14;

/// The attribute bit of a timestamp that the broker set.
const LOG_APPEND_TIME: u8 = 8;

/// A valid message of any format, as positions in its buffer.
///
/// `u32` positions suffice, because the size of a set is an `i32`, and its decompressed size is limited too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RawMessage {
    pub(crate) offset: i64,
    /// `None` if the key is null.
    pub(crate) key: Option<Range<u32>>,
    /// `None` if the value is null.
    pub(crate) value: Option<Range<u32>>,
    /// `None` in format 0, or if the producer set none.
    pub(crate) timestamp: Option<Timestamp>,
    /// The headers after their count. Empty without headers.
    pub(crate) headers: Range<u32>,
}

/// Converts positions for slicing.
#[inline]
pub(crate) fn wide(range: &Range<u32>) -> Range<usize> {
    let wide = |position| usize::try_from(position).unwrap_or(usize::MAX);
    wide(range.start)..wide(range.end)
}

/// Converts positions for a [`RawMessage`].
#[inline]
pub(super) fn narrow(range: Range<usize>) -> Range<u32> {
    let narrow = |position| u32::try_from(position).unwrap_or(u32::MAX);
    narrow(range.start)..narrow(range.end)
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
    /// Records. Boxed, so that other entries stay small.
    Records(Box<RecordBatch>),
}

/// Reads a message of format 0 at position `start` of its buffer. Does not check the checksum.
#[inline]
pub(super) fn v0(offset: i64, start: usize, message: &[u8]) -> Result<Entry, CorruptReason> {
    let Some((header, fields)) = message.split_first_chunk::<V0_HEADER>() else {
        return Err(too_short(MessageFormat::V0, message));
    };
    let [.., attributes] = *header;
    let codec = Codec::of_attributes(attributes).map_err(CorruptReason::Codec)?;
    let (key, value) = key_and_value(start.saturating_add(V0_HEADER), fields)?;
    entry(offset, codec, key, value, None, Content::V0)
}

/// Reads a message of format 1 at position `start` of its buffer. Does not check the checksum.
///
/// `inherited` is the timestamp of its wrapper, if the broker set that.
#[inline]
pub(super) fn v1(
    offset: i64,
    start: usize,
    message: &[u8],
    inherited: Option<Timestamp>,
) -> Result<Entry, CorruptReason> {
    let Some((header, fields)) = message.split_first_chunk::<V1_HEADER>() else {
        return Err(too_short(MessageFormat::V1, message));
    };
    let [_, _, _, _, _, attributes, ..] = *header;
    let codec = Codec::of_attributes(attributes).map_err(CorruptReason::Codec)?;
    let (key, value) = key_and_value(start.saturating_add(V1_HEADER), fields)?;
    let timestamp = inherited.or_else(|| timestamp(header));
    let is_of_broker = |it: &Timestamp| it.timestamp_type == TimestampType::LogAppendTime;
    let log_append_time = timestamp.filter(is_of_broker);
    let content = Content::V1 { log_append_time };
    entry(offset, codec, key, value, timestamp, content)
}

/// Reads an uncompressed message of format 0 or 1. `None` for any other entry. Does not check the checksum.
#[inline(always)]
pub(super) fn uncompressed(entry: &OuterEntry<'_>) -> Option<RawMessage> {
    let (header, timestamp) = match entry.magic() {
        _ if entry.is_compressed() => return None,
        0 => (V0_HEADER, None),
        1 => (V1_HEADER, timestamp(entry.message.first_chunk()?)),
        _ => return None,
    };
    let fields = entry.message.get(header..)?;
    let (key, value) = key_and_value(entry.position + FRAMING + header, fields).ok()?;
    Some(RawMessage {
        offset: entry.offset,
        key: key.map(narrow),
        value: value.map(narrow),
        timestamp,
        headers: 0..0,
    })
}

/// The timestamp of a message of format 1 that is not compressed.
#[inline]
pub(super) fn timestamp(header: &[u8; V1_HEADER]) -> Option<Timestamp> {
    let [_, _, _, _, _, attributes, millis @ ..] = *header;
    let millis = i64::from_be_bytes(millis);
    match attributes & LOG_APPEND_TIME {
        0 => Timestamp::create_time(millis),
        _ => Timestamp::log_append_time(millis),
    }
}

/// Compares the checksum of a message of format 0 or 1 with the content.
#[inline]
pub(super) fn check(message: &[u8]) -> Result<(), CorruptReason> {
    let Some((stored, content)) = message.split_first_chunk() else {
        return Err(too_short(MessageFormat::V0, message));
    };
    let stored = u32::from_be_bytes(*stored);
    let computed = crc32(content);
    if stored == computed {
        Ok(())
    } else {
        Err(CorruptReason::Checksum { stored, computed })
    }
}

#[inline]
fn entry(
    offset: i64,
    codec: Option<Codec>,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    timestamp: Option<Timestamp>,
    content: Content,
) -> Result<Entry, CorruptReason> {
    let Some(codec) = codec else {
        return Ok(Entry::Message(RawMessage {
            offset,
            key: key.map(narrow),
            value: value.map(narrow),
            timestamp,
            headers: 0..0,
        }));
    };
    let payload = value.ok_or(CorruptReason::EmptyWrapper)?;
    Ok(Entry::Wrapper(RawWrapper {
        offset,
        codec,
        payload,
        content,
    }))
}

/// The position of a field. `None` if it is null.
type Field = Option<Range<usize>>;

/// Finds key and value, which start at position `at`.
#[inline(always)]
fn key_and_value(mut at: usize, fields: &[u8]) -> Result<(Field, Field), CorruptReason> {
    let (key, fields) = field("key", fields, &mut at)?;
    let (value, _) = field("value", fields, &mut at)?;
    Ok((key, value))
}

/// Finds the field at the start of `bytes`, which is position `at`. Also returns the bytes after it.
#[inline]
fn field<'a>(
    field: &'static str,
    bytes: &'a [u8],
    at: &mut usize,
) -> Result<(Field, &'a [u8]), CorruptReason> {
    let Some((length, rest)) = bytes.split_first_chunk::<4>() else {
        let left = bytes.len();
        return Err(CorruptReason::Length {
            field: "length field",
            length: 4,
            left,
        });
    };
    let length = i32::from_be_bytes(*length);
    let start = *at + 4;
    if length == -1 {
        *at = start;
        return Ok((None, rest));
    }
    let Some(after) = usize::try_from(length)
        .ok()
        .and_then(|size| rest.get(size..))
    else {
        let left = rest.len();
        return Err(CorruptReason::Length {
            field,
            length,
            left,
        });
    };
    let end = start + (rest.len() - after.len());
    *at = end;
    Ok((Some(start..end), after))
}

#[cold]
fn too_short(format: MessageFormat, message: &[u8]) -> CorruptReason {
    CorruptReason::EntrySize {
        size: i32::try_from(message.len()).unwrap_or(i32::MAX),
        least: format.least_size(),
    }
}
