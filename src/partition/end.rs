//! Where a job reads in a partition, and where it has read.

use std::ops::Range;

use crate::error::Shortfall;
use crate::partition::offset_ranges::OffsetRanges;

/// The end of a partition, and what its leader has reported. The default is a partition without an end.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadingEnd {
    is_in_job: bool,
    /// The offset where reading ends. `None` until the job has found it.
    offset: Option<i64>,
    /// The first offset of the log when the job started. `None` for a newer log, where even a seek delivers nothing.
    log_start: Option<i64>,
    /// The only offsets to read. Empty unless the application has chosen them.
    ranges: OffsetRanges,
    /// What was consumed before `since`.
    read: OffsetRanges,
    /// The offset from which the consumed offset has moved without a seek or a reset.
    since: Option<i64>,
    /// The offsets that resets have skipped while earlier messages were queued or unacknowledged.
    passed: OffsetRanges,
    /// Why fetching has ended although the fetch offset is not the end.
    cut_short: Option<Shortfall>,
    /// Whether the log has lost offsets of the job at its end. Newer messages can have their offsets.
    pub(super) is_cut_back: bool,
    /// The fetch offset and position version at the last check that the topic is still that of the job. `None` if
    /// topics are not checked.
    pub(super) confirmed: Option<(Option<i64>, u64)>,
}

impl ReadingEnd {
    /// Creates an end whose offset is unknown, for a partition at `position`.
    pub(super) fn new(ranges: OffsetRanges, position: Option<i64>) -> Self {
        Self {
            is_in_job: true,
            ranges,
            since: position,
            ..Self::default()
        }
    }

    /// Returns the offset where reading ends.
    pub(crate) fn offset(&self) -> Option<i64> {
        self.offset
    }

    /// Returns the offsets that the log had when the job started, up to the end.
    pub(crate) fn span(&self) -> Option<Range<i64>> {
        Some(self.log_start?..self.offset?)
    }

    /// Returns the offset before which messages are delivered. `i64::MAX` without an end.
    pub(crate) fn limit(&self) -> i64 {
        self.offset.unwrap_or(i64::MAX)
    }

    /// As [`limit`](Self::limit), but the end of the range of `offset`, or `offset` itself between two ranges.
    pub(crate) fn limit_at(&self, offset: i64) -> i64 {
        match self.ranges.within(offset..i64::MAX).next() {
            Some(range) if range.start == offset => range.end,
            Some(_) => offset,
            None => self.limit(),
        }
    }

    /// Returns the chosen ranges that begin within `offsets`.
    pub(crate) fn ranges_from(&self, offsets: Range<i64>) -> Vec<Range<i64>> {
        let ranges = self.ranges.within(offsets.start..self.limit());
        ranges.take_while(|it| it.start < offsets.end).collect()
    }

    /// Returns `offset`, or the start of the next range if it is before one.
    pub(super) fn next_wanted(&self, offset: i64) -> i64 {
        let next = self.ranges.within(offset..i64::MAX).next();
        next.map_or(offset, |range| range.start)
    }

    pub(super) fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Records a move to `offset` from the position of the application. Returns the first offset to read from there on.
    pub(super) fn on_move(
        &mut self,
        offset: i64,
        returned: Option<i64>,
        consumed: Option<i64>,
    ) -> i64 {
        // A seek within the messages that were returned confirms those before it.
        let until = if self.since <= Some(offset) {
            returned.min(Some(offset))
        } else {
            consumed
        };
        let offset = self.next_wanted(offset);
        self.restart(until, offset);
        if self.log_start.is_none() {
            self.offset = self.offset.min(Some(offset));
        }
        offset
    }

    /// Records that reading has ended at `until`, and continues at `offset`.
    fn restart(&mut self, until: Option<i64>, offset: i64) {
        if self.is_in_job {
            self.add_since(until);
            (self.since, self.passed) = (Some(offset), OffsetRanges::default());
        }
    }

    /// Records a reset from `fetched` forward to `offset`. The messages from `position` on are still in the queue.
    pub(super) fn pass(&mut self, position: Option<i64>, fetched: Option<i64>, offset: i64) {
        match fetched {
            Some(from) if position != fetched && self.is_in_job => self.passed.add(from..offset),
            _ => self.restart(position, offset),
        }
    }

    /// Returns the offsets that were consumed up to `position`.
    pub(super) fn read_until(&self, position: Option<i64>) -> OffsetRanges {
        let mut read = self.read.clone();
        read.extend(self.wanted_between(self.since, position));
        read
    }

    /// Returns the first offset that was consumed, or that will be.
    pub(super) fn start(&self) -> Option<i64> {
        let earlier = self.read.span().map(|it| it.start);
        earlier.into_iter().chain(self.since).min()
    }

    /// Returns the number of offsets to read from `position` on.
    pub(super) fn remaining(&self, position: Option<i64>) -> Option<u64> {
        let ranges = self.wanted_between(Some(position?), Some(self.offset?));
        Some(ranges.iter().map(|it| it.end.abs_diff(it.start)).sum())
    }

    fn add_since(&mut self, until: Option<i64>) {
        self.read.extend(self.wanted_between(self.since, until));
    }

    fn wanted_between(&self, start: Option<i64>, end: Option<i64>) -> Vec<Range<i64>> {
        match start.zip(end) {
            Some((start, end)) if self.has_ranges() => self.ranges.within(start..end).collect(),
            Some((start, end)) => self.passed.missing_from(start..end),
            None => Vec::new(),
        }
    }

    pub(super) fn is_in_job(&self) -> bool {
        self.is_in_job
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.is_in_job && self.offset.is_none()
    }

    /// Whether there is nothing more to fetch.
    pub(super) fn is_fetched(&self, fetched: Option<i64>) -> bool {
        self.cut_short.is_some() || self.is_cut_back || self.is_reached(fetched)
    }

    pub(super) fn set_offset(&mut self, offset: i64, log_start: Option<i64>) {
        debug_assert!(self.is_unknown(), "the end of a job moves");
        (self.offset, self.log_start) = (Some(offset), log_start);
    }

    /// Records a response at `offset`. Returns whether that is at or after the end, where fetching ends.
    pub(super) fn ends_before(&mut self, offset: i64) -> bool {
        let is_after = offset >= self.limit();
        if is_after && self.is_in_job {
            self.cut_short = Some(Shortfall::Truncated);
        }
        is_after
    }

    /// Records a move back that the log has forced. Ends fetching if it had the offset `from` when the job started.
    pub(super) fn on_rewind(&mut self, from: i64) {
        self.is_cut_back |= self.span().is_some_and(|it| from <= it.end);
    }

    /// As [`on_rewind`](Self::on_rewind), for a divergence. That of a stored offset can be older than the job.
    pub(super) fn on_divergence(&mut self, from: i64) {
        if self.start().is_some_and(|it| it < from) {
            self.on_rewind(from);
        }
    }

    /// Allows fetching again after the position has moved.
    pub(super) fn reopen(&mut self) {
        self.cut_short = None;
    }

    pub(super) fn shortfall(&self) -> Option<Shortfall> {
        self.cut_short.clone()
    }

    /// A position after the end counts once a fetch has shown that it is within the log.
    pub(super) fn is_reached(&self, position: Option<i64>) -> bool {
        let is_within_log = self.cut_short.is_some();
        self.offset.is_some()
            && (position == self.offset || (position > self.offset && is_within_log))
    }
}
