//! A log with one damaged entry, and the responses of its broker.

use std::cell::Cell;

use crate::protocol::OuterEntries;
use crate::support::Random;

use super::super::*;
use super::misnumbered_batch::MisnumberedBatch;

pub(super) struct DamagedLog {
    pub(super) entries: Vec<LogEntry>,
    /// The damaged entry.
    pub(super) damaged: usize,
    /// The position of the damage in the entry.
    pub(super) damaged_at: usize,
    /// Size of the damaged entry before the damage.
    size: usize,
    /// The description of the damage.
    pub(super) damage: String,
    /// Whether the damaged entry is a [`MisnumberedBatch`].
    pub(super) is_misnumbered: bool,
    /// The offset from which there are no gaps.
    gapless_from: i64,
    pub(super) end: i64,
    /// The last offset that the damaged entry claims, if a response ended with it.
    pub(super) misled_to: Cell<Option<i64>>,
    /// The end of the messages that responses have contained. The high watermark cannot be lower after that.
    shown: Cell<i64>,
    /// Whether the broker returns a whole first entry, even if it is larger than the request (KIP-74).
    gives_whole_entries: bool,
    /// Whether the damage is on the broker's disk, so that the broker searches by the offsets that entries claim.
    pub(super) is_on_disk: bool,
    /// Whether the high watermark may be older than the messages, as with brokers from 2.4 on.
    notes_high_watermark_first: bool,
}

pub(super) struct LogEntry {
    pub(super) offsets: Vec<i64>,
    /// The entry as stored by the broker.
    pub(super) bytes: Vec<u8>,
}

impl LogEntry {
    fn last(&self) -> i64 {
        *self.offsets.last().unwrap()
    }
}

impl DamagedLog {
    pub(super) fn new(random: &mut Random, least_entries: usize) -> Self {
        let formats = [MessageFormat::V0, MessageFormat::V1, MessageFormat::V2];
        let format = *random.choice(&formats).unwrap();
        let codecs = [
            None,
            Some(Codec::Gzip),
            Some(Codec::Snappy),
            Some(Codec::Lz4),
        ];
        let codec = match random.below(5) {
            #[cfg(feature = "zstd")]
            4 if format == MessageFormat::V2 => Some(Codec::Zstd),
            codec => codecs[codec % 4],
        };
        let count = least_entries + random.below(20);
        // Compaction does not affect the end of the log.
        let compacted = [0, count / 2][random.below(2)];
        let mut entries = Vec::new();
        let (mut end, mut gapless_from) = (0, 0);
        for index in 0..count {
            let most = [3, 100][random.below(2)];
            let messages = match (codec, format) {
                (None, MessageFormat::V0 | MessageFormat::V1) => 1,
                _ => 1 + random.below(most),
            };
            let mut offsets = Vec::new();
            for _ in 0..messages {
                if index < compacted {
                    end += i64::try_from(random.below(3)).unwrap();
                    gapless_from = end + 1;
                }
                offsets.push(end);
                end += 1;
            }
            let set = codec.map_or_else(MessageSetBuilder::new, MessageSetBuilder::compressed);
            let set = filled(set.in_format(format), offsets.iter().copied());
            let bytes = set.as_bytes().to_vec();
            entries.push(LogEntry { offsets, bytes });
        }
        let mut log = Self {
            damaged: random.below(count),
            damaged_at: 0,
            damage: String::new(),
            is_misnumbered: false,
            size: 0,
            gapless_from,
            end,
            misled_to: Cell::new(None),
            shown: Cell::new(0),
            gives_whole_entries: random.is_one_in(2),
            is_on_disk: false,
            notes_high_watermark_first: random.is_one_in(2),
            entries,
        };
        if format == MessageFormat::V2 && random.is_one_in(3) {
            log.misnumber(random, codec);
            return log;
        }
        while !log.damage(random) {}
        // A broker cannot read past a damaged size, and may not find an entry with a smaller offset, or the last one.
        let is_framed = log.entries[log.damaged].bytes.len() == log.size && log.damaged_at >= 12;
        log.is_on_disk = is_framed && log.damaged + 1 < count && random.is_one_in(2);
        log
    }

    /// Creates ten batches of 1,000 records, and applies `damage` to the header of the fourth.
    pub(super) fn with_header(damage: fn(&mut [u8]), is_on_disk: bool) -> Self {
        let batch = |index: i64| {
            let offsets: Vec<i64> = (index * 1000..).take(1000).collect();
            let mut set = MessageSetBuilder::new().in_format(MessageFormat::V2);
            for offset in &offsets {
                let value = value(*offset);
                let key = vec![0; 600 - value.len()];
                set.message(*offset, Some(&key), Some(value.as_bytes()))
                    .unwrap();
            }
            let bytes = set.build().unwrap().as_bytes().to_vec();
            LogEntry { offsets, bytes }
        };
        let mut entries: Vec<LogEntry> = (0..10).map(batch).collect();
        damage(&mut entries[3].bytes);
        Self {
            damaged: 3,
            damaged_at: 17,
            damage: String::new(),
            is_misnumbered: false,
            size: entries[3].bytes.len(),
            gapless_from: 0,
            end: 10_000,
            misled_to: Cell::new(None),
            shown: Cell::new(0),
            gives_whole_entries: true,
            is_on_disk,
            notes_high_watermark_first: false,
            entries,
        }
    }

    /// Creates three LZ4 wrappers of format 0, and applies `damage` to the second.
    pub(super) fn of_wrappers(offsets: [Vec<i64>; 3], damage: fn(&mut Vec<u8>)) -> Self {
        let mut entries = offsets.map(|offsets| {
            let set = MessageSetBuilder::compressed(Codec::Lz4).in_format(MessageFormat::V0);
            let bytes = filled(set, offsets.iter().copied()).as_bytes().to_vec();
            LogEntry { offsets, bytes }
        });
        let (size, end) = (entries[1].bytes.len(), entries[2].last() + 1);
        damage(&mut entries[1].bytes);
        Self {
            damaged: 1,
            damaged_at: 0,
            damage: String::new(),
            is_misnumbered: false,
            size,
            gapless_from: end,
            end,
            misled_to: Cell::new(None),
            shown: Cell::new(0),
            gives_whole_entries: true,
            is_on_disk: false,
            notes_high_watermark_first: false,
            entries: entries.into(),
        }
    }

    fn misnumber(&mut self, random: &mut Random, codec: Option<Codec>) {
        let LogEntry { offsets, bytes } = &mut self.entries[self.damaged];
        let batch = MisnumberedBatch::new(random, offsets);
        *bytes = batch.stored(offsets, codec);
        self.damage = format!("{batch:?} at {} with {codec:?}", offsets[0]);
        // A last offset that is too high lowers the offset in the framing, so the batch can overlap the one before.
        let is_lowered = OuterEntries::new(bytes).next().unwrap().offset < offsets[0];
        self.damaged_at = if is_lowered { 8 } else { 23 };
        self.is_misnumbered = true;
    }

    /// Flips a bit, zeroes a range or removes it. Returns whether this can be recognised as damage.
    fn damage(&mut self, random: &mut Random) -> bool {
        let sound = &self.entries[self.damaged].bytes;
        let size = sound.len();
        // Half of the damage is in the headers, where it has more effect.
        let end = [size, 27][random.below(2)].min(size);
        let from = random.below(end);
        let to = (from + 1 + random.below(40)).min(size);
        let mut bytes = sound.clone();
        let what = match random.below(3) {
            0 => {
                bytes[from] ^= 1 << random.below(8);
                "a flipped bit"
            }
            1 => {
                bytes[from..to].fill(0);
                "zeroes"
            }
            _ => {
                bytes.drain(from..to);
                "a cut"
            }
        };
        let is_moved = bytes.len() == size && bytes[8..] == sound[8..];
        let entry = OuterEntries::new(&bytes).next();
        let is_valid = entry.is_some_and(|entry| entry.check().is_ok());
        // A missing entry looks like compaction, and a cut can leave one message of a compressed set, which is valid.
        if bytes == *sound || bytes.is_empty() || (is_valid && !is_moved) {
            return false;
        }
        let format = sound[16];
        self.damage = format!(
            "{what} at {from}..{to} of {size} in entry {} of format {format}",
            self.damaged
        );
        self.damaged_at = from;
        self.size = size;
        self.entries[self.damaged].bytes = bytes;
        true
    }

    /// Returns the high watermark, and the messages from the entry on that contains the offset.
    pub(super) fn fetch(&self, offset: i64, most: usize) -> (i64, Vec<u8>) {
        let wanted = &self.entries[self.find(offset)..];
        let mut set = wanted
            .iter()
            .map(|entry| entry.bytes.as_slice())
            .collect::<Vec<_>>()
            .concat();
        set.truncate(match wanted.first() {
            Some(first) if self.gives_whole_entries => most.max(first.bytes.len()),
            _ => most,
        });
        let begin = wanted.first().map_or(self.end, |first| first.offsets[0]);
        let has_noted = self.notes_high_watermark_first && begin >= self.gapless_from;
        let noted = begin.max(self.shown.get());
        self.record_served(wanted, set.len());
        (if has_noted { noted } else { self.end }, set)
    }

    /// Returns the first entry of the response to a fetch at `offset`.
    pub(super) fn find(&self, offset: i64) -> usize {
        if !self.is_on_disk {
            return self.entries.partition_point(|entry| entry.last() < offset);
        }
        // The index returns the last entry that is not after the offset. From there on, the broker reads the headers.
        let indexed = self.entries.partition_point(|entry| entry.last() <= offset);
        let indexed = indexed.saturating_sub(1);
        let is_before = |entry: &&LogEntry| {
            let claimed = OuterEntries::new(&entry.bytes).next();
            claimed.is_some_and(|claimed| claimed.last_offset() < offset)
        };
        indexed + self.entries[indexed..].iter().take_while(is_before).count()
    }

    fn record_served(&self, wanted: &[LogEntry], size: usize) {
        let (mut end, mut last_whole) = (0, None);
        for entry in wanted {
            if end < size {
                self.shown.set(self.shown.get().max(entry.last() + 1));
            }
            end += entry.bytes.len();
            if end <= size {
                last_whole = Some(entry);
            }
        }
        // A larger offset in the last entry of a response cannot be recognised if the log contains that offset.
        let damaged = &self.entries[self.damaged];
        if self.damaged_at < 8 && last_whole.is_some_and(|last| std::ptr::eq(last, damaged)) {
            let claimed = OuterEntries::new(&damaged.bytes).next();
            // A wrapper of format 0 has the true offsets inside.
            let claimed = claimed.filter(|entry| entry.magic() != 0 || entry.is_plain_message());
            let claimed = claimed.map(|entry| entry.last_offset());
            let claimed = claimed.filter(|claimed| *claimed < self.end);
            self.misled_to.set(self.misled_to.get().max(claimed));
        }
    }
}
