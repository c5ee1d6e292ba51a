//! Applies the steps of a job to one partition. `JobBounds` keeps the state, and defines *limit* and *ranges*.
//!
//! Suppose the log has the offsets 4..10 when the job starts. We call these its *span*. In each assignment:
//!
//! 1. [`begin`] makes the fetcher wait for the limit.
//! 2. [`set_span`] sets the limit to 10, and the fetcher reads until [`is_fetched`].
//! 3. The job checks that the topic was not deleted and created again, and calls [`confirm`]. A fetch names its topic
//!    without an id, so it could have reached offset 10 in the new topic.
//!
//! A *ticket* is a copy of the fetch position, which shows whether the partition has moved during a request.
//! These functions move the position only through [`PartitionState::seek`].

use std::ops::Range;

use crate::error::Shortfall;
use crate::partition::job_limits::job_bounds::JobBounds;
use crate::partition::job_limits::offset_ranges::OffsetRanges;
use crate::partition::state::PartitionState;
use crate::partition::stop::StopReason;
use crate::partition::ticket::LookupTicket;

/// Begins a job, which reads only `ranges` if there are any.
pub(crate) fn begin(state: &mut PartitionState, ranges: OffsetRanges) {
    if state.committable().is_none()
        && let Some(wanted) = ranges.span()
    {
        seek_without_first_start(state, wanted.start);
    }
    state.bounds = JobBounds::new(ranges, state.stream_view().consumed);
}

/// Seeks to `offset`, but leaves `first_start` as it is.
///
/// An ordinary seek would count as a start that the application has set, and the member warns if it releases such a
/// start without a commit. The start of a range needs no commit, because each assignment finds it again.
fn seek_without_first_start(state: &mut PartitionState, offset: i64) {
    let first_start = state.first_start.take();
    state.seek(offset);
    state.first_start = first_start;
}

/// Sets the span, unless the partition has its limit already.
///
/// `None` is for a log that is newer than the job, and leaves all its messages to the next job.
pub(crate) fn set_span(state: &mut PartitionState, span: Option<Range<i64>>) {
    if !state.bounds.is_limit_pending() {
        return;
    }
    if let Some(span) = span {
        state.bounds.set_span(span);
        return;
    }
    if state.ticket().offset.is_none() {
        // Give the job an offset to commit. Without one, the next job could start at the end, and skip the messages.
        state.seek(0);
    }
    let position = state.ticket().offset.unwrap_or(0);
    state.bounds.exclude_from(position);
}

/// Returns where a reset to `log_start` may continue, or else stops the partition and returns `None`.
///
/// In a job, a reset may pass only offsets that had expired before the job began. The examples have the span 4..10.
pub(crate) fn choose_reset_or_stop(
    state: &mut PartitionState,
    ticket: LookupTicket,
    log_start: i64,
) -> Option<i64> {
    let Some(span) = state.bounds.span() else {
        return Some(log_start);
    };
    let first_needed = span.start.max(ticket.offset.unwrap_or(0));
    // A reset from 2 to 4 skips nothing of the span. With a stale ticket, the reset will have no effect.
    if log_start <= first_needed || !state.awaits(ticket) {
        return Some(log_start);
    }
    // From 5 to 7: retention has deleted messages of this job. A commit after them would hide the loss from other
    // workers, so the partition stops, and the job decides.
    if first_needed < span.end {
        state.stop.set(StopReason::RetentionGap {
            start: first_needed,
            end: log_start.min(span.end),
        });
        return None;
    }
    // From 11 to 15: the deleted messages belong to the next job, which finds the loss only if we stay before them.
    if let Some(offset) = ticket.offset
        && state.bounds.stop_if_past_limit(offset)
    {
        return None;
    }
    // Only an empty span remains, such as 10..10. For the same reason, a reset from 2 to 15 goes only to 10.
    Some(first_needed)
}

// The check of the topic.

/// Makes the partition count as read only after [`confirm`], unless it stays at its present position.
pub(crate) fn require_confirmation(state: &mut PartitionState) {
    // The first call notes the position from which fetches need a check. A later call must not confirm those fetches.
    if state.bounds.topic_checked_at.is_none() {
        state.bounds.topic_checked_at = Some(state.ticket());
    }
}

/// Records that the topic was still that of the job after the fetches up to `ticket`.
pub(crate) fn confirm(state: &mut PartitionState, ticket: LookupTicket) {
    state.bounds.topic_checked_at = Some(ticket);
}

/// Returns the position if it has moved since the last check of the topic.
pub(crate) fn unconfirmed(state: &PartitionState) -> Option<LookupTicket> {
    let ticket = state.ticket();
    let checked = state.bounds.topic_checked_at?;
    // A new leader alone does not move the position.
    let has_moved =
        checked.offset != ticket.offset || checked.position_version != ticket.position_version;
    has_moved.then_some(ticket)
}

// Progress.

/// Records that no broker has responded to the search for the leader, unless a more exact failure is known.
///
/// A partition without a leader sends no fetch that could fail, so `stop_after` would otherwise miss the outage.
pub(crate) fn on_failed_lookup(state: &mut PartitionState) {
    if state.bounds.is_in_job() && state.failure.is_none() {
        state.failure = Some(Box::new(Shortfall::Silent));
    }
}

/// Whether the job has nothing more to fetch, unless the application acts.
pub(crate) fn is_fetched(state: &PartitionState) -> bool {
    state.bounds.is_in_job()
        && (state.stop.is_set() || state.bounds.is_fetching_done(state.ticket().offset))
}

/// Whether the job has no message from `position` on, even if the check of the topic is still missing.
pub(crate) fn is_end(state: &PartitionState, position: i64) -> bool {
    state.bounds.is_limit_reached(Some(position))
}

/// Returns the offsets that the job has consumed.
pub(crate) fn ranges_read(state: &PartitionState) -> OffsetRanges {
    state.bounds.read_until(state.committable())
}

/// Whether the stream has returned a message in this assignment, even one that is not acknowledged yet.
pub(crate) fn has_returned(state: &PartitionState) -> bool {
    let returned = state.stream_view().returned;
    !state.bounds.read_until(returned).is_empty()
}
