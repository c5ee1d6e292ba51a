//! Stops a partition at an entry (a message or batch) that is corrupt or too large.
//!
//! The two can look alike. Suppose that the fetch size is 1 MiB, and the first entry of a message set is incomplete.
//! If the entry claims to have 2 MiB, it is too large. If it claims 4 KiB, the broker would have sent all of it, so
//! its size field is corrupt.

use std::sync::Arc;

use crate::error::StreamError;
use crate::fetch::request::RequestedPartition;
use crate::partition::{StoppedAt, Ticket, bad_messages};
use crate::protocol::{CorruptReason, SetEnd};
use crate::queue::PartitionTopicInfo;

/// Returns the corruption if the incomplete first entry of `set` claims a size (`needed`) within the fetch size `max`.
///
/// A broker cuts a first entry only at the fetch size; at `fetch.max.bytes`, it sends an empty set.
pub(super) fn corrupt_size(set: &[u8], needed: Option<usize>, max: i32) -> Option<CorruptReason> {
    let length = i32::try_from(needed?).ok()?;
    (length <= max).then_some(CorruptReason::Length {
        field: "header",
        length,
        left: set.len(),
    })
}

/// Records if a set continues with an offset that is too small, after valid entries that end before `next`.
///
/// The partition must remember that damage, because a fetch from `next` may leave the entry out.
pub(super) fn record_if_misplaced(requested: &RequestedPartition, end: &SetEnd, next: i64) {
    if let SetEnd::Corrupt(reason @ CorruptReason::Offset { last, expected }) = end
        && last < expected
    {
        requested.info.with_state(|state| {
            let reason = bad_messages::describe(state, reason);
            bad_messages::on_misplaced(state, requested.ticket, next, reason)
        });
    }
}

pub(super) fn stop_as_too_large(
    requested: &RequestedPartition,
    set: &[u8],
    needed: Option<usize>,
    fetch_size: i32,
) {
    let error = StreamError::TooLarge {
        topic_partition: requested.info.topic_partition().clone(),
        offset: requested.ticket.offset,
        fetch_size,
        needed: needed.and_then(|bytes| u64::try_from(bytes).ok()),
        is_unpacked: false,
    };
    stop(&requested.info, requested.ticket, set, error);
}

pub(super) fn stop_as_corrupt(
    info: &Arc<PartitionTopicInfo>,
    ticket: Ticket,
    set: &[u8],
    reason: String,
) {
    let error = StreamError::Corrupt {
        topic_partition: info.topic_partition().clone(),
        offset: ticket.offset,
        reason,
    };
    stop(info, ticket, set, error);
}

/// Stops fetching before the first entry of `set`, and queues `error` for the stream.
fn stop(info: &Arc<PartitionTopicInfo>, ticket: Ticket, set: &[u8], error: StreamError) {
    let at = StoppedAt::before_damaged(ticket.offset, set);
    info.with_state(|state| state.on_bad_message(ticket, at, error));
}
