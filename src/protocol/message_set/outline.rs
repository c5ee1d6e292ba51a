//! Reads the framing of a message set without the messages.

use crate::protocol::known_range::known_range;
use crate::protocol::message_set::codec::Codec;
use crate::protocol::message_set::corrupt_message::CorruptReason;
use crate::protocol::message_set::entry::Entry;
use crate::protocol::message_set::format::MessageFormat;
use crate::protocol::message_set::framing::{FRAMING, MAGIC, claimed_last_offset, framing};
use crate::protocol::message_set::{legacy_record, record_batch};

/// The magic of a record batch. The offset of a batch is that of its first record.
pub(super) const BATCH: u8 = 2;

/// The position of the attributes after the framing in formats 0 and 1.
const ATTRIBUTES: usize = 5;

/// The maximum size of a message that is decompressed only to find its first offset.
const MAX_INSPECTED_BYTES: usize = 16 << 20;

/// The offset of a filler: -1.
const FILLER: [u8; 8] = [0xff; 8];

/// The summary of a set that a fetcher needs, from one pass over the outer entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outline {
    /// The size of the complete entries at the start of the set.
    pub(crate) valid_bytes: usize,
    /// The last offset of the complete entries, after which the next fetch starts. `None` if there are none.
    pub(crate) last_offset: Option<i64>,
    /// The end of the set after the complete entries.
    pub(crate) end: SetEnd,
}

/// The end of a set after its complete entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SetEnd {
    /// Nothing follows.
    Whole,
    /// An incomplete entry, as expected if there are complete ones before it.
    Cut {
        /// The last offset of the entry. `None` if its header is incomplete.
        offset: Option<i64>,
        /// The size that the entry claims, including the framing. `None` if the framing is incomplete.
        needed: Option<usize>,
    },
    /// A filler, which brokers from 2.0 on add after converting messages to an older format.
    Filler,
    /// An entry with damaged offsets.
    Corrupt(CorruptReason),
    /// An entry with an invalid size. The rest of the set is corrupt.
    TooShort {
        /// The offset that the entry claims.
        offset: i64,
        /// The size that the entry claims.
        size: i32,
        /// The minimum size of its format.
        least: i32,
    },
}

impl Outline {
    /// Creates the outline of a set without checking the offsets.
    pub(crate) fn of(set: &[u8]) -> Self {
        let mut entries = OuterEntries::new(set);
        // Unlike Kafka 0.8.2.2, which continues after the last entry even if the offsets go back.
        let last_offset = entries.by_ref().map(|entry| entry.last_offset()).max();
        Self {
            valid_bytes: entries.position,
            last_offset,
            end: entries.end(),
        }
    }

    /// Creates the outline of the entries before a damaged one. `expected` is the offset after them.
    pub(super) fn before(damaged: &OuterEntry<'_>, expected: i64, reason: CorruptReason) -> Self {
        let valid_bytes = damaged.position;
        Self {
            valid_bytes,
            last_offset: (valid_bytes > 0).then(|| expected.saturating_sub(1)),
            end: SetEnd::Corrupt(reason),
        }
    }

    #[cfg(test)]
    /// Whether the first message is larger than the fetch.
    pub(crate) fn is_oversize(&self) -> bool {
        self.last_offset.is_none() && matches!(self.end, SetEnd::Cut { .. })
    }
}

/// The start of an outer entry, which identifies it in another response.
///
/// It ends after the checksum of a record batch. No entry is shorter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryHead([u8; 21]);

impl EntryHead {
    /// The head of the first entry of `set`.
    pub(crate) fn of(set: &[u8]) -> Self {
        let mut head = [0; 21];
        head.iter_mut().zip(set).for_each(|(to, from)| *to = *from);
        Self(head)
    }
}

/// One outer entry, of which only the size has been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OuterEntry<'a> {
    /// The offset in the framing: of the last message in a wrapper, but of the first record in a batch.
    pub(crate) offset: i64,
    /// The position in the set.
    pub(crate) position: usize,
    /// The message or record batch, without the framing.
    pub(crate) message: &'a [u8],
}

impl OuterEntry<'_> {
    /// The size including the framing.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.message.len() + FRAMING
    }

    /// The position after the entry.
    #[inline]
    pub(crate) fn end(&self) -> usize {
        self.position + self.size()
    }

    /// The last offset. In a record batch it comes from the header, and compaction may have removed its record.
    #[inline]
    pub(crate) fn last_offset(&self) -> i64 {
        match self.magic() {
            2 => claimed_last_offset(self.offset, self.message),
            _ => self.offset,
        }
    }

    /// Whether this is a compressed message of format 0 or 1.
    #[inline]
    fn is_compressed(&self) -> bool {
        let attributes = self.message.get(ATTRIBUTES).copied().unwrap_or_default();
        matches!(self.magic(), 0 | 1) && attributes & Codec::MASK != 0
    }

    /// Whether this is an uncompressed message of format 0 or 1.
    pub(crate) fn is_plain_message(&self) -> bool {
        self.magic() != BATCH && !self.is_compressed()
    }

    /// Whether the log can contain this entry if `next` is the next offset.
    ///
    /// An entry that ends at `log_end` or later must start there or later, and without a gap.
    #[inline]
    pub(super) fn is_in_log(&self, next: i64, log_end: i64) -> bool {
        self.last_offset() < log_end
            || self
                .first_offset()
                .is_some_and(|first| (log_end..=next).contains(&first))
    }

    /// The first offset. Decompresses a wrapper to find it. `None` if it is damaged.
    pub(crate) fn first_offset(&self) -> Option<i64> {
        if !self.is_compressed() {
            return Some(self.offset);
        }
        self.check().ok()?;
        let entry = match self.magic() {
            0 => legacy_record::v0(self.offset, 0, self.message),
            _ => legacy_record::v1(self.offset, 0, self.message, None),
        };
        let Ok(Entry::Wrapper(wrapper)) = entry else {
            return None;
        };
        let payload = self.message.get(wrapper.payload)?;
        let mut content = Vec::new();
        let decompressed = wrapper
            .codec
            .decompress(payload, MAX_INSPECTED_BYTES, &mut content);
        decompressed.ok()?;
        let offsets = OuterEntries::new(&content).map(|inner| inner.offset);
        let count = i64::try_from(offsets.clone().count()).ok()?;
        // Compaction leaves gaps between the messages, so their number is only a lower bound.
        let ends = offsets.clone().next().zip(offsets.last());
        let distance = ends.map_or(-1, |(first, last)| last.saturating_sub(first));
        Some(self.offset.saturating_sub(distance.max(count - 1)))
    }

    /// Whether this entry, not the overlapping `next` one, has the damaged offset.
    ///
    /// It then fits between the `expected` offset and `next`.
    pub(super) fn is_misplaced(&self, expected: i64, next: &Self) -> bool {
        let first = |entry: &Self| entry.first_offset().unwrap_or(entry.last_offset());
        let last = expected.saturating_add(self.last_offset().saturating_sub(first(self)));
        self.check().is_err() || (self.offset > expected && last < first(next))
    }

    /// Compares the checksum with the content.
    #[inline]
    pub(crate) fn check(&self) -> Result<(), CorruptReason> {
        match self.magic() {
            BATCH => record_batch::check(self.message),
            _ => legacy_record::check(self.message),
        }
    }

    /// The epoch of the leader that appended a record batch. Older formats have none.
    pub(crate) fn leader_epoch(&self) -> Option<i32> {
        let epoch = self
            .message
            .first_chunk()
            .filter(|_| self.magic() == BATCH)?;
        Some(i32::from_be_bytes(*epoch)).filter(|epoch| *epoch >= 0)
    }

    /// The number of the message format.
    #[inline]
    pub(crate) fn magic(&self) -> u8 {
        self.message.get(MAGIC).copied().unwrap_or_default()
    }
}

/// An iterator over the complete outer entries of a set.
#[derive(Clone, Debug)]
pub(crate) struct OuterEntries<'a> {
    rest: &'a [u8],
    position: usize,
}

impl<'a> OuterEntries<'a> {
    /// Starts at the beginning of the set.
    pub(crate) fn new(set: &'a [u8]) -> Self {
        Self::at(set, 0)
    }

    /// Starts at the entry at `position`.
    #[inline]
    pub(super) fn at(set: &'a [u8], position: usize) -> Self {
        Self {
            rest: known_range(set, position..),
            position,
        }
    }

    /// The bytes after the last returned entry.
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Classifies the rest of the set, after the last complete entry.
    pub(crate) fn end(&self) -> SetEnd {
        let cut = |offset, needed| SetEnd::Cut { offset, needed };
        let Some((offset, size, message)) = framing(self.rest) else {
            return match self.rest {
                [] => SetEnd::Whole,
                rest if rest.starts_with(&FILLER) => SetEnd::Filler,
                _ => cut(None, None),
            };
        };
        let least = least_size(message);
        if size < least {
            return SetEnd::TooShort {
                offset,
                size,
                least,
            };
        }
        if offset == -1 {
            return SetEnd::Filler;
        }
        let needed = usize::try_from(size).ok();
        let needed = needed.map(|size| size.saturating_add(FRAMING));
        cut(last_offset_of_piece(offset, message), needed)
    }
}

impl<'a> Iterator for OuterEntries<'a> {
    type Item = OuterEntry<'a>;

    #[inline]
    fn next(&mut self) -> Option<OuterEntry<'a>> {
        let (offset, size, rest) = framing(self.rest)?;
        if size < MessageFormat::V0.least_size() {
            return None;
        }
        let (message, rest) = rest.split_at_checked(usize::try_from(size).ok()?)?;
        let entry = OuterEntry {
            offset,
            position: self.position,
            message,
        };
        if entry.magic() != 0 && size < least_size(message) {
            return None;
        }
        self.rest = rest;
        self.position = entry.end();
        Some(entry)
    }
}

/// The minimum size of the entry that starts with `message`. Unknown formats have that of format 0.
#[inline]
fn least_size(message: &[u8]) -> i32 {
    let magic = message.get(MAGIC).copied();
    let format = magic.and_then(MessageFormat::of_magic);
    format.unwrap_or(MessageFormat::V0).least_size()
}

/// The last offset of an incomplete entry. `None` if its header is incomplete.
fn last_offset_of_piece(offset: i64, message: &[u8]) -> Option<i64> {
    match message.get(MAGIC) {
        Some(2) if message.len() < 15 => None,
        Some(2) => Some(claimed_last_offset(offset, message)),
        _ => Some(offset),
    }
}
