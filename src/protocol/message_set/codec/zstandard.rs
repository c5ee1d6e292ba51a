//! Zstandard compression.
//!
//! Decompresses each payload in one call, because a streaming decoder allocates a window of up to 128 MiB if the header
//! claims it. Kafka's frames do not contain their decompressed size, so the output buffer grows until it suffices.

use std::cell::RefCell;
use std::io;

use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd::zstd_safe::{DCtx, get_error_name, is_error_kind};

use crate::protocol::message_set::codec::output::CodecError;

/// The smallest output buffer.
const MIN_ROOM: usize = 4 * 1024;

/// The expected compression ratio of text, and the growth factor of the output buffer.
const RATIO: usize = 8;

const MAGIC: u32 = 0xfd2f_b528;

/// The magic number of frames without content, whose last four bits can have any value.
const SKIPPABLE: u32 = 0x184d_2a50;
const SKIPPABLE_MASK: u32 = 0xffff_fff0;

/// The maximum decompressed size of a block.
const LARGEST_BLOCK: usize = 128 * 1024;

thread_local! {
    /// The state of the decoder, reused for each payload.
    static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// Decompresses all frames of `payload` into `out`, which is empty.
///
/// Ignores bytes after the last complete frame, because brokers accept the start of another one there.
pub(super) fn decompress(
    payload: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), CodecError> {
    let (payload, most) = complete_frames(payload);
    let most = most.min(limit);
    let likely = payload.len().saturating_mul(RATIO).max(MIN_ROOM);
    let mut room = likely.max(out.capacity()).min(most);
    loop {
        out.clear();
        if room > out.capacity() {
            // Growing would copy the old content.
            *out = Vec::with_capacity(room);
        }
        let result = CONTEXT.with_borrow_mut(|context| context.decompress(out, payload));
        match result {
            Ok(size) if size > limit => return Err(CodecError::OverLimit),
            Ok(_) => return Ok(()),
            Err(code) if !is_error_kind(code, ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall) => {
                return Err(CodecError::malformed(get_error_name(code)));
            }
            Err(_) if room < most => room = room.saturating_mul(RATIO).min(most),
            Err(_) if most == limit => return Err(CodecError::OverLimit),
            Err(code) => return Err(CodecError::malformed(get_error_name(code))),
        }
    }
}

/// Returns the complete frames at the start of `payload`, and their maximum decompressed size.
///
/// Without one, returns all of `payload`, so that the decoder names the damage.
fn complete_frames(payload: &[u8]) -> (&[u8], usize) {
    let mut most = 0_usize;
    let mut rest = payload;
    while let Some(after) = frame(rest, &mut most) {
        rest = after;
    }
    let frames = payload.get(..payload.len() - rest.len());
    (frames.filter(|it| !it.is_empty()).unwrap_or(payload), most)
}

/// Adds the maximum content of one frame to `most`, and returns the bytes after it. `None` for an invalid frame.
fn frame<'a>(frame: &'a [u8], most: &mut usize) -> Option<&'a [u8]> {
    let (magic, rest) = frame.split_first_chunk()?;
    let magic = u32::from_le_bytes(*magic);
    if magic & SKIPPABLE_MASK == SKIPPABLE {
        let (size, rest) = rest.split_first_chunk()?;
        return rest.get(usize::try_from(u32::from_le_bytes(*size)).ok()?..);
    }
    if magic != MAGIC {
        return None;
    }
    let (descriptor, rest) = rest.split_first()?;
    let has_window = descriptor & 0x20 == 0;
    let dictionary_id = [0, 1, 2, 4].get(usize::from(descriptor & 3))?;
    let content_size = match descriptor >> 6 {
        0 => usize::from(!has_window),
        flag => 1 << flag,
    };
    let mut rest = rest.get(usize::from(has_window) + dictionary_id + content_size..)?;
    loop {
        let ([a, b, c], after) = rest.split_first_chunk()?;
        let header = u32::from_le_bytes([*a, *b, *c, 0]);
        let size = usize::try_from(header >> 3).ok()?;
        let (in_frame, content) = match header >> 1 & 3 {
            0 => (size, size),
            // One byte, repeated.
            1 => (1, size),
            _ => (size, LARGEST_BLOCK),
        };
        *most = most.saturating_add(content.min(LARGEST_BLOCK));
        rest = after.get(in_frame..)?;
        if header & 1 != 0 {
            let has_checksum = descriptor & 4 != 0;
            return rest.get(if has_checksum { 4 } else { 0 }..);
        }
    }
}

pub(super) fn compress(set: &[u8]) -> io::Result<Vec<u8>> {
    // Like Java clients: streams do not contain their decompressed size.
    zstd::stream::encode_all(set, zstd::DEFAULT_COMPRESSION_LEVEL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_damaged_frame_reserves_at_most_one_block() {
        let intact = compress(b"a short message, a short message, and its end").unwrap();
        for bit in 0..8 * intact.len() {
            let (mut payload, mut out) = (intact.clone(), Vec::new());
            payload[bit / 8] ^= 1 << (bit % 8);
            let _ = decompress(&payload, 64 << 20, &mut out);
            assert!(out.capacity() <= LARGEST_BLOCK, "bit {bit}");
        }
    }
}
