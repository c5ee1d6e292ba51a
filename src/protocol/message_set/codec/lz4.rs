//! LZ4 compression.
//!
//! Parses the frame itself and uses `lz4_flex` only for the blocks. That library rejects the wrong header checksum of
//! Kafka's message format 0, accepts frames that are cut between blocks, and allocates up to 8 MiB because of a header.
//! The checksums of the frame are ignored, because that of the message or record batch covers the same bytes.

use lz4_flex::block;
use lz4_flex::block::DecompressError;

use crate::protocol::message_set::codec::output::{CodecError, lengthen, write_at};
use crate::protocol::message_set::format::MessageFormat;

const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// The descriptor that Java clients write: version 1 and independent blocks of 64 KiB.
const JAVA_DESCRIPTOR: [u8; 2] = [0x60, 0x40];

/// The checksum of the descriptor.
const CHECKSUM: u8 = 0x82;

/// The checksum in message format 0, which wrongly includes the magic number (KIP-57).
///
/// As in Kafka 0.8.2.2: brokers and clients before 0.10 reject the correct one.
const CHECKSUM_OF_V0: u8 = 0x1a;

const JAVA_BLOCK: usize = 64 * 1024;

/// The flag of an uncompressed block, in its size field.
const STORED: u32 = 0x8000_0000;

/// The distance over which a linked block can refer to previous ones.
const WINDOW: usize = 64 * 1024;

/// An upper limit of the compression ratio.
const MAX_PER_BYTE: usize = 256;

/// Decompresses to the start of `out`, which grows if necessary. Returns the decompressed size.
///
/// Like Java clients, ignores the content size and the bytes after the frame, and ends at any empty block.
pub(super) fn decompress(
    payload: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let (frame, mut rest) = Frame::parse(payload)?;
    let mut end = 0;
    loop {
        let size = u32::from_le_bytes(*take(&mut rest, "size of a block")?);
        if size & !STORED == 0 {
            return Ok(end);
        }
        let stored = size & STORED != 0;
        let size = usize::try_from(size & !STORED).unwrap_or(usize::MAX);
        let Some((block, after)) = rest.split_at_checked(size) else {
            let left = rest.len();
            return Err(CodecError::malformed(format_args!(
                "a block claims {size} bytes, but {left} are left"
            )));
        };
        rest = after;
        if frame.block_checksums {
            take::<4>(&mut rest, "checksum of a block")?;
        }
        end += if stored {
            frame.store(block, limit, out, end)?
        } else {
            frame.decompress(block, limit, out, end)?
        };
    }
}

pub(super) fn compress(format: MessageFormat, set: &[u8]) -> Vec<u8> {
    let mut frame = MAGIC.to_vec();
    frame.extend_from_slice(&JAVA_DESCRIPTOR);
    frame.push(match format {
        MessageFormat::V0 => CHECKSUM_OF_V0,
        MessageFormat::V1 | MessageFormat::V2 => CHECKSUM,
    });
    for chunk in set.chunks(JAVA_BLOCK) {
        let block = block::compress(chunk);
        let (block, flag) = if block.len() < chunk.len() {
            (block.as_slice(), 0)
        } else {
            (chunk, STORED)
        };
        // The conversion cannot fail: a block is never larger than its chunk.
        let size = u32::try_from(block.len()).unwrap_or(0);
        frame.extend_from_slice(&(size | flag).to_le_bytes());
        frame.extend_from_slice(block);
    }
    frame.extend_from_slice(&[0; 4]);
    frame
}

/// The header of a frame.
struct Frame {
    linked: bool,
    block_checksums: bool,
    /// The maximum size of a decompressed block.
    block_size: usize,
}

impl Frame {
    /// Reads the header. Also returns the bytes after it.
    fn parse(payload: &[u8]) -> Result<(Self, &[u8]), CodecError> {
        let mut rest = payload;
        if *take::<4>(&mut rest, "magic number")? != MAGIC {
            return Err(CodecError::malformed("not an lz4 frame"));
        }
        let [flags, block_size] = *take(&mut rest, "frame descriptor")?;
        if flags >> 6 != 1 {
            return Err(CodecError::malformed("unknown version of the lz4 frame"));
        }
        if flags & 1 != 0 {
            return Err(CodecError::malformed("the lz4 frame needs a dictionary"));
        }
        if flags & 8 != 0 {
            take::<8>(&mut rest, "content size")?;
        }
        take::<1>(&mut rest, "header checksum")?;
        let frame = Self {
            linked: flags & 0x20 == 0,
            block_checksums: flags & 0x10 != 0,
            block_size: match block_size >> 4 & 7 {
                4 => 64 * 1024,
                5 => 256 * 1024,
                6 => 1024 * 1024,
                7 => 4 * 1024 * 1024,
                _ => return Err(CodecError::malformed("unknown block size of the lz4 frame")),
            },
        };
        Ok((frame, rest))
    }

    /// Copies a block to position `start` of `out`. Returns its size.
    fn store(
        &self,
        block: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
        start: usize,
    ) -> Result<usize, CodecError> {
        if block.len() > self.block_size {
            return Err(CodecError::malformed(
                "a block is larger than the frame allows",
            ));
        }
        if block.len() > limit.saturating_sub(start) {
            return Err(CodecError::OverLimit);
        }
        write_at(out, start, block, limit);
        Ok(block.len())
    }

    /// Decompresses a block to position `start` of `out`. Returns its decompressed size.
    fn decompress(
        &self,
        block: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
        start: usize,
    ) -> Result<usize, CodecError> {
        let left = limit.saturating_sub(start);
        let possible = block.len().saturating_mul(MAX_PER_BYTE);
        let room = self.block_size.min(possible).min(left);
        let end = start.saturating_add(room);
        lengthen(out, end.saturating_sub(out.len()), limit);
        let used = out.get_mut(..end).unwrap_or_default();
        let (before, target) = used.split_at_mut_checked(start).unwrap_or_default();
        let result = match before.get(start.saturating_sub(WINDOW)..) {
            Some(window) if self.linked => block::decompress_into_with_dict(block, target, window),
            _ => block::decompress_into(block, target),
        };
        result.map_err(|error| match error {
            DecompressError::OutputTooSmall { .. } if room == left => CodecError::OverLimit,
            error => CodecError::malformed(error),
        })
    }
}

/// Splits `N` bytes from the front of `rest`.
fn take<'a, const N: usize>(rest: &mut &'a [u8], what: &str) -> Result<&'a [u8; N], CodecError> {
    let cut = || CodecError::malformed(format_args!("{what} is cut"));
    let (taken, after) = rest.split_first_chunk().ok_or_else(cut)?;
    *rest = after;
    Ok(taken)
}
