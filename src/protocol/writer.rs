//! Writes the fields of a frame.

use std::sync::Arc;
use std::time::Duration;

use byteorder::{BigEndian, ByteOrder, WriteBytesExt};

use crate::protocol::encode_error::EncodeError;
use crate::protocol::message_set::varint;
use crate::protocol::topic_table::TopicTable;

/// Writes the big-endian fields of one frame.
pub(crate) struct Writer {
    frame: Vec<u8>,
    /// The version of the API, on which the layout depends.
    pub(super) version: i16,
    /// Whether the version has compact lengths and tagged fields (KIP-482).
    pub(super) is_flexible: bool,
    /// `None` unless the version groups partitions by topic id.
    pub(super) topics: Option<Arc<TopicTable>>,
}

impl Writer {
    /// Starts a frame. Reuses the memory of `buffer`.
    pub(crate) fn frame(mut buffer: Vec<u8>) -> Self {
        buffer.clear();
        buffer.extend_from_slice(&[0; 4]);
        Self {
            frame: buffer,
            version: 0,
            is_flexible: false,
            topics: None,
        }
    }

    /// Returns the whole frame, including its size prefix.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, EncodeError> {
        let size = self.frame.len().saturating_sub(4);
        let size = length("size", size)?;
        if let Some(prefix) = self.frame.first_chunk_mut::<4>() {
            BigEndian::write_i32(prefix, size);
        }
        Ok(self.frame)
    }

    pub(crate) fn i8(&mut self, value: i8) {
        // Writing to a `Vec` cannot fail.
        let _ = self.frame.write_i8(value);
    }

    pub(crate) fn i16(&mut self, value: i16) {
        let _ = self.frame.write_i16::<BigEndian>(value);
    }

    pub(crate) fn i32(&mut self, value: i32) {
        let _ = self.frame.write_i32::<BigEndian>(value);
    }

    pub(crate) fn i64(&mut self, value: i64) {
        let _ = self.frame.write_i64::<BigEndian>(value);
    }

    /// Writes a duration as an `i32` of milliseconds.
    pub(crate) fn milliseconds(
        &mut self,
        field: &'static str,
        duration: Duration,
    ) -> Result<(), EncodeError> {
        let milliseconds = duration.as_millis();
        let too_long = |_| EncodeError::Duration {
            field,
            milliseconds,
        };
        self.i32(i32::try_from(milliseconds).map_err(too_long)?);
        Ok(())
    }

    /// Writes a string of at most 32,767 bytes.
    pub(crate) fn string(&mut self, field: &'static str, text: &str) -> Result<(), EncodeError> {
        let length = i16::try_from(text.len()).map_err(|_| EncodeError::Length {
            field,
            length: text.len(),
            most: usize::try_from(i16::MAX).unwrap_or(usize::MAX),
        })?;
        if self.is_flexible {
            self.compact_length(length.into());
        } else {
            self.i16(length);
        }
        self.frame.extend_from_slice(text.as_bytes());
        Ok(())
    }

    /// Writes a string or null.
    pub(crate) fn nullable_string(
        &mut self,
        field: &'static str,
        text: Option<&str>,
    ) -> Result<(), EncodeError> {
        match text {
            Some(text) => self.string(field, text)?,
            None if self.is_flexible => self.compact_length(-1),
            None => self.i16(-1),
        }
        Ok(())
    }

    /// Writes bytes after their length.
    pub(crate) fn bytes(&mut self, field: &'static str, bytes: &[u8]) -> Result<(), EncodeError> {
        self.count(field, bytes.len())?;
        self.frame.extend_from_slice(bytes);
        Ok(())
    }

    /// Writes the count of an array.
    pub(crate) fn count(&mut self, field: &'static str, count: usize) -> Result<(), EncodeError> {
        self.length(length(field, count)?);
        Ok(())
    }

    /// Writes null in place of an array.
    pub(super) fn null_array(&mut self) {
        self.length(-1);
    }

    /// Ends a struct. In flexible versions, writes that it has no tagged fields.
    pub(super) fn tags(&mut self) {
        if self.is_flexible {
            self.frame.push(0);
        }
    }

    /// Writes items after their count.
    pub(crate) fn array<T>(
        &mut self,
        field: &'static str,
        items: &[T],
        mut item: impl FnMut(&mut Self, &T) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        self.count(field, items.len())?;
        items.iter().try_for_each(|each| item(self, each))
    }

    fn length(&mut self, length: i32) {
        if self.is_flexible {
            self.compact_length(length);
        } else {
            self.i32(length);
        }
    }

    /// Writes `length` + 1 as an unsigned varint, so that null is 0.
    fn compact_length(&mut self, length: i32) {
        let bits = length.cast_unsigned().wrapping_add(1);
        varint::write_unsigned(bits.into(), &mut self.frame);
    }
}

fn length(field: &'static str, length: usize) -> Result<i32, EncodeError> {
    i32::try_from(length).map_err(|_| EncodeError::Length {
        field,
        length,
        most: usize::try_from(i32::MAX).unwrap_or(usize::MAX),
    })
}
