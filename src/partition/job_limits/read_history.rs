//! Records which offsets of a partition a batch job has consumed.
//!
//! The job reads in *runs*: stretches in which its position only advances by reading. A seek or a reset ends a run, and
//! starts the next. For example, a job starts at 0, consumes up to 4, seeks to 7, and is now at 9. It has the finished
//! run 0..4 and a current run from 7, so it has read 0..4 and 7..9.
//!
//! We store only the start of the current run, and the caller passes its position. Each `ranges` argument has the only
//! offsets that the job reads, or is empty if the job reads everything.

use std::ops::Range;

use crate::partition::job_limits::offset_ranges::OffsetRanges;

/// The runs of one partition during one assignment.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadHistory {
    finished_runs: OffsetRanges,
    /// The start of the current run. `None` until the partition has a position.
    run_start: Option<i64>,
    /// The holes in the current run; see [`skip`](Self::skip). Each run begins without any.
    skipped: OffsetRanges,
}

/// The offsets of a partition just before a seek or a reset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OffsetsBeforeMove {
    /// The application has finished all messages before this offset.
    pub(crate) consumed: Option<i64>,
    /// The application has received the messages before this offset.
    pub(crate) returned: Option<i64>,
    pub(crate) fetched: Option<i64>,
}

impl ReadHistory {
    pub(super) fn starting_at(position: Option<i64>) -> Self {
        Self {
            run_start: position,
            ..Self::default()
        }
    }

    /// Returns the offsets of all runs, if the current one has reached `position`.
    pub(super) fn read_until(&self, position: Option<i64>, ranges: &OffsetRanges) -> OffsetRanges {
        let mut read = self.finished_runs.clone();
        read.extend(self.current_run(position, ranges));
        read
    }

    fn current_run(&self, end: Option<i64>, ranges: &OffsetRanges) -> Vec<Range<i64>> {
        match (self.run_start, end) {
            (Some(start), Some(end)) => self.without_skipped(start..end, ranges),
            _ => Vec::new(),
        }
    }

    /// Returns the parts of `offsets` that the current run delivers.
    pub(super) fn without_skipped(
        &self,
        offsets: Range<i64>,
        ranges: &OffsetRanges,
    ) -> Vec<Range<i64>> {
        if ranges.is_empty() {
            self.skipped.missing_from(offsets)
        } else {
            // `auto.offset.reset` does not apply to ranges, so they have no holes.
            ranges.within(offsets).collect()
        }
    }

    /// Finishes the current run at `end`, and starts the next one at `next_start`.
    pub(super) fn start_new_run(
        &mut self,
        end: Option<i64>,
        next_start: i64,
        ranges: &OffsetRanges,
    ) {
        self.finished_runs.extend(self.current_run(end, ranges));
        self.run_start = Some(next_start);
        self.skipped = OffsetRanges::default();
    }

    /// Returns where the current run ends if the application seeks to `target`.
    ///
    /// A seek confirms the returned messages before its target. Suppose the run began at 10, and the stream has
    /// `returned` messages up to 20, which are `consumed` up to 12. A seek to 15 ends the run at 15, and a seek to 30
    /// ends it at 20. A seek to 5 confirms nothing, so the run ends at 12.
    pub(super) fn run_end_at_seek(&self, from: OffsetsBeforeMove, target: i64) -> Option<i64> {
        if self.run_start.is_some_and(|start| target < start) {
            return from.consumed;
        }
        from.returned.map(|returned| returned.min(target))
    }

    /// Leaves a hole in the current run, for `offsets` that a reset has skipped.
    ///
    /// The run cannot end at such a reset while the messages before it are still queued or unacknowledged.
    pub(super) fn skip(&mut self, offsets: Range<i64>) {
        self.skipped.add(offsets);
    }

    /// Returns the lowest start of any run.
    pub(super) fn first_offset(&self) -> Option<i64> {
        let first_finished = self.finished_runs.span().map(|span| span.start);
        [first_finished, self.run_start].into_iter().flatten().min()
    }
}
