//! Makes a partition part of a job.
//!
//! These rules move the position only through [`PartitionState::seek`].

use crate::partition::end::ReadingEnd;
use crate::partition::offset_ranges::OffsetRanges;
use crate::partition::state::PartitionState;

/// Begins a job, which reads only `ranges` if there are any. `resume` replaces the stored offset.
pub(crate) fn begin(state: &mut PartitionState, ranges: OffsetRanges, resume: Option<i64>) {
    if let Some(start) = resume.or(ranges.span().map(|it| it.start)) {
        state.seek(start);
    }
    state.end = ReadingEnd::new(ranges, state.stream_view().consumed);
}

/// Sets where reading ends, once. `None` leaves all messages to the next job.
pub(crate) fn set_limit(state: &mut PartitionState, limit: Option<i64>) {
    if !state.end.is_unknown() {
        return;
    }
    if limit.is_none() && state.ticket().offset.is_none() {
        // The partition is newer than the job. Without a stored offset, the next job could skip its messages.
        state.seek(0);
    }
    let offset = limit.or(state.ticket().offset).unwrap_or(0);
    state.end.set_offset(offset, limit.is_none());
}

/// Whether the job has nothing more to fetch, unless the application acts.
pub(crate) fn is_fetched(state: &PartitionState) -> bool {
    state.end.is_wanted() && (state.stop.is_set() || state.end.is_fetched(state.ticket().offset))
}

/// Returns the offsets that the job has consumed.
pub(crate) fn ranges_read(state: &PartitionState) -> OffsetRanges {
    state.end.read_until(state.committable())
}
