//! The numbers of a partition, for the application.

use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::error::{Shortfall, StreamError};
use crate::partition::state::PartitionState;
use crate::partition::stop::StopReason;
use crate::stats::PartitionStats;

/// Returns the statistics of a partition at `now`, without those of its queue.
pub(crate) fn statistics(
    state: &PartitionState,
    topic_partition: TopicPartition,
    now: Instant,
) -> PartitionStats {
    // The last drops of a pool count only when more messages come. An idle topic must not show them as a lag.
    let held = state.kept.first_held().unwrap_or(i64::MAX);
    let consumed = state.read_position().map(|it| it.min(held));
    let fetched = state.ticket().offset;
    PartitionStats {
        topic_partition,
        fetched,
        position: state.stream_view().returned,
        consumed,
        committed: state.commits.stored(),
        high_watermark: state.gap.high_watermark(),
        listed_end: state.listed_end.offset(),
        queued_chunks: 0,
        unacknowledged: state.acks.len(),
        abandoned: state.acks.counts().abandoned,
        oldest_unacknowledged: state.acks.oldest_age(now),
        stopped_at: match state.stop.reason() {
            Some(StopReason::NoOffset) => fetched,
            _ => state.stop.reported_bad_message().map(|at| at.offset),
        },
        paused: state.is_paused,
        start: state.bounds.first_offset(),
        end: state.bounds.known_limit(),
        remaining: state.bounds.remaining(consumed),
        is_denied: matches!(state.failure.as_deref(), Some(Shortfall::Denied(_))),
    }
}

/// Returns an error unless the leader is reachable, and a service has consumed what the log offered at the first fetch.
///
/// Messages that an open transaction hides do not count.
pub(crate) fn unread_part(
    state: &PartitionState,
    topic_partition: &TopicPartition,
) -> Option<StreamError> {
    let (position, end) = (state.committable(), state.gap.readable_end());
    let is_at_end = position
        .zip(end)
        .is_some_and(|(position, end)| position >= end);
    let reason = match state.failure.as_deref() {
        _ if state.commits.is_deleted() => Shortfall::Deleted,
        // The text of this variant is about a job.
        Some(Shortfall::Unfetched(cause)) => Shortfall::Unread(cause.clone()),
        Some(failure) => failure.clone(),
        None if is_at_end || state.has_reached_first_end() => return None,
        None if end.is_none() => Shortfall::Unread(String::from("no leader has responded")),
        None => Shortfall::Unread(String::from("the leader has not sent the rest")),
    };
    Some(StreamError::incomplete(
        topic_partition.clone(),
        position,
        end,
        &reason,
    ))
}

/// Whether the partition has a lag that must follow its log. A job counts only up to its own end.
pub(crate) fn has_live_lag(state: &PartitionState) -> bool {
    !state.bounds.is_in_job() && !state.commits.is_deleted() && state.committable().is_some()
}

/// Whether the fetcher has found the end of the log, and may fetch the next message.
pub(crate) fn is_awaiting_messages(state: &PartitionState) -> bool {
    !state.is_paused && !state.stop.is_set() && state.gap.is_at_end(state.ticket())
}
