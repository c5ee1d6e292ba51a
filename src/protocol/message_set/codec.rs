//! The compression codecs of message sets.
//!
//! A broker stores a payload as it arrived if its own decoder reads it. A stricter decoder here would stop the
//! partition at valid messages.

mod gzip;
#[cfg(feature = "libdeflate")]
mod libdeflate;
mod lz4;
mod output;
mod snappy;
#[cfg(feature = "zstd")]
mod zstandard;

use std::cell::RefCell;
use std::fmt;

use crate::protocol::message_set::codec::output::{CodecError, write_at};
use crate::protocol::message_set::corrupt_message::CorruptReason;
use crate::protocol::message_set::format::MessageFormat;

thread_local! {
    /// The content that [`Codec::append`] has decompressed last.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A compression codec.
///
/// A compressed message may contain compressed messages, but no third level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Codec {
    /// Gzip (RFC 1952).
    Gzip,
    /// Snappy, with or without xerial framing.
    Snappy,
    /// LZ4 frames (Kafka 0.8.2 and later).
    Lz4,
    /// Zstandard (RFC 8878, KIP-110, Kafka 2.1 and later). Only in message format 2, and with the cargo feature `zstd`.
    Zstd,
}

impl Codec {
    /// The bits of the codec in the attributes.
    pub(super) const MASK: u8 = 7;

    /// The codec of a message of format 0 or 1. The error is the number of an unknown codec.
    #[inline]
    pub(crate) fn of_attributes(attributes: u8) -> Result<Option<Self>, u8> {
        match attributes & Self::MASK {
            0 => Ok(None),
            1 => Ok(Some(Self::Gzip)),
            2 => Ok(Some(Self::Snappy)),
            3 => Ok(Some(Self::Lz4)),
            unknown => Err(unknown),
        }
    }

    /// The codec of a record batch, from the low byte of its attributes.
    pub(crate) fn of_batch_attributes(attributes: u8) -> Result<Option<Self>, u8> {
        match Self::of_attributes(attributes) {
            Err(4) => Ok(Some(Self::Zstd)),
            others => others,
        }
    }

    pub(crate) fn attributes(self) -> u8 {
        match self {
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Replaces the content of `out` by that of `payload`, like [`overwrite`](Self::overwrite).
    pub(crate) fn decompress(
        self,
        payload: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), CorruptReason> {
        let size = self.overwrite(payload, limit, out)?;
        out.truncate(size);
        Ok(())
    }

    /// Decompresses `payload` to the start of `out`, and returns the size of the content.
    ///
    /// Old bytes can remain after it, because zeroing them again would slow down the next use of the buffer.
    /// `out` never grows beyond `limit` bytes, nor more than the length of `payload` makes possible.
    pub(super) fn overwrite(
        self,
        payload: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
    ) -> Result<usize, CorruptReason> {
        // The other codecs overwrite the old content.
        if self == Self::Zstd {
            out.clear();
        }
        let result = match self {
            Self::Gzip => gzip::decompress(payload, limit, out).map(|()| out.len()),
            Self::Snappy => snappy::decompress(payload, limit, out),
            Self::Lz4 => lz4::decompress(payload, limit, out),
            #[cfg(feature = "zstd")]
            Self::Zstd => zstandard::decompress(payload, limit, out).map(|()| out.len()),
            #[cfg(not(feature = "zstd"))]
            Self::Zstd => return Err(CorruptReason::CodecLeftOut(self)),
        };
        result.map_err(|failure| match failure {
            CodecError::OverLimit => CorruptReason::OverLimit { limit },
            CodecError::Malformed(reason) => CorruptReason::Decompression {
                codec: self,
                reason,
            },
        })
    }

    /// Decompresses a small `payload` to position `start` of `out`. Returns the position after the content.
    ///
    /// Returns `None`, and leaves `out` as it was, if the payload is damaged or empty, or would end after `limit`.
    pub(super) fn append(
        self,
        payload: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
        start: usize,
    ) -> Option<usize> {
        // The decoders get a buffer of their own, so a damaged payload can neither read nor change the earlier content.
        SCRATCH.with_borrow_mut(|scratch| {
            let size = self.overwrite(payload, limit.checked_sub(start)?, scratch);
            let content = scratch.get(..size.ok()?)?;
            (!content.is_empty()).then(|| write_at(out, start, content, limit))
        })
    }

    /// Compresses like the Java clients that write this format.
    pub(crate) fn compress(self, format: MessageFormat, set: &[u8]) -> Result<Vec<u8>, String> {
        match self {
            Self::Gzip => gzip::compress(set).map_err(|error| error.to_string()),
            Self::Snappy => snappy::compress(set).map_err(|error| error.to_string()),
            Self::Lz4 => Ok(lz4::compress(format, set)),
            Self::Zstd if format < MessageFormat::V2 => {
                Err(format!("message format {format} does not support zstd"))
            }
            #[cfg(feature = "zstd")]
            Self::Zstd => zstandard::compress(set).map_err(|error| error.to_string()),
            #[cfg(not(feature = "zstd"))]
            Self::Zstd => Err(CorruptReason::CodecLeftOut(self).to_string()),
        }
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        })
    }
}

#[cfg(test)]
mod tests;
