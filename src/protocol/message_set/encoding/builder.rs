//! Builds message sets.

use crate::error::Error;
use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::framing::FRAMING;
use crate::protocol::message_set::outline::Outline;
use crate::protocol::message_set::set::MessageSet;
use crate::protocol::message_set::timestamp::NO_TIMESTAMP;
use crate::protocol::message_set::{record_batch, varint};

/// The producer id, epoch and sequence of a batch without a producer: all -1.
const NO_PRODUCER: [u8; 14] = [0xff; 14];

/// Builds a message set like the Java producers. Default format 0, uncompressed.
#[derive(Clone, Debug, Default)]
pub struct MessageSetBuilder {
    format: MessageFormat,
    codec: Option<Codec>,
    /// Encoded entries, or the records of a batch.
    entries: Vec<u8>,
    messages: i32,
    /// The base of relative offsets.
    first_offset: i64,
    last_offset: i64,
    /// The base of the timestamps of records.
    first_timestamp: i64,
    max_timestamp: i64,
    log_append_time: Option<i64>,
    transaction_of: Option<i64>,
    has_foreign_entries: bool,
}

/// A message to add to a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NewMessage<'a> {
    /// The key. `None` for null.
    pub key: Option<&'a [u8]>,
    /// The value. `None` for null.
    pub value: Option<&'a [u8]>,
    /// The timestamp in milliseconds since 1970. Not stored in format 0.
    pub timestamp: Option<i64>,
    /// The name and value of each header. Not stored in formats 0 and 1.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
}

impl MessageSetBuilder {
    /// Starts an uncompressed set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a set whose messages are compressed together.
    pub fn compressed(codec: Codec) -> Self {
        Self {
            codec: Some(codec),
            ..Self::default()
        }
    }

    /// Sets the message format. Call it before adding messages. In format 2, they all form one batch.
    #[must_use]
    pub fn in_format(mut self, format: MessageFormat) -> Self {
        self.format = format;
        self
    }

    /// Sets the log append time of all messages, in milliseconds since 1970, like a broker.
    ///
    /// Call it before adding messages.
    #[must_use]
    pub fn log_append_time(mut self, millis: i64) -> Self {
        self.log_append_time = Some(millis);
        self
    }

    /// Makes the batch part of a transaction of `producer_id`. Only in format 2.
    #[must_use]
    pub fn transaction_of(mut self, producer_id: i64) -> Self {
        self.transaction_of = Some(producer_id);
        self
    }

    /// Adds a message. A producer can count offsets from 0, because the broker replaces them.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidArgument`] for a message of more than 2 GiB.
    pub fn message(
        &mut self,
        offset: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<&mut Self, Error> {
        let message = NewMessage {
            key,
            value,
            ..NewMessage::default()
        };
        self.add(offset, &message)
    }

    /// Adds a message with timestamp and headers, if the format can store them.
    ///
    /// Offsets must increase in format 2 and in compressed sets of format 1.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidArgument`] for a message of more than 2 GiB, and for an offset out of order or more than 2^31
    /// after the first one.
    pub fn add(&mut self, offset: i64, message: &NewMessage<'_>) -> Result<&mut Self, Error> {
        let timestamp = message.timestamp.unwrap_or(NO_TIMESTAMP);
        if self.messages == 0 {
            self.first_offset = offset;
            self.first_timestamp = timestamp;
            self.max_timestamp = timestamp;
        }
        let is_relative = match self.format {
            MessageFormat::V0 => false,
            MessageFormat::V1 => self.codec.is_some(),
            MessageFormat::V2 => true,
        };
        let relative = if is_relative {
            self.relative(offset)?
        } else {
            offset
        };
        match self.format {
            MessageFormat::V2 => self.write_record(relative, message)?,
            format => {
                let attributes = self.attributes(None);
                let timestamp = self.log_append_time.unwrap_or(timestamp);
                let time = (format == MessageFormat::V1).then_some(timestamp);
                let NewMessage { key, value, .. } = *message;
                write_entry(&mut self.entries, relative, attributes, time, key, value)?;
            }
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.last_offset = offset;
        self.messages = self.messages.saturating_add(1);
        Ok(self)
    }

    /// Adds the complete entries of another set unchanged. Not possible in format 2.
    pub fn entries(&mut self, set: &MessageSet) -> &mut Self {
        let outline = Outline::of(set.as_bytes());
        let entries = set.as_bytes().get(..outline.valid_bytes);
        self.entries.extend_from_slice(entries.unwrap_or_default());
        self.last_offset = outline.last_offset.unwrap_or(self.last_offset);
        self.has_foreign_entries = true;
        self
    }

    /// Builds the set. It is empty if there is no message.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidArgument`] if compressed messages have more than 2 GiB, if the format does not support the
    /// codec, and after [`entries`](Self::entries) in format 2.
    pub fn build(self) -> Result<MessageSet, Error> {
        if self.entries.is_empty() {
            return Ok(MessageSet::default());
        }
        if self.format == MessageFormat::V2 {
            return self.build_batch();
        }
        let Some(codec) = self.codec else {
            return Ok(MessageSet::from(self.entries));
        };
        let payload = codec
            .compress(self.format, &self.entries)
            .map_err(refused)?;
        let mut wrapper = Vec::new();
        let attributes = self.attributes(Some(codec));
        let timestamp = self.log_append_time.unwrap_or(self.max_timestamp);
        let time = (self.format == MessageFormat::V1).then_some(timestamp);
        let offset = self.last_offset;
        write_entry(&mut wrapper, offset, attributes, time, None, Some(&payload))?;
        Ok(MessageSet::from(wrapper))
    }

    /// Converts an offset to a distance from the first one.
    fn relative(&self, offset: i64) -> Result<i64, Error> {
        let relative = offset.checked_sub(self.first_offset);
        let is_next = self.messages == 0 || offset > self.last_offset;
        match relative.filter(|relative| is_next && i32::try_from(*relative).is_ok()) {
            Some(relative) => Ok(relative),
            None => Err(refused(format!(
                "offset {offset} cannot follow {} in a set that begins at {}",
                self.last_offset, self.first_offset
            ))),
        }
    }

    fn attributes(&self, codec: Option<Codec>) -> u8 {
        let codec = codec.map_or(0, Codec::attributes);
        let is_set = self.format > MessageFormat::V0 && self.log_append_time.is_some();
        if is_set {
            codec | record_batch::LOG_APPEND_TIME
        } else {
            codec
        }
    }

    fn write_record(&mut self, delta: i64, message: &NewMessage<'_>) -> Result<(), Error> {
        let timestamp = message.timestamp.unwrap_or(NO_TIMESTAMP);
        let millis = timestamp.wrapping_sub(self.first_timestamp);
        let headers = i64::from(length(message.headers.len())?);
        let mut size = 1 + varint::size(millis) + varint::size(delta) + varint::size(headers);
        size = size.saturating_add(field_size(message.key));
        size = size.saturating_add(field_size(message.value));
        for (name, value) in message.headers {
            size = size.saturating_add(field_size(Some(name.as_bytes())));
            size = size.saturating_add(field_size(*value));
        }
        let record = &mut self.entries;
        varint::write(i64::from(length(size)?), record);
        record.push(0);
        varint::write(millis, record);
        varint::write(delta, record);
        write_field(record, message.key);
        write_field(record, message.value);
        varint::write(headers, record);
        for (name, value) in message.headers {
            write_field(record, Some(name.as_bytes()));
            write_field(record, *value);
        }
        Ok(())
    }

    fn build_batch(self) -> Result<MessageSet, Error> {
        if self.has_foreign_entries {
            let reason = String::from("a record batch cannot contain entries of another set");
            return Err(refused(reason));
        }
        let transactional = self
            .transaction_of
            .map_or(0, |_| record_batch::TRANSACTIONAL);
        let attributes = self.attributes(self.codec) | transactional;
        let records = match self.codec {
            None => self.entries,
            Some(codec) => codec
                .compress(self.format, &self.entries)
                .map_err(refused)?,
        };
        let mut checked = vec![0, attributes];
        let last_delta = self.last_offset.saturating_sub(self.first_offset);
        let last_delta = i32::try_from(last_delta).unwrap_or(i32::MAX);
        checked.extend_from_slice(&last_delta.to_be_bytes());
        checked.extend_from_slice(&self.first_timestamp.to_be_bytes());
        let max_timestamp = self.log_append_time.unwrap_or(self.max_timestamp);
        checked.extend_from_slice(&max_timestamp.to_be_bytes());
        match self.transaction_of {
            None => checked.extend_from_slice(&NO_PRODUCER),
            Some(producer_id) => {
                checked.extend_from_slice(&producer_id.to_be_bytes());
                checked.extend_from_slice(&[0; 6]);
            }
        }
        checked.extend_from_slice(&self.messages.to_be_bytes());
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&checked), &records);
        let size = length(records.len().saturating_add(record_batch::HEADER))?;
        let mut batch = Vec::with_capacity(FRAMING + record_batch::HEADER + records.len());
        batch.extend_from_slice(&self.first_offset.to_be_bytes());
        batch.extend_from_slice(&size.to_be_bytes());
        batch.extend_from_slice(&[0xff, 0xff, 0xff, 0xff, self.format.magic()]);
        batch.extend_from_slice(&checksum.to_be_bytes());
        batch.extend_from_slice(&checked);
        batch.extend_from_slice(&records);
        Ok(MessageSet::from(batch))
    }
}

#[inline]
fn write_field(record: &mut Vec<u8>, bytes: Option<&[u8]>) {
    varint::write(field_length(bytes), record);
    record.extend_from_slice(bytes.unwrap_or_default());
}

/// Returns the number of bytes that [`write_field`] appends.
#[inline]
fn field_size(bytes: Option<&[u8]>) -> usize {
    varint::size(field_length(bytes)) + bytes.map_or(0, <[u8]>::len)
}

#[inline]
fn field_length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
}

/// Writes an entry of format 1, or of format 0 without a `timestamp`.
fn write_entry(
    entries: &mut Vec<u8>,
    offset: i64,
    attributes: u8,
    timestamp: Option<i64>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Result<(), Error> {
    let size_of = |bytes: Option<&[u8]>| bytes.map_or(Ok(-1), |bytes| length(bytes.len()));
    let [key_length, value_length] = [size_of(key)?, size_of(value)?];
    let format = timestamp.map_or(MessageFormat::V0, |_| MessageFormat::V1);
    let timestamp = timestamp.map(i64::to_be_bytes);
    let parts: [&[u8]; 6] = [
        &[format.magic(), attributes],
        timestamp.as_ref().map_or(&[], |millis| millis),
        &key_length.to_be_bytes(),
        key.unwrap_or_default(),
        &value_length.to_be_bytes(),
        value.unwrap_or_default(),
    ];
    let size = parts.iter().map(|part| part.len());
    let size = length(size.fold(4, usize::saturating_add))?;
    let mut checked = crc32fast::Hasher::new();
    parts.iter().for_each(|part| checked.update(part));
    entries.extend_from_slice(&offset.to_be_bytes());
    entries.extend_from_slice(&size.to_be_bytes());
    entries.extend_from_slice(&checked.finalize().to_be_bytes());
    parts
        .iter()
        .for_each(|part| entries.extend_from_slice(part));
    Ok(())
}

/// Converts a length or count to its type on the wire.
fn length(length: usize) -> Result<i32, Error> {
    i32::try_from(length).map_err(|_| refused(format!("{length} bytes are more than 2 GiB")))
}

fn refused(reason: String) -> Error {
    Error::invalid_argument("message", reason)
}
