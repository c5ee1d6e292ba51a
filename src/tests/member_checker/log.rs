//! The log of a partition, as its leader has it.

use std::ops::Range;

use crate::protocol::{Codec, MessageFormat, MessageSetBuilder};
use crate::tests::member_checker::setup::{FETCH_SIZE, Setup};

/// The content of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Messages,
    /// One message that is damaged or too large.
    Bad,
    /// The messages of a transaction that was committed.
    Committed,
    Aborted,
    /// The control record that ends a transaction, and whether it commits.
    Control(bool),
}

struct Entry {
    offsets: Range<i64>,
    content: Content,
    bytes: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Log {
    entries: Vec<Entry>,
    pub(super) start: i64,
    pub(super) end: i64,
    /// The broker that leads the partition.
    pub(super) leader: usize,
    /// The bytes of an entry with ordinary messages.
    pub(super) entry_size: usize,
    /// Where the leader epochs from 1 on begin.
    leader_epochs: Vec<i64>,
    /// The offsets and the leader epoch of each entry that the log has ever had.
    written: Vec<(Range<i64>, usize)>,
}

/// The producer of all transactions.
pub(super) const PRODUCER: i64 = 7;

impl Log {
    /// Appends an entry with one record for each of `ids`, which become their values.
    pub(super) fn append(&mut self, setup: &Setup, content: Content, ids: &[u32]) {
        let large = [0; FETCH_SIZE + 200];
        let key: Option<&[u8]> = match content {
            Content::Bad if setup.has_large => Some(&large),
            Content::Control(true) => Some(&[0, 0, 0, 1]),
            Content::Control(false) => Some(&[0, 0, 0, 0]),
            _ => None,
        };
        let mut set = match key {
            None if setup.is_compressed => MessageSetBuilder::compressed(Codec::Snappy),
            _ => MessageSetBuilder::new(),
        };
        set = set.in_format(setup.format);
        if !matches!(content, Content::Messages | Content::Bad) {
            set = set.transaction_of(PRODUCER);
        }
        let first = self.end;
        for id in ids {
            set.message(self.end, key, Some(&id.to_be_bytes())).unwrap();
            self.end += 1;
        }
        let mut bytes = set.build().unwrap().as_bytes().to_vec();
        if setup.format == MessageFormat::V2 {
            let leader_epoch = u32::try_from(self.leader_epochs.len()).unwrap();
            bytes[12..16].copy_from_slice(&leader_epoch.to_be_bytes());
        }
        if let Content::Control(_) = content {
            bytes[22] |= 0x20;
            let checksum = crc32c::crc32c(&bytes[21..]);
            bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        }
        if content == Content::Bad && !setup.has_large {
            *bytes.last_mut().unwrap() ^= 1;
        }
        if content == Content::Messages {
            self.entry_size = bytes.len();
        }
        let offsets = first..self.end;
        self.written
            .push((offsets.clone(), self.leader_epochs.len()));
        self.entries.push(Entry {
            offsets,
            content,
            bytes,
        });
    }

    /// Returns up to `count` entries from `offset` on, and where the aborted transactions among them begin.
    pub(super) fn read(&self, offset: i64, count: usize) -> (Vec<u8>, Vec<i64>) {
        let later = self.entries.iter().filter(|it| it.offsets.end > offset);
        let entries: Vec<_> = later.take(count).collect();
        let mut bytes = entries
            .iter()
            .map(|it| &it.bytes[..])
            .collect::<Vec<_>>()
            .concat();
        bytes.truncate(FETCH_SIZE);
        let aborted = entries.iter().filter(|it| it.content == Content::Aborted);
        (bytes, aborted.map(|it| it.offsets.start).collect())
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        (self.start..=self.end).contains(&offset)
    }

    /// Deletes the oldest entry, as retention does.
    pub(super) fn expire(&mut self) {
        if !self.entries.is_empty() {
            self.start = self.entries.remove(0).offsets.end;
        }
    }

    /// Removes an entry of ordinary messages, counted from the end. Returns its offsets.
    pub(super) fn compact(&mut self, from_end: usize) -> Option<Range<i64>> {
        let index = self.entries.len().checked_sub(from_end + 1)?;
        (self.entries[index].content == Content::Messages)
            .then(|| self.entries.remove(index).offsets)
    }

    /// Loses the newest entry or transaction in an unclean election. Returns whether there was one.
    pub(super) fn cut(&mut self) -> bool {
        if self.entries.len() > 1 {
            self.entries
                .pop_if(|it| matches!(it.content, Content::Control(_)));
        }
        let Some(lost) = self.entries.pop() else {
            return false;
        };
        self.end = lost.offsets.start;
        self.leader_epochs.push(self.end);
        self.leader_epochs
            .iter_mut()
            .for_each(|it| *it = self.end.min(*it));
        true
    }

    /// Returns the empty log of the next topic of the same name.
    pub(super) fn successor(&self) -> Self {
        Self {
            leader: self.leader,
            entry_size: self.entry_size,
            ..Self::default()
        }
    }

    /// Whether the leader of this epoch has written `offset`, even if a cut has removed it since.
    pub(super) fn has_written(&self, offset: i64, leader_epoch: i32) -> bool {
        let leader_epoch = usize::try_from(leader_epoch).unwrap();
        let mut written = self.written.iter();
        written.any(|(offsets, epoch)| offsets.contains(&offset) && *epoch == leader_epoch)
    }

    pub(super) fn end_of_leader_epoch(&self, leader_epoch: i32) -> i64 {
        let next = self
            .leader_epochs
            .get(usize::try_from(leader_epoch).unwrap());
        next.copied().unwrap_or(self.end)
    }

    /// Returns the offsets of the first entry that has `offset` or a later one.
    pub(super) fn entry_at(&self, offset: i64) -> Range<i64> {
        let entry = self.entries.iter().find(|it| it.offsets.end > offset);
        entry.map_or(0..0, |entry| entry.offsets.clone())
    }
}
