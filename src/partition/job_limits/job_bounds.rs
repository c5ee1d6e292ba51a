//! Decides where a batch job stops reading a partition.
//!
//! An ordinary consumer reads forever. A job reads only the messages that exist when it starts, so each of its
//! partitions has a *limit*: the first offset that it does not deliver. For example, if the log has the offsets 2..10
//! at that time, the limit is 10, and anything that producers append is left to the next job.
//!
//! The application can also choose *ranges*, such as 2..4 and 7..10. The job then skips from 4 to 7.
//!
//! Fetching usually ends because the fetch offset reaches the limit. There are two other ways:
//!
//! - The partition starts past the limit, say at a stored offset of 12. Either the log has grown, or that offset is
//!   invalid and needs a reset. So we fetch once, and stop if the broker accepts the offset.
//! - The log is truncated, say to 6 when we are at 8. New messages can take the offsets of the lost ones, so we stop,
//!   and the job fails.
//!
//! `PartitionState` owns the offsets, and reports their moves here. An offset is `None` until the start is known.

use std::ops::Range;

use crate::partition::job_limits::offset_ranges::OffsetRanges;
use crate::partition::job_limits::read_history::{OffsetsBeforeMove, ReadHistory};
use crate::partition::ticket::LookupTicket;

/// The offsets that a job reads in one partition, during one assignment. The default is for a consumer without a job.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobBounds {
    limit: Limit,
    /// The ranges that the application has chosen. If there are none, the job reads all offsets up to the limit.
    ranges: OffsetRanges,
    /// The offsets that the job has consumed. Stays empty without a job.
    history: ReadHistory,
    /// Whether a response has shown that a fetch offset at or past the limit is valid. See `resume_fetching`.
    is_stopped_past_limit: bool,
    /// Whether a truncation has removed messages of the job. Never cleared.
    is_truncated: bool,
    /// The fetch position at the last check that the topic was not recreated. `None` if the job does not check that.
    pub(super) topic_checked_at: Option<LookupTicket>,
}

/// The limit of a partition. In a job it begins as `Pending`, and changes once, to `Fixed` or `Excluded`.
///
/// A job can raise its own record of a limit later (`JobState::on_ends`). The higher limit applies only from the next
/// assignment on, which creates new bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Limit {
    #[default]
    NoJob,
    /// The job has not found the end of the log yet, so the fetcher waits.
    Pending,
    /// The log had the offsets `log_start..limit` when the job started.
    Fixed { log_start: i64, limit: i64 },
    /// The log is newer than the job, and must deliver nothing. So its limit is its position, and follows a seek back.
    Excluded { limit: i64 },
}

impl JobBounds {
    /// Begins a job in a partition that is at `position`. Its limit is not known yet.
    pub(in crate::partition) fn new(ranges: OffsetRanges, position: Option<i64>) -> Self {
        Self {
            limit: Limit::Pending,
            ranges,
            history: ReadHistory::starting_at(position),
            ..Self::default()
        }
    }

    /// Whether the job has nothing more to fetch from `fetch_offset` on.
    pub(in crate::partition) fn is_fetching_done(&self, fetch_offset: Option<i64>) -> bool {
        self.is_limit_reached(fetch_offset) || self.is_stopped_past_limit || self.is_truncated
    }

    /// Whether `position` is at the limit, or is past the limit and known to be valid.
    pub(super) fn is_limit_reached(&self, position: Option<i64>) -> bool {
        let (Some(position), Some(limit)) = (position, self.known_limit()) else {
            return false;
        };
        position == limit || (position > limit && self.is_stopped_past_limit)
    }

    /// Ends fetching if `fetch_offset` is at or past the limit. Returns whether it is.
    ///
    /// Call this once a response has shown that the log extends to `fetch_offset`, and drop the response on `true`.
    pub(in crate::partition) fn stop_if_past_limit(&mut self, fetch_offset: i64) -> bool {
        if fetch_offset < self.limit() {
            return false;
        }
        if self.is_in_job() {
            self.is_stopped_past_limit = true;
        }
        true
    }

    /// Undoes [`stop_if_past_limit`](Self::stop_if_past_limit), after a move of the position or a dropped queue.
    pub(in crate::partition) fn resume_fetching(&mut self) {
        self.is_stopped_past_limit = false;
    }

    pub(super) fn is_stopped_past_limit(&self) -> bool {
        self.is_stopped_past_limit
    }

    // The limit.

    /// Sets the limit to the end of `span`, the offsets that the log had when the job started.
    pub(in crate::partition) fn set_span(&mut self, span: Range<i64>) {
        debug_assert!(self.is_limit_pending(), "the end of a job moves");
        self.limit = Limit::Fixed {
            log_start: span.start,
            limit: span.end,
        };
    }

    /// Sets the limit of a log that is newer than the job to its `position`.
    pub(super) fn exclude_from(&mut self, position: i64) {
        debug_assert!(self.is_limit_pending(), "the end of a job moves");
        self.limit = Limit::Excluded { limit: position };
    }

    pub(in crate::partition) fn is_in_job(&self) -> bool {
        self.limit != Limit::NoJob
    }

    pub(in crate::partition) fn is_limit_pending(&self) -> bool {
        self.limit == Limit::Pending
    }

    pub(crate) fn known_limit(&self) -> Option<i64> {
        match self.limit {
            Limit::Fixed { limit, .. } | Limit::Excluded { limit } => Some(limit),
            Limit::NoJob | Limit::Pending => None,
        }
    }

    /// Returns the limit, or `i64::MAX` if none is known.
    pub(crate) fn limit(&self) -> i64 {
        self.known_limit().unwrap_or(i64::MAX)
    }

    /// Returns the offsets that the log had when the job started, up to the limit.
    pub(crate) fn span(&self) -> Option<Range<i64>> {
        match self.limit {
            Limit::Fixed { log_start, limit } => Some(log_start..limit),
            Limit::NoJob | Limit::Pending | Limit::Excluded { .. } => None,
        }
    }

    // The ranges. The examples use 2..4 and 7..10.

    pub(in crate::partition) fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Returns the first offset to read from `offset` on: 3 for 3, but 7 for 5.
    pub(in crate::partition) fn next_wanted(&self, offset: i64) -> i64 {
        self.next_range(offset).map_or(offset, |range| range.start)
    }

    /// Returns how far the job can read from `offset` without a skip: 4 for 3, and 5 for 5, which is in no range.
    pub(crate) fn limit_at(&self, offset: i64) -> i64 {
        match self.next_range(offset) {
            Some(range) if range.start == offset => range.end,
            Some(_) => offset,
            None => self.limit(),
        }
    }

    /// Returns the rest of the range that contains `offset`, or else the next range.
    fn next_range(&self, offset: i64) -> Option<Range<i64>> {
        self.ranges.within(offset..i64::MAX).next()
    }

    /// Returns the ranges that overlap `offsets`, without any part before `offsets`: 3..4 and 7..10 for 3..8.
    pub(crate) fn ranges_from(&self, offsets: Range<i64>) -> Vec<Range<i64>> {
        self.ranges
            .within(offsets.start..self.limit())
            .take_while(|range| range.start < offsets.end)
            .collect()
    }

    // Moves of the position.

    /// Records a move to `target` that drops the queued messages, such as a seek. Returns where reading continues.
    pub(in crate::partition) fn on_move(&mut self, from: OffsetsBeforeMove, target: i64) -> i64 {
        let next = self.next_wanted(target);
        if self.is_in_job() {
            let read_until = self.history.stretch_end_at_seek(from, target);
            self.history
                .start_new_stretch(read_until, next, &self.ranges);
        }
        if let Limit::Excluded { limit } = &mut self.limit {
            *limit = next.min(*limit);
        }
        next
    }

    /// Records that a reset moves the fetch offset forward to `target`. Queued messages stay valid.
    pub(in crate::partition) fn on_reset_forward(&mut self, from: OffsetsBeforeMove, target: i64) {
        if !self.is_in_job() {
            return;
        }
        let has_unconsumed_messages = from.consumed != from.fetched;
        if has_unconsumed_messages && let Some(fetched) = from.fetched {
            self.history.skip(fetched..target);
        } else {
            self.history
                .start_new_stretch(from.consumed, target, &self.ranges);
        }
    }

    /// Records that the log ends before `fetch_offset`. That is a truncation if it was long enough at the job's start.
    pub(in crate::partition) fn on_log_too_short(&mut self, fetch_offset: i64) {
        if let Limit::Fixed { limit, .. } = self.limit
            && fetch_offset <= limit
        {
            self.is_truncated = true;
        }
    }

    /// Records that the leader epochs show a truncation before `fetch_offset` (KIP-320).
    pub(in crate::partition) fn on_divergence(&mut self, fetch_offset: i64) {
        // If we are still at the stored offset where we began, the truncation may have happened before the job.
        let has_advanced = self
            .first_offset()
            .is_some_and(|first| first < fetch_offset);
        if has_advanced {
            self.on_log_too_short(fetch_offset);
        }
    }

    pub(in crate::partition) fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    // Progress.

    /// Returns the lowest offset that the job has consumed, or will consume next.
    pub(in crate::partition) fn first_offset(&self) -> Option<i64> {
        self.history.first_offset()
    }

    /// Returns the offsets that the job has consumed, if it is at `position`.
    pub(super) fn read_until(&self, position: Option<i64>) -> OffsetRanges {
        self.history.read_until(position, &self.ranges)
    }

    /// Returns the number of offsets left to read from `position` on. `None` if the position or the limit is unknown.
    pub(in crate::partition) fn remaining(&self, position: Option<i64>) -> Option<u64> {
        let rest = position?..self.known_limit()?;
        let parts = self.history.without_skipped(rest, &self.ranges);
        Some(parts.iter().map(|part| part.end.abs_diff(part.start)).sum())
    }
}
