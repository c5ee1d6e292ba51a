//! The part of a message set that its fetcher has checked.

use std::ops::ControlFlow;

use crate::protocol::message_set::entry_cursor::{FRAMING, Visitor};
use crate::protocol::message_set::outline::OuterEntry;
use crate::protocol::message_set::raw_message::{RawMessage, Span, header_size, timestamp};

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
    /// The marks of the first entries, which have the same format.
    marks: Vec<Mark>,
    /// The offset of the first entry.
    first_offset: i64,
}

/// An uncompressed message, as positions in its set.
#[derive(Clone, Copy, Debug)]
struct Mark {
    /// The end of the key's [`Span`].
    key_end: u32,
    /// The start of the value's [`Span`].
    value_start: u32,
    /// The end of the entry and of its value.
    end: u32,
    /// The offset, relative to the first entry.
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

    /// The end of the marked entries.
    pub(super) fn marked_end(&self) -> usize {
        self.marks.last().map_or(0, |mark| mark.end as usize)
    }

    /// The number of marked messages.
    #[inline]
    pub(super) fn marked(&self) -> usize {
        self.marks.len()
    }

    /// Passes the unread marked messages to `visitor`. Advances the count `read` and the `position` in `set`.
    #[inline(always)]
    pub(super) fn visit<const FORMAT: u8, V: Visitor>(
        &self,
        set: &[u8],
        read: &mut usize,
        position: &mut usize,
        visitor: &mut V,
    ) -> ControlFlow<V::Break> {
        let mut unread = self.marks.get(*read..).unwrap_or_default().iter();
        let (mut start, first_offset) = (*position, self.first_offset);
        let mut flow = ControlFlow::Continue(());
        while flow.is_continue()
            && let Some(mark) = unread.next()
        {
            flow = visitor.visit(mark.message::<FORMAT>(set, start, first_offset));
            start = mark.end as usize;
        }
        *read = self.marks.len() - unread.len();
        *position = start;
        flow
    }

    /// Verifies the next entry, unless one before it is damaged.
    #[inline]
    pub(super) fn verify(&mut self, entry: &OuterEntry<'_>) {
        if self.end == entry.position && entry.check().is_ok() {
            self.end = entry.end();
        }
    }

    /// Marks the next message, which is verified and ends at `end`. `None` if it cannot have a mark.
    ///
    /// The set will have about `set_size` bytes.
    #[inline(always)]
    pub(super) fn mark(&mut self, message: &RawMessage, end: usize, set_size: usize) -> Option<()> {
        if self.marks.len() == self.marks.capacity() {
            self.reserve(message.offset, end, set_size)?;
        }
        self.marks.push(Mark {
            key_end: message.key.end,
            value_start: message.value.start,
            end: Span::new(0..end).end,
            offset: u32::try_from(message.offset.wrapping_sub(self.first_offset)).ok()?,
        });
        self.end = end;
        Some(())
    }

    /// Reserves marks for the rest of the set. `None` if the entries up to `end` are too small for marks.
    #[cold]
    fn reserve(&mut self, offset: i64, end: usize, set_size: usize) -> Option<()> {
        if self.marks.is_empty() {
            self.first_offset = offset;
        }
        let average = end / (self.marks.len() + 1);
        // A set that is larger than expected must not cause an allocation for each message.
        let rest = set_size.checked_sub(end).unwrap_or(end);
        (average >= LEAST_MARKED).then(|| self.marks.reserve_exact(rest / average + 1))
    }

    /// Forgets the entries after `end`, which are cut off.
    pub(super) fn truncate(&mut self, end: usize) {
        self.end = self.end.min(end);
        while self.marks.pop_if(|mark| mark.end as usize > end).is_some() {}
    }
}

impl Mark {
    /// Returns the message, whose entry starts at position `start` of `set`.
    #[inline(always)]
    fn message<const FORMAT: u8>(&self, set: &[u8], start: usize, first_offset: i64) -> RawMessage {
        let header = start + FRAMING;
        let key_start = header + header_size(FORMAT) + size_of::<i32>();
        RawMessage {
            offset: first_offset.wrapping_add(i64::from(self.offset)),
            key: Span::new(key_start..self.key_end as usize),
            value: Span {
                start: self.value_start,
                end: self.end,
            },
            timestamp: match FORMAT {
                0 => None,
                _ => set
                    .get(header..)
                    .and_then(<[u8]>::first_chunk)
                    .and_then(timestamp),
            },
            headers: Span::default(),
        }
    }
}
