//! Converts message sets like a broker: to an older format, or with the log append time.

use crate::protocol::message_set::encoding::rebuild::{ConversionError, codec_of, rebuild};
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::outline::OuterEntries;
use crate::protocol::message_set::record_batch;
use crate::protocol::message_set::set::MessageSet;

/// Converts the complete entries of `set` to `format`, unless they have it or an older one.
///
/// Keeps the offsets. Omits control batches, and records of uncompressed batches before `first_offset`. Timestamps and
/// headers are lost if `format` cannot store them. Stops before a zstd batch.
///
/// # Errors
///
/// [`ConversionError::Codec`] if the first entry is a zstd batch.
pub(crate) fn down_convert(
    set: &[u8],
    format: MessageFormat,
    first_offset: i64,
) -> Result<Vec<u8>, ConversionError> {
    let mut converted = Vec::with_capacity(set.len());
    for entry in OuterEntries::new(set) {
        let bytes = set.get(entry.position..entry.end()).unwrap_or_default();
        if entry.magic() <= format.magic() {
            converted.extend_from_slice(bytes);
            continue;
        }
        let codec = codec_of(bytes)?;
        let entry = MessageSet::from(bytes.to_vec());
        let rebuilt = rebuild(&entry, codec, format, None, |offset| {
            (codec.is_some() || offset >= first_offset).then_some(offset)
        });
        match rebuilt {
            Err(ConversionError::Codec(_)) if !converted.is_empty() => break,
            rebuilt => converted.extend_from_slice(rebuilt?.as_bytes()),
        }
    }
    Ok(converted)
}

/// Sets the log append time of an entry, in milliseconds since 1970. Has no effect in format 0.
pub(crate) fn set_log_append_time(entry: &mut [u8], format: MessageFormat, time: i64) {
    let (attributes, time_at, checksum_at, checked_from) = match format {
        MessageFormat::V0 => return,
        MessageFormat::V1 => (17, 18, 12, 16),
        MessageFormat::V2 => (22, 35, 17, 21),
    };
    if let Some(attributes) = entry.get_mut(attributes) {
        *attributes |= record_batch::LOG_APPEND_TIME;
    }
    put(entry, time_at, &time.to_be_bytes());
    let checked = entry.get(checked_from..).unwrap_or_default();
    let checksum = match format {
        MessageFormat::V2 => crc32c::crc32c(checked),
        MessageFormat::V0 | MessageFormat::V1 => crc32fast::hash(checked),
    };
    put(entry, checksum_at, &checksum.to_be_bytes());
}

/// Overwrites the field at position `at`, if `entry` contains it.
pub(crate) fn put(entry: &mut [u8], at: usize, bytes: &[u8]) {
    let place = entry.get_mut(at..at.saturating_add(bytes.len()));
    if let Some(place) = place {
        place.copy_from_slice(bytes);
    }
}
