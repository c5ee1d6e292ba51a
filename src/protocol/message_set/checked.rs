//! The part of a message set that its fetcher has checked.

use std::num::NonZeroU32;

use crate::protocol::message_set::entry_cursor::FRAMING;
use crate::protocol::message_set::outline::OuterEntry;
use crate::protocol::message_set::raw_message::{
    RawMessage, V0_HEADER, V1_HEADER, timestamp, uncompressed,
};

/// The minimum average size of marked entries. Marks take up at most half as much memory as their entries.
const LEAST_MARKED: usize = 2 * size_of::<Mark>();

/// The first entries of a message set, whose checksums the fetcher has verified.
///
/// The stream does not verify them again. It reads the marked ones without their headers, which are no longer in the
/// CPU's cache.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checked {
    /// The end of the verified entries.
    end: usize,
    /// The marks of the first entries.
    marks: Vec<Mark>,
    /// Whether an entry without a mark has followed.
    has_unmarked: bool,
    /// The format of the marked entries: 0 or 1.
    magic: u8,
    /// The offset of the first marked entry.
    first_offset: i64,
}

/// An uncompressed message, as positions in its set. Key and value are `None` if they are null.
#[derive(Clone, Copy, Debug)]
struct Mark {
    /// The end of the entry and of its value.
    end: u32,
    key_end: Option<NonZeroU32>,
    value_start: Option<NonZeroU32>,
    /// The offset, relative to the first marked entry.
    offset: u32,
}

impl Checked {
    /// The memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.marks.capacity().saturating_mul(size_of::<Mark>())
    }

    /// Whether the entry at `position` has the correct checksum.
    #[inline]
    pub(super) fn covers(&self, position: usize) -> bool {
        position < self.end
    }

    /// Returns entry `index` of `set` and its end. It starts at `position`. `None` if it has no mark.
    #[inline]
    pub(super) fn message(
        &self,
        index: usize,
        position: usize,
        set: &[u8],
    ) -> Option<(RawMessage, usize)> {
        let mark = self.marks.get(index)?;
        let is_v0 = self.magic == 0;
        let key = |end: NonZeroU32| {
            let header = if is_v0 { V0_HEADER } else { V1_HEADER };
            let start = position.saturating_add(FRAMING + 4).saturating_add(header);
            u32::try_from(start).unwrap_or(u32::MAX)..end.get()
        };
        let message = RawMessage {
            offset: self.first_offset.saturating_add(i64::from(mark.offset)),
            key: mark.key_end.map(key),
            value: mark.value_start.map(|start| start.get()..mark.end),
            timestamp: if is_v0 {
                None
            } else {
                timestamp(set.get(position..)?.get(FRAMING..)?.first_chunk()?)
            },
            headers: 0..0,
        };
        Some((message, usize::try_from(mark.end).ok()?))
    }

    /// Verifies the next entry, unless one before it is damaged. The set will have about `set_size` bytes.
    #[inline]
    pub(super) fn add(&mut self, entry: &OuterEntry<'_>, set_size: usize) {
        if self.end != entry.position || entry.check().is_err() {
            return;
        }
        let end = entry.end();
        if !self.has_unmarked {
            match self.mark(entry, end, set_size) {
                Some(mark) => self.marks.push(mark),
                None => self.has_unmarked = true,
            }
        }
        self.end = end;
    }

    #[inline]
    fn mark(&mut self, entry: &OuterEntry<'_>, end: usize, set_size: usize) -> Option<Mark> {
        let magic = entry.magic();
        if self.marks.len() >= end / LEAST_MARKED {
            return None;
        }
        let RawMessage { key, value, .. } = uncompressed(entry)?;
        if self.marks.is_empty() {
            self.magic = magic;
            self.first_offset = entry.offset;
            // Most sets have messages of equal size.
            let expected = set_size / entry.size().max(LEAST_MARKED);
            self.marks.reserve_exact(expected);
        }
        if magic != self.magic {
            return None;
        }
        let end = u32::try_from(end).ok()?;
        // Other bytes can follow a value.
        if value.as_ref().is_some_and(|value| value.end != end) {
            return None;
        }
        Some(Mark {
            end,
            key_end: key.and_then(|key| NonZeroU32::new(key.end)),
            value_start: value.and_then(|value| NonZeroU32::new(value.start)),
            offset: u32::try_from(entry.offset.checked_sub(self.first_offset)?).ok()?,
        })
    }

    /// Forgets the entries after `end`, which are cut off.
    pub(super) fn truncate(&mut self, end: usize) {
        self.end = self.end.min(end);
        let is_cut = |mark: &mut Mark| usize::try_from(mark.end).is_ok_and(|mark| mark > end);
        while self.marks.pop_if(is_cut).is_some() {}
    }
}
