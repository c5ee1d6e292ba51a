//! Takes a partition from damage in its log to the report of a bad message.
//!
//! These rules move the position only through [`PartitionState::rewind`] and [`PartitionState::skip`].

use std::time::Instant;

use crate::config::OnBadMessage;
use crate::error::MAY_BE_RECREATED;
use crate::events::Event;
use crate::partition::state::PartitionState;
use crate::partition::stop::StoppedAt;
use crate::partition::ticket::Ticket;
use crate::protocol::CorruptReason;

/// Returns the text of a `reason` for the error of the partition.
///
/// The batches of a new topic end at other offsets than those of the deleted one, and so look misplaced. Without a
/// stamp we cannot notice the new topic, and a skip would leave its first messages unread.
pub(crate) fn describe(state: &PartitionState, reason: &CorruptReason) -> String {
    if matches!(reason, CorruptReason::Offset { .. }) && !state.identity.stamp().is_known() {
        return format!("{reason} ({MAY_BE_RECREATED})");
    }
    reason.to_string()
}

/// Records that a response ends at offset `next`, before an entry whose offset is too small.
pub(crate) fn on_misplaced(state: &mut PartitionState, ticket: Ticket, next: i64, reason: String) {
    if state.awaits(ticket) {
        state.damage.set_misplaced(next, reason);
    }
}

/// Records that a response begins with damage. Returns whether that is the second time, which confirms it.
pub(crate) fn on_corrupt_response(state: &mut PartitionState, ticket: Ticket) -> bool {
    if !state.awaits(ticket) {
        return false;
    }
    state.identity.doubt();
    state.damage.confirms(ticket.offset)
}

/// Handles corruption that the stream has found after `position`. Returns whether to report it.
///
/// Drops everything from `position` on. The first time, that is fetched again.
pub(crate) fn on_corrupt_entry(
    state: &mut PartitionState,
    at: StoppedAt,
    position: i64,
    version: u64,
) -> bool {
    if state.is_outdated(version) {
        return false;
    }
    if at.resume == position && at.damaged.is_none() {
        // Otherwise the next response could begin with this entry, and hide that it overlaps the one before.
        state.damage.set_entry_start(Some(position));
    }
    state.rewind(Some(position), version);
    state.identity.doubt();
    let is_reported = state.damage.confirms(at.offset);
    if is_reported {
        state.stop.set_bad_message(at, true);
    }
    is_reported
}

/// Records that the stream has reached the point where fetching stopped. Returns whether to report it.
///
/// Not during a pause: the partition is fetched again after the resume, and stops again.
pub(crate) fn on_halt(state: &mut PartitionState, version: u64) -> bool {
    if state.is_paused {
        state.rewind(state.ticket().offset, version);
    }
    let applies = !state.is_outdated(version);
    if applies {
        state.stop.reach();
    }
    applies
}

/// Records the `event` that reports the stop, to repeat it. Skips a bad message if `on_bad_message` allows that.
///
/// Must be in the same update as the stop. Otherwise a seek could come in between.
pub(crate) fn on_report(
    state: &mut PartitionState,
    event: &Event,
    on_bad_message: OnBadMessage,
    now: Instant,
) {
    state.stop.set_report(event, now);
    if on_bad_message == OnBadMessage::Skip {
        state.skip();
    }
}
