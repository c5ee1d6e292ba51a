//! Records which offsets of a partition a batch job has consumed.
//!
//! The job reads in stretches, in which its position only advances by reading. A seek or a reset ends a stretch, and
//! starts the next. For example, a job starts at 0, consumes up to 4, seeks to 7, and is now at 9. It has the finished
//! stretch 0..4 and a current stretch from 7, so it has read 0..4 and 7..9.
//!
//! We store only the start of the current stretch, and the caller passes its position. Each `ranges` argument has the
//! only offsets that the job reads, or is empty if the job reads everything.

use std::ops::Range;

use crate::partition::job_limits::offset_ranges::OffsetRanges;

/// The stretches of one partition during one assignment.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadHistory {
    finished_stretches: OffsetRanges,
    /// The start of the current stretch. `None` until the partition has a position.
    stretch_start: Option<i64>,
    /// The holes in the current stretch; see [`skip`](Self::skip). Each stretch begins without any.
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
            stretch_start: position,
            ..Self::default()
        }
    }

    /// Returns the offsets of all stretches, if the current one has reached `position`.
    pub(super) fn read_until(&self, position: Option<i64>, ranges: &OffsetRanges) -> OffsetRanges {
        let mut read = self.finished_stretches.clone();
        read.extend(self.current_stretch(position, ranges));
        read
    }

    fn current_stretch(&self, end: Option<i64>, ranges: &OffsetRanges) -> Vec<Range<i64>> {
        match (self.stretch_start, end) {
            (Some(start), Some(end)) => self.without_skipped(start..end, ranges),
            _ => Vec::new(),
        }
    }

    /// Returns the parts of `offsets` that the current stretch delivers.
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

    /// Finishes the current stretch at `end`, and starts the next one at `next_start`.
    pub(super) fn start_new_stretch(
        &mut self,
        end: Option<i64>,
        next_start: i64,
        ranges: &OffsetRanges,
    ) {
        self.finished_stretches
            .extend(self.current_stretch(end, ranges));
        self.stretch_start = Some(next_start);
        self.skipped = OffsetRanges::default();
    }

    /// Returns where the current stretch ends if the application seeks to `target`.
    ///
    /// A seek confirms the returned messages before its target. Suppose the stretch began at 10, and the stream has
    /// `returned` messages up to 20, which are `consumed` up to 12. A seek to 15 ends the stretch at 15, and a seek to
    /// 30 ends it at 20. A seek to 5 confirms nothing, so the stretch ends at 12.
    pub(super) fn stretch_end_at_seek(&self, from: OffsetsBeforeMove, target: i64) -> Option<i64> {
        if self.stretch_start.is_some_and(|start| target < start) {
            return from.consumed;
        }
        from.returned.map(|returned| returned.min(target))
    }

    /// Leaves a hole in the current stretch, for `offsets` that a reset has skipped.
    ///
    /// The stretch cannot end at such a reset while the messages before it are still queued or unacknowledged.
    pub(super) fn skip(&mut self, offsets: Range<i64>) {
        self.skipped.add(offsets);
    }

    /// Returns the lowest start of any stretch.
    pub(super) fn first_offset(&self) -> Option<i64> {
        let first_finished = self.finished_stretches.span().map(|span| span.start);
        [first_finished, self.stretch_start]
            .into_iter()
            .flatten()
            .min()
    }
}
