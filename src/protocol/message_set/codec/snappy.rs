//! Snappy compression: a single block, or several in the framing of the xerial library.

use std::io;

use byteorder::{BigEndian, ReadBytesExt, WriteBytesExt};
use snap::raw;

use crate::protocol::message_set::codec::output::{CodecError, lengthen};

/// The start of the framing. No valid block starts with these bytes.
const XERIAL_MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];

/// The version and the minimum compatible version that Java clients write.
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];

/// The chunk size of Java clients.
const CHUNK: usize = 32 * 1024;

/// An upper limit of the compression ratio: three bytes copy at most 64.
const MAX_PER_BYTE: usize = 22;

/// Decompresses to the start of `out`, which grows if necessary. Returns the decompressed size.
///
/// Like the xerial library, reads consecutive streams, and ignores up to three bytes after the last chunk.
pub(super) fn decompress(
    payload: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let mut decoder = raw::Decoder::new();
    if !payload.starts_with(&XERIAL_MAGIC) {
        return block(&mut decoder, payload, limit, out, 0);
    }
    let (mut chunks, mut end) = (payload, 0);
    loop {
        while let Some(framed) = chunks.strip_prefix(&XERIAL_MAGIC) {
            let cut = || CodecError::malformed("xerial header is cut");
            chunks = framed.get(XERIAL_VERSIONS.len()..).ok_or_else(cut)?;
        }
        let Ok(size) = chunks.read_i32::<BigEndian>() else {
            return Ok(end);
        };
        let chunk = usize::try_from(size).ok();
        let Some((chunk, rest)) = chunk.and_then(|size| chunks.split_at_checked(size)) else {
            let left = chunks.len();
            return Err(CodecError::malformed(format_args!(
                "xerial chunk claims {size} bytes, but {left} are left"
            )));
        };
        end = block(&mut decoder, chunk, limit, out, end)?;
        chunks = rest;
    }
}

pub(super) fn compress(set: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = raw::Encoder::new();
    let mut framed = [XERIAL_MAGIC, XERIAL_VERSIONS].concat();
    for chunk in set.chunks(CHUNK) {
        let block = encoder.compress_vec(chunk)?;
        let size = i32::try_from(block.len()).unwrap_or(i32::MAX);
        framed.write_i32::<BigEndian>(size)?;
        framed.extend_from_slice(&block);
    }
    Ok(framed)
}

/// Decompresses one block to position `start` of `out`. Returns its end, which is at most `limit`.
fn block(
    decoder: &mut raw::Decoder,
    block: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
    start: usize,
) -> Result<usize, CodecError> {
    let size = raw::decompress_len(block).map_err(CodecError::malformed)?;
    if size > block.len().saturating_mul(MAX_PER_BYTE) {
        return Err(CodecError::malformed(format_args!(
            "a block of {} bytes claims a decompressed size of {size}",
            block.len()
        )));
    }
    if size > limit.saturating_sub(start) {
        return Err(CodecError::OverLimit);
    }
    let end = start.saturating_add(size);
    if let Some(more) = end.checked_sub(out.len()) {
        lengthen(out, more, limit);
    }
    let target = out.get_mut(start..end).unwrap_or_default();
    decoder
        .decompress(block, target)
        .map_err(CodecError::malformed)?;
    Ok(end)
}
