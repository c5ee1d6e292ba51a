//! Decompresses gzip payloads with libdeflate.
//!
//! Faster than `flate2`, but it needs to know the size of the content, and ignores all members after the first one.

use std::cell::RefCell;

use libdeflater::Decompressor;
use memchr::memmem;

/// The maximum compression ratio of deflate.
const MAX_RATIO: usize = 1032;

/// The size of the shortest header and the trailer of a member.
const MIN_MEMBER: usize = 18;

/// The start of a member.
const MEMBER: [u8; 3] = [0x1f, 0x8b, 8];

thread_local! {
    /// The state of the decoder, reused for each payload.
    static DECOMPRESSOR: RefCell<Decompressor> = RefCell::new(Decompressor::new());
}

/// Replaces the content of `out` by that of `payload`. Returns `false` unless it is one valid member within `limit`.
///
/// `out` may then have any content.
pub(super) fn decompress_member(payload: &[u8], limit: usize, out: &mut Vec<u8>) -> bool {
    let Some(size) = payload.last_chunk() else {
        return false;
    };
    // The member ends with the size of its content, which can be wrong.
    let size = usize::try_from(u32::from_le_bytes(*size)).unwrap_or(usize::MAX);
    let rest = payload.get(MIN_MEMBER..).unwrap_or_default();
    if size > payload.len().saturating_mul(MAX_RATIO).min(limit)
        || memmem::find(rest, &MEMBER).is_some()
    {
        return false;
    }
    if size > out.capacity() {
        *out = Vec::with_capacity(size);
    }
    // Clearing the old content first would take time.
    out.resize(size, 0);
    let result = DECOMPRESSOR.with_borrow_mut(|it| it.gzip_decompress(payload, out));
    result == Ok(size)
}
