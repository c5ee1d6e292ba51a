//! Gzip compression.
//!
//! Parses the member headers itself and uses `flate2` only for the deflated data: its gzip decoder allocates about 50
//! KiB for each payload, which is slow for small ones.

use std::cell::RefCell;
use std::io;
use std::io::Write;

use flate2::write::GzEncoder;
use flate2::{Compression, Decompress, FlushDecompress, Status};

#[cfg(feature = "libdeflate")]
use crate::protocol::message_set::codec::libdeflate;
use crate::protocol::message_set::codec::output::CodecError;

/// Flags for the optional fields of a member header.
const HEADER_CHECKSUM: u8 = 2;
const EXTRA: u8 = 4;
const NAME: u8 = 8;
const COMMENT: u8 = 16;

/// The size of the shortest header and the trailer of a member.
const MIN_MEMBER: usize = 18;

/// The minimum growth of the output buffer.
const STEP: usize = 4 * 1024;

thread_local! {
    /// The state of the decoder, reused for each payload.
    static INFLATE: RefCell<Decompress> = RefCell::new(Decompress::new(false));
}

/// Replaces the content of `out` by that of `payload`.
///
/// Ignores bytes after the last member, like Java's `GZIPInputStream`.
pub(super) fn decompress(
    payload: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), CodecError> {
    #[cfg(feature = "libdeflate")]
    if libdeflate::decompress_member(payload, limit, out) {
        return Ok(());
    }
    out.clear();
    INFLATE.with_borrow_mut(|inflate| {
        let mut rest = member(payload, inflate, limit, out)?;
        while rest.len() > MIN_MEMBER && after_header(rest).is_ok() {
            rest = member(rest, inflate, limit, out)?;
        }
        Ok(())
    })
}

pub(super) fn compress(set: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(set)?;
    encoder.finish()
}

/// Decompresses one member to the end of `out`. Returns the bytes after the member.
fn member<'a>(
    bytes: &'a [u8],
    inflate: &mut Decompress,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<&'a [u8], CodecError> {
    let start = out.len();
    let deflated = after_header(bytes)?;
    let after = inflated(deflated, inflate, limit, out)?;
    let (checksum, after) = after.split_first_chunk().ok_or_else(cut)?;
    let (_size, after) = after.split_first_chunk::<4>().ok_or_else(cut)?;
    let content = out.get(start..).unwrap_or_default();
    if u32::from_le_bytes(*checksum) != crc32fast::hash(content) {
        return Err(CodecError::malformed(
            "the checksum of a gzip member is wrong",
        ));
    }
    Ok(after)
}

/// Inflates the data at the front of `bytes` to the end of `out`. Returns the bytes after it.
fn inflated<'a>(
    mut bytes: &'a [u8],
    inflate: &mut Decompress,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<&'a [u8], CodecError> {
    inflate.reset(false);
    loop {
        if out.len() > limit {
            return Err(CodecError::OverLimit);
        }
        // One byte more than the limit shows that the content exceeds it.
        let left = limit.saturating_sub(out.len()).saturating_add(1);
        let step = bytes.len().saturating_mul(2).max(STEP);
        out.reserve_exact(step.max(out.len()).min(left));
        let before = (inflate.total_in(), out.len());
        let status = inflate
            .decompress_vec(bytes, out, FlushDecompress::None)
            .map_err(CodecError::malformed)?;
        let consumed = inflate.total_in().saturating_sub(before.0);
        let consumed = usize::try_from(consumed).unwrap_or(usize::MAX);
        bytes = bytes.get(consumed..).unwrap_or_default();
        match status {
            Status::StreamEnd if out.len() > limit => return Err(CodecError::OverLimit),
            Status::StreamEnd => return Ok(bytes),
            Status::Ok | Status::BufError if consumed == 0 && out.len() == before.1 => {
                return Err(cut());
            }
            Status::Ok | Status::BufError => {}
        }
    }
}

/// Returns the bytes after the header of a member.
fn after_header(bytes: &[u8]) -> Result<&[u8], CodecError> {
    let (header, mut rest) = bytes.split_first_chunk::<10>().ok_or_else(cut)?;
    let [0x1f, 0x8b, 8, flags, ..] = *header else {
        return Err(CodecError::malformed("not a gzip member"));
    };
    if flags & EXTRA != 0 {
        let (size, after) = rest.split_first_chunk().ok_or_else(cut)?;
        let size = usize::from(u16::from_le_bytes(*size));
        rest = after.get(size..).ok_or_else(cut)?;
    }
    for field in [NAME, COMMENT] {
        if flags & field != 0 {
            let end = rest.iter().position(|byte| *byte == 0).ok_or_else(cut)?;
            rest = rest.get(end.saturating_add(1)..).ok_or_else(cut)?;
        }
    }
    if flags & HEADER_CHECKSUM != 0 {
        rest = rest.get(2..).ok_or_else(cut)?;
    }
    Ok(rest)
}

fn cut() -> CodecError {
    CodecError::malformed("a gzip member is cut")
}
