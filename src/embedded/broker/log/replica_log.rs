//! The log of one replica.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::{Duration, SystemTime};

use bytes::Bytes;

use crate::embedded::broker::log::transaction_batch::TransactionBatch;
use crate::embedded::broker::log::transaction_index::TransactionIndex;
use crate::protocol::{MessageFormat, OffsetTime, OuterEntries, put};

/// A log of message set entries, divided into segments.
///
/// The replicas of a partition share the bytes of their entries.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaLog {
    /// Oldest first, never empty. The last one is active.
    segments: VecDeque<Segment>,
    log_start: i64,
    log_end: i64,
    /// Largest size of a segment with several appends.
    segment_bytes: usize,
    transactions: TransactionIndex,
}

/// One outer entry of a message set, with its final offset.
#[derive(Clone, Debug)]
pub(crate) struct StoredEntry {
    /// The offset of its last message.
    pub(crate) last_offset: i64,
    /// The entry, with its offset and length fields.
    pub(crate) bytes: Bytes,
}

impl StoredEntry {
    /// Sets the leader epoch of a record batch. The checksum does not cover it.
    pub(crate) fn set_leader_epoch(&mut self, leader_epoch: i32) {
        let entry = OuterEntries::new(&self.bytes).next();
        if entry.is_some_and(|entry| entry.magic() == MessageFormat::V2.magic()) {
            let mut bytes = Vec::from(std::mem::take(&mut self.bytes));
            put(&mut bytes, 12, &leader_epoch.to_be_bytes());
            self.bytes = Bytes::from(bytes);
        }
    }
}

/// How to read a first entry that is larger than the size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Oversize {
    /// Returns the start of the entry.
    Cut,
    /// Returns the whole entry.
    Whole,
    /// Returns nothing.
    Omit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadError {
    OutOfRange,
    /// The size limit is negative.
    Failed,
    /// The offset is above the limit, but within the log.
    AboveLimit,
}

#[derive(Clone, Debug)]
struct Segment {
    base_offset: i64,
    entries: Vec<StoredEntry>,
    bytes: usize,
    modified: SystemTime,
}

impl ReplicaLog {
    /// Creates an empty log, whose first message gets `offset`.
    pub(crate) fn starting_at(offset: i64, segment_bytes: usize) -> Self {
        Self {
            segments: VecDeque::from([Segment::starting_at(offset)]),
            log_start: offset,
            log_end: offset,
            segment_bytes,
            transactions: TransactionIndex::default(),
        }
    }

    /// Creates a log from segments, oldest first: base offset, entries and time of the last change.
    pub(crate) fn restored(
        segments: Vec<(i64, Vec<StoredEntry>, SystemTime)>,
        segment_bytes: usize,
    ) -> Self {
        let segments: VecDeque<Segment> = segments
            .into_iter()
            .map(|(base_offset, entries, modified)| Segment {
                base_offset,
                bytes: entries.iter().map(|entry| entry.bytes.len()).sum(),
                entries,
                modified,
            })
            .collect();
        let Some((first, last)) = segments.front().zip(segments.back()) else {
            return Self::starting_at(0, segment_bytes);
        };
        let end = last.entries.last().map(|entry| entry.last_offset);
        let mut transactions = TransactionIndex::default();
        for entry in segments.iter().flat_map(|segment| &segment.entries) {
            transactions.append(&entry.bytes);
        }
        Self {
            log_start: first.base_offset,
            log_end: end.map_or(last.base_offset, |end| end.saturating_add(1)),
            segments,
            segment_bytes,
            transactions,
        }
    }

    /// Returns base offset and entries of each segment, oldest first.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (i64, &[StoredEntry])> {
        let segments = self.segments.iter();
        segments.map(|segment| (segment.base_offset, segment.entries.as_slice()))
    }

    pub(crate) fn log_start(&self) -> i64 {
        self.log_start
    }

    pub(crate) fn log_end(&self) -> i64 {
        self.log_end
    }

    pub(crate) fn transactions(&self) -> &TransactionIndex {
        &self.transactions
    }

    pub(crate) fn copy_transactions(&mut self, leader: &Self, offset: i64) {
        self.transactions.copy_from(&leader.transactions, offset);
    }

    /// Returns the offset below which all transactions have ended, at most `high_watermark`.
    pub(crate) fn last_stable_offset(&self, high_watermark: i64) -> i64 {
        let unstable = self.transactions.first_unstable(high_watermark);
        unstable.map_or(high_watermark, |first| {
            first.max(self.log_start).min(high_watermark)
        })
    }

    pub(crate) fn size(&self) -> usize {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Appends entries with offsets from [`log_end`](Self::log_end) up to the new `log_end`, exclusive.
    pub(crate) fn append(&mut self, entries: &[StoredEntry], log_end: i64) {
        let bytes: usize = entries.iter().map(|entry| entry.bytes.len()).sum();
        let is_full = self.segments.back().is_none_or(|active| {
            active.bytes > 0 && active.bytes.saturating_add(bytes) > self.segment_bytes
        });
        if is_full {
            self.segments.push_back(Segment::starting_at(self.log_end));
        }
        if let Some(active) = self.segments.back_mut() {
            active.entries.extend_from_slice(entries);
            active.bytes = active.bytes.saturating_add(bytes);
            active.modified = SystemTime::now();
        }
        for entry in entries {
            self.transactions.append(&entry.bytes);
        }
        self.log_end = log_end;
    }

    /// Reads up to `max_bytes` of one segment, from the entry that contains `offset` on.
    ///
    /// The last entry may be incomplete. Entries at or above the offset `limit` are omitted.
    pub(crate) fn read(
        &self,
        offset: i64,
        max_bytes: i32,
        limit: Option<i64>,
        oversize: Oversize,
    ) -> Result<Vec<Bytes>, ReadError> {
        if offset < self.log_start || offset > self.log_end {
            return Err(ReadError::OutOfRange);
        }
        if offset == self.log_end {
            return Ok(Vec::new());
        }
        let max_bytes = usize::try_from(max_bytes).map_err(|_| ReadError::Failed)?;
        if limit.is_some_and(|limit| limit < offset) {
            return Err(ReadError::AboveLimit);
        }
        let limit = limit.unwrap_or(i64::MAX);
        let segments = self.segments_from(offset);
        let mut found = segments.map(|segment| segment.entries_from(offset));
        let entries = found.find(|entries| !entries.is_empty());
        Ok(cut(entries.unwrap_or_default(), max_bytes, limit, oversize))
    }

    pub(crate) fn entries_from(&self, offset: i64) -> Vec<StoredEntry> {
        let segments = self.segments_from(offset);
        let entries = segments.flat_map(|segment| segment.entries_from(offset));
        entries.cloned().collect()
    }

    /// Returns the entries of each segment from the start of the log on, and the time of its last change.
    pub(crate) fn files(&self) -> Vec<(Vec<StoredEntry>, SystemTime)> {
        let file = |it: &Segment| (it.entries_from(self.log_start).to_vec(), it.modified);
        self.segments.iter().map(file).collect()
    }

    pub(crate) fn set_file_times(&mut self, time: SystemTime) {
        self.segments.iter_mut().for_each(|it| it.modified = time);
    }

    /// Returns up to `max_count` start offsets of segments, and the end of the log, newest first.
    ///
    /// As in version 0 of ListOffsets in Kafka 0.8.2.2.
    pub(crate) fn offsets_before(&self, time: OffsetTime, max_count: i32) -> Vec<i64> {
        let mut known: Vec<(i64, SystemTime)> = self
            .segments
            .iter()
            .map(|segment| (segment.base_offset.max(self.log_start), segment.modified))
            .collect();
        if self.segments.back().is_some_and(|active| active.bytes > 0) {
            known.push((self.log_end, SystemTime::now()));
        }
        let usable = match time {
            OffsetTime::Latest => known.len(),
            OffsetTime::Earliest => 1,
            OffsetTime::Timestamp(time) => {
                let time = Duration::from_millis(u64::try_from(time).unwrap_or(0));
                let time = SystemTime::UNIX_EPOCH.checked_add(time);
                let is_old = |modified| time.is_none_or(|time| modified <= time);
                let newest = known.iter().rposition(|(_, modified)| is_old(*modified));
                newest.map_or(0, |index| index.saturating_add(1))
            }
        };
        let max_count = usize::try_from(max_count).unwrap_or(0);
        let offsets = known.iter().take(usable).rev().take(max_count);
        offsets.map(|(offset, _)| *offset).collect()
    }

    pub(crate) fn truncate(&mut self, offset: i64) {
        if offset >= self.log_end {
            return;
        }
        while self.segments.len() > 1
            && self
                .segments
                .back()
                .is_some_and(|last| last.base_offset >= offset)
        {
            self.segments.pop_back();
        }
        if let Some(active) = self.segments.back_mut() {
            active.base_offset = active.base_offset.min(offset);
            active.entries.retain(|entry| entry.last_offset < offset);
            active.count_bytes();
        }
        self.transactions.truncate(offset);
        self.log_end = offset;
        self.log_start = self.log_start.min(offset);
    }

    /// Deletes all entries before `offset`. If it is past the end, the log becomes empty and continues there.
    pub(crate) fn set_log_start(&mut self, offset: i64) {
        if offset >= self.log_end {
            self.clear(offset);
            return;
        }
        self.log_start = offset.max(self.log_start);
        while let Some(next) = self.segments.get(1)
            && next.base_offset <= self.log_start
        {
            self.segments.pop_front();
        }
        let log_start = self.log_start;
        if let Some(first) = self.segments.front_mut() {
            first.entries.retain(|entry| entry.last_offset >= log_start);
            first.base_offset = first.base_offset.max(log_start);
            first.count_bytes();
        }
    }

    /// Removes the entries that end within `offsets`. The start and the end of the log stay.
    pub(crate) fn compact(&mut self, offsets: &Range<i64>) {
        // As in Kafka, the active segment is not cleaned. Its file keeps the end of the log across a restart.
        if self.segments.back().is_some_and(|active| active.bytes > 0) {
            self.segments.push_back(Segment::starting_at(self.log_end));
        }
        // As in Kafka, a marker stays while its transaction has messages. A restart would otherwise reopen it.
        let mut with_messages = BTreeSet::new();
        for segment in &mut self.segments {
            segment.entries.retain(|entry| {
                let batch =
                    TransactionBatch::of(&entry.bytes).map(|it| (it.producer_id, it.marker));
                let is_kept = !offsets.contains(&entry.last_offset);
                match batch {
                    Some((id, Some(_))) => return with_messages.remove(&id) || is_kept,
                    Some((id, None)) if is_kept => drop(with_messages.insert(id)),
                    _ => (),
                }
                is_kept
            });
            segment.count_bytes();
        }
    }

    /// Deletes the oldest segments while the rest has `min_bytes`, and segments last changed before `oldest`.
    ///
    /// As in Kafka, only the age limit can delete the active segment.
    pub(crate) fn retain(&mut self, min_bytes: Option<usize>, oldest: Option<SystemTime>) {
        while let Some(first) = self.segments.front() {
            let others = self.size().saturating_sub(first.bytes);
            let is_last = self.segments.len() == 1;
            let is_surplus = !is_last && min_bytes.is_some_and(|min| others >= min);
            let is_too_old = oldest.is_some_and(|oldest| first.modified < oldest);
            if !is_surplus && !is_too_old || is_last && first.entries.is_empty() {
                return;
            }
            if is_last {
                self.clear(self.log_end);
                return;
            }
            self.segments.pop_front();
            if let Some(first) = self.segments.front() {
                self.log_start = self.log_start.max(first.base_offset);
            }
        }
    }

    /// Changes the last byte of the entry that contains `offset`. Returns `false` if there is none.
    pub(crate) fn corrupt(&mut self, offset: i64) -> bool {
        let mut entries = self
            .segments
            .iter_mut()
            .flat_map(|segment| &mut segment.entries);
        let Some(entry) = entries.find(|entry| entry.last_offset >= offset) else {
            return false;
        };
        let mut bytes = entry.bytes.to_vec();
        if let Some(last) = bytes.last_mut() {
            *last ^= 0xff;
        }
        entry.bytes = Bytes::from(bytes);
        true
    }

    /// Returns the segment that contains `offset`, and all later ones.
    fn segments_from(&self, offset: i64) -> impl Iterator<Item = &Segment> {
        let next = self.segments.partition_point(|it| it.base_offset <= offset);
        self.segments.range(next.saturating_sub(1)..)
    }

    /// Deletes all entries, and continues at `offset`. Open transactions stay open.
    fn clear(&mut self, offset: i64) {
        self.segments = VecDeque::from([Segment::starting_at(offset)]);
        (self.log_start, self.log_end) = (offset, offset);
    }
}

impl Segment {
    fn starting_at(base_offset: i64) -> Self {
        Self {
            base_offset,
            entries: Vec::new(),
            bytes: 0,
            modified: SystemTime::now(),
        }
    }

    fn entries_from(&self, offset: i64) -> &[StoredEntry] {
        let first = self
            .entries
            .partition_point(|entry| entry.last_offset < offset);
        self.entries.get(first..).unwrap_or_default()
    }

    fn count_bytes(&mut self) {
        self.bytes = self.entries.iter().map(|entry| entry.bytes.len()).sum();
    }
}

/// Returns up to `max_bytes` of the entries below the offset `limit`.
fn cut(entries: &[StoredEntry], max_bytes: usize, limit: i64, oversize: Oversize) -> Vec<Bytes> {
    let first = entries.first().filter(|entry| entry.last_offset < limit);
    if let Some(first) = first.filter(|entry| entry.bytes.len() > max_bytes) {
        match oversize {
            Oversize::Cut => (),
            Oversize::Whole => return vec![first.bytes.clone()],
            Oversize::Omit => return Vec::new(),
        }
    }
    let mut remaining = max_bytes;
    let mut bytes = Vec::new();
    for entry in entries {
        if remaining == 0 || entry.last_offset >= limit {
            break;
        }
        let part = entry.bytes.slice(..remaining.min(entry.bytes.len()));
        remaining = remaining.saturating_sub(part.len());
        bytes.push(part);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of ten-byte entries with the given offsets, three per segment.
    fn log(offsets: &[i64]) -> ReplicaLog {
        let mut log = ReplicaLog::starting_at(0, 30);
        for offset in offsets {
            let bytes = Bytes::from(vec![u8::try_from(*offset).unwrap(); 10]);
            let entry = StoredEntry {
                last_offset: *offset,
                bytes,
            };
            log.append(&[entry], offset + 1);
        }
        log
    }

    fn read(log: &ReplicaLog, offset: i64, max_bytes: i32) -> Vec<u8> {
        log.read(offset, max_bytes, None, Oversize::Cut)
            .unwrap()
            .concat()
    }

    #[test]
    fn a_read_starts_at_its_offset_and_ends_with_the_segment() {
        let log = log(&[1, 3, 4, 5]);
        assert_eq!(read(&log, 0, 100), [[1; 10], [3; 10], [4; 10]].concat());
        assert_eq!(read(&log, 2, 100), [[3; 10], [4; 10]].concat());
        assert_eq!(read(&log, 5, 100), [5; 10]);
        assert!(read(&log, 6, 100).is_empty());
    }

    #[test]
    fn a_read_ends_at_its_size_and_offset_limits() {
        let log = log(&[0, 1, 2]);
        assert_eq!(read(&log, 0, 12), [[0; 10].as_slice(), &[1; 2]].concat());
        assert!(read(&log, 0, 0).is_empty());
        let below = log.read(0, 100, Some(2), Oversize::Cut).unwrap().concat();
        assert_eq!(below, [[0; 10], [1; 10]].concat());
        assert!(log.read(2, 100, Some(2), Oversize::Cut).unwrap().is_empty());
    }

    #[test]
    fn a_failed_read_returns_its_reason() {
        let log = log(&[0, 1, 2]);
        for outside in [-1, 4, i64::MAX] {
            assert_eq!(
                log.read(outside, 1, None, Oversize::Cut).unwrap_err(),
                ReadError::OutOfRange
            );
        }
        assert_eq!(
            log.read(2, 1, Some(1), Oversize::Cut).unwrap_err(),
            ReadError::AboveLimit
        );
        assert!(
            log.read(3, 1, Some(1), Oversize::Cut).unwrap().is_empty(),
            "at the end"
        );
        assert_eq!(
            log.read(0, -1, None, Oversize::Cut).unwrap_err(),
            ReadError::Failed
        );
    }

    #[test]
    fn lists_offsets_of_segments_and_the_end_newest_first() {
        let log = log(&[0, 1, 2, 3, 4]);
        assert_eq!(log.offsets_before(OffsetTime::Latest, 10), [5, 3, 0]);
        assert_eq!(log.offsets_before(OffsetTime::Latest, 1), [5]);
        assert!(log.offsets_before(OffsetTime::Latest, 0).is_empty());
        assert_eq!(log.offsets_before(OffsetTime::Earliest, 10), [0]);
        let long_ago = OffsetTime::Timestamp(1000);
        assert!(log.offsets_before(long_ago, 10).is_empty());
        let empty = ReplicaLog::starting_at(7, 30);
        assert_eq!(empty.offsets_before(OffsetTime::Latest, 10), [7]);
        let now = OffsetTime::Timestamp(i64::MAX);
        assert_eq!(log.offsets_before(now, 2), [5, 3]);
    }

    #[test]
    fn a_truncated_log_continues_at_its_new_end() {
        let mut log = log(&[0, 1, 2, 3, 4]);
        log.truncate(9);
        assert_eq!(log.log_end(), 5);
        log.truncate(2);
        assert_eq!((log.log_start(), log.log_end(), log.size()), (0, 2, 20));
        assert_eq!(read(&log, 1, 100), [1; 10]);
        log.truncate(0);
        assert_eq!((log.log_end(), log.size()), (0, 0));
    }

    #[test]
    fn the_log_start_moves_within_a_segment_and_past_the_end() {
        let mut log = log(&[0, 1, 2, 3, 4]);
        log.set_log_start(1);
        assert_eq!(
            log.read(0, 1, None, Oversize::Cut).unwrap_err(),
            ReadError::OutOfRange
        );
        assert_eq!(read(&log, 1, 10), [1; 10]);
        log.set_log_start(4);
        assert_eq!(log.size(), 10);
        assert_eq!(log.offsets_before(OffsetTime::Earliest, 1), [4]);
        log.set_log_start(9);
        assert_eq!((log.log_start(), log.log_end(), log.size()), (9, 9, 0));
    }

    #[test]
    fn retention_deletes_the_active_segment_only_by_age() {
        let mut log = log(&[0, 1, 2, 3, 4, 5, 6]);
        log.retain(Some(40), None);
        assert_eq!((log.log_start(), log.size()), (3, 40));
        let after = SystemTime::now() + Duration::from_secs(1);
        log.retain(Some(0), None);
        assert_eq!((log.log_start(), log.size()), (6, 10));
        log.retain(None, Some(after));
        assert_eq!((log.log_start(), log.log_end(), log.size()), (7, 7, 0));
        log.retain(None, Some(after));
        assert_eq!((log.log_start(), log.log_end(), log.size()), (7, 7, 0));
    }

    #[test]
    fn corrupts_one_byte_in_one_copy_of_the_log() {
        let mut damaged = log(&[0, 2]);
        let sound = damaged.clone();
        assert!(damaged.corrupt(1));
        assert!(!damaged.corrupt(3));
        let mut expected = [2; 10];
        expected[9] ^= 0xff;
        assert_eq!(read(&damaged, 1, 100), expected);
        assert_eq!(read(&sound, 1, 100), [2; 10]);
    }
}
