//! The fields at the start of an entry, which need no knowledge of its content.

use byteorder::{BigEndian, ReadBytesExt};

/// The size of an entry's offset and size fields.
pub(super) const FRAMING: usize = 12;

/// The position of the magic byte after the framing, in all formats.
pub(super) const MAGIC: usize = 4;

/// Splits the offset and size from the front of `bytes`.
#[inline]
pub(super) fn framing(bytes: &[u8]) -> Option<(i64, i32, &[u8])> {
    let (&[offset @ .., s0, s1, s2, s3], rest) = bytes.split_first_chunk::<FRAMING>()?;
    Some((
        i64::from_be_bytes(offset),
        i32::from_be_bytes([s0, s1, s2, s3]),
        rest,
    ))
}

/// The format of the entry at `position`. `None` if it is cut.
#[inline]
pub(super) fn magic_at(set: &[u8], position: usize) -> Option<u8> {
    set.get(position + FRAMING + MAGIC).copied()
}

/// The last offset of a batch according to its header.
#[inline]
pub(super) fn claimed_last_offset(base_offset: i64, batch: &[u8]) -> i64 {
    let delta = batch.get(11..).unwrap_or_default().read_i32::<BigEndian>();
    let delta = delta.unwrap_or_default();
    base_offset.saturating_add(i64::from(delta.max(0)))
}
