//! The output buffer and the errors of all decompressors.

use std::fmt;

/// Extends `out` by `more` bytes. The capacity doubles when it grows, up to `limit`.
pub(super) fn lengthen(out: &mut Vec<u8>, more: usize, limit: usize) {
    let length = out.len().saturating_add(more);
    if length > out.capacity() {
        let ample = out.capacity().saturating_mul(2).min(limit).max(length);
        out.reserve_exact(ample.saturating_sub(out.len()));
    }
    out.resize(length, 0);
}

/// Copies `bytes` to position `start` of `out`, which grows as in [`lengthen`]. Returns the position after them.
///
/// Old bytes after them stay, so that the next use of the buffer need not zero them.
pub(super) fn write_at(out: &mut Vec<u8>, start: usize, bytes: &[u8], limit: usize) -> usize {
    let end = start.saturating_add(bytes.len());
    if let Some(more @ 1..) = end.checked_sub(out.len()) {
        lengthen(out, more, limit);
    }
    if let Some(target) = out.get_mut(start..end) {
        target.copy_from_slice(bytes);
    }
    end
}

/// Why a payload cannot be decompressed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CodecError {
    /// Its content exceeds the limit.
    OverLimit,
    /// It is invalid.
    Malformed(String),
}

impl CodecError {
    pub(super) fn malformed(reason: impl fmt::Display) -> Self {
        Self::Malformed(reason.to_string())
    }
}
