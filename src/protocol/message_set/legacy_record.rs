//! Reads messages of formats 0 and 1.

#[cfg(not(feature = "libdeflate"))]
use crc32fast::hash as crc32;
#[cfg(feature = "libdeflate")]
use libdeflater::crc32;

use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::corrupt_message::CorruptReason;
use crate::protocol::message_set::entry::{Content, Entry, RawWrapper};
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::framing::{FRAMING, framing};
use crate::protocol::message_set::raw_message::{RawMessage, Span};
use crate::protocol::message_set::timestamp::{Timestamp, TimestampType};

/// The size of checksum, magic and attributes, which all formats have before the key.
const V0_HEADER: usize = 6;

/// The size of the fields before the key in format 1, where a timestamp follows.
const V1_HEADER: usize = 14;

/// The attribute bit of a timestamp that the broker set.
const LOG_APPEND_TIME: u8 = 8;

/// Reads a message of format 0 at position `start` of its buffer. Does not check the checksum.
#[inline]
pub(super) fn v0(offset: i64, start: usize, message: &[u8]) -> Result<Entry, CorruptReason> {
    let Some((header, fields)) = message.split_first_chunk::<V0_HEADER>() else {
        return Err(too_short(MessageFormat::V0, message));
    };
    let [.., attributes] = *header;
    let codec = Codec::of_attributes(attributes).map_err(CorruptReason::Codec)?;
    let (key, value) = key_and_value(fields, start + message.len())?;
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
    let (key, value) = key_and_value(fields, start + message.len())?;
    let timestamp = inherited.or_else(|| timestamp(header));
    let is_of_broker = |it: &Timestamp| it.timestamp_type == TimestampType::LogAppendTime;
    let log_append_time = timestamp.filter(is_of_broker);
    let content = Content::V1 { log_append_time };
    entry(offset, codec, key, value, timestamp, content)
}

/// Reads the entry at `position` if it is an intact, uncompressed message of format `FORMAT`.
///
/// Also returns the end of the entry, where its value must end. Checks the checksum unless `is_verified`.
#[inline(always)]
pub(super) fn uncompressed<const FORMAT: u8>(
    set: &[u8],
    position: usize,
    is_verified: bool,
) -> Option<(RawMessage, usize)> {
    let (offset, size, rest) = framing(set.get(position..)?)?;
    let message = rest.get(..usize::try_from(size).ok()?)?;
    // The shortest message of format 0 is as long as the header of format 1.
    let header @ &[_, _, _, _, magic, attributes, ..] = message.first_chunk::<V1_HEADER>()?;
    if magic != FORMAT || attributes & Codec::MASK != 0 {
        return None;
    }
    if !is_verified {
        check(message).ok()?;
    }
    let end = position + FRAMING + message.len();
    let (key, fields) = field("key", message.get(header_size(FORMAT)..)?, end).ok()?;
    let (value, []) = field("value", fields, end).ok()? else {
        return None;
    };
    let message = RawMessage {
        offset,
        key,
        value,
        timestamp: timestamp(header).filter(|_| FORMAT > 0),
        headers: Span::default(),
    };
    Some((message, end))
}

/// The size of the fields before the key in format 0 or 1.
#[inline]
pub(super) fn header_size(magic: u8) -> usize {
    if magic == 0 { V0_HEADER } else { V1_HEADER }
}

/// The timestamp of a message of format 1 that is not compressed.
#[inline]
fn timestamp(header: &[u8; V1_HEADER]) -> Option<Timestamp> {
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
    key: Span,
    value: Span,
    timestamp: Option<Timestamp>,
    content: Content,
) -> Result<Entry, CorruptReason> {
    let Some(codec) = codec else {
        return Ok(Entry::Message(RawMessage {
            offset,
            key,
            value,
            timestamp,
            headers: Span::default(),
        }));
    };
    let payload = value.range().ok_or(CorruptReason::EmptyWrapper)?;
    Ok(Entry::Wrapper(RawWrapper {
        offset,
        codec,
        payload,
        content,
    }))
}

/// Finds key and value in `fields`, which end at position `end`.
#[inline]
fn key_and_value(fields: &[u8], end: usize) -> Result<(Span, Span), CorruptReason> {
    let (key, fields) = field("key", fields, end)?;
    let (value, _) = field("value", fields, end)?;
    Ok((key, value))
}

/// Finds the field at the start of `bytes`, which end at position `end`. Also returns the bytes after it.
#[inline(always)]
fn field<'a>(
    field: &'static str,
    bytes: &'a [u8],
    end: usize,
) -> Result<(Span, &'a [u8]), CorruptReason> {
    let Some((length, rest)) = bytes.split_first_chunk::<4>() else {
        let left = bytes.len();
        return Err(CorruptReason::Length {
            field: "length field",
            length: 4,
            left,
        });
    };
    let length = i32::from_be_bytes(*length);
    if length == -1 {
        return Ok((Span::NULL, rest));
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
    Ok((Span::new(end - rest.len()..end - after.len()), after))
}

#[cold]
fn too_short(format: MessageFormat, message: &[u8]) -> CorruptReason {
    CorruptReason::EntrySize {
        size: i32::try_from(message.len()).unwrap_or(i32::MAX),
        least: format.least_size(),
    }
}
