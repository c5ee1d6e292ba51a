//! Remembers the messages that a batch job had delivered, but not committed, when it released a partition.
//!
//! For example, offset 5 is stored, the application has consumed up to 8, and it is still processing the messages 8
//! and 9 when a rebalance or a shutdown takes the partition away.
//!
//! - With automatic commits, the last commit should have stored 8. We remember 8, so that a shutdown can report that
//!   this commit is missing.
//! - With manual commits, the stream *holds* the messages up to 10, and the application expects its next commit to
//!   cover them. We remember the stream and 10, so that this commit fails unless we get the partition back.

use crate::partition::{OffsetRanges, Progress};

/// The uncommitted messages of one partition. Only a release adds any, and a later release without any keeps them.
#[derive(Debug, Default)]
pub(crate) struct UncommittedMessages {
    /// The highest consumed offset that was not stored at a release: 8 in the example.
    ///
    /// The current position cannot replace it, because a slow handler can finish a message after the last commit.
    consumed_end: Option<i64>,
    /// Always `None` with automatic commits.
    held: Option<HeldByStream>,
}

#[derive(Clone, Copy, Debug)]
struct HeldByStream {
    stream: usize,
    /// The offset after the messages: 10 in the example.
    end: i64,
}

impl UncommittedMessages {
    /// Records the release of the partition at `progress`.
    ///
    /// - `consumed` has the offsets that the worker has consumed in all its assignments.
    /// - `in_flight_end` is the offset after the messages that the application is still processing.
    /// - `committing_stream` is the stream of the partition if the application commits manually.
    pub(crate) fn on_release(
        &mut self,
        progress: &Progress,
        consumed: &OffsetRanges,
        in_flight_end: Option<i64>,
        committing_stream: Option<usize>,
    ) {
        let mut delivered_end = None;
        if !consumed.is_empty()
            && !progress.is_committed
            && let Some(position) = progress.position
            && is_past(position, progress.stored)
        {
            delivered_end = Some(position);
            if is_past(position, self.consumed_end) {
                self.consumed_end = Some(position);
            }
        }
        if let Some(end) = in_flight_end
            && is_past(end, progress.position)
            && is_past(end, progress.stored)
        {
            delivered_end = Some(end);
        }
        if let (Some(stream), Some(end)) = (committing_stream, delivered_end) {
            self.held = Some(HeldByStream { stream, end });
        }
    }

    /// Forgets the consumed offset of earlier releases, because a later assignment has consumed messages.
    ///
    /// That assignment may have sought back and committed a lower offset. The old one would then look uncommitted.
    pub(crate) fn on_consumed_again(&mut self) {
        self.consumed_end = None;
    }

    /// Records that we own the partition again, so the application's next commit covers it.
    pub(crate) fn on_reassigned(&mut self) {
        self.held = None;
    }

    /// Whether the application had consumed messages at a release that the `stored` offset does not cover.
    pub(crate) fn has_consumed_past(&self, stored: Option<i64>) -> bool {
        self.consumed_end.is_some_and(|end| is_past(end, stored))
    }

    /// Whether a stream holds messages that a commit of `offset` does not cover.
    pub(super) fn is_held_past(&self, offset: i64) -> bool {
        self.held.is_some_and(|held| held.end > offset)
    }

    /// Returns the stream that holds uncommitted messages.
    pub(crate) fn holder(&self) -> Option<usize> {
        self.held.map(|held| held.stream)
    }

    /// As [`holder`](Self::holder), but forgets the messages, so that only one commit fails for them.
    pub(super) fn take_holder(&mut self) -> Option<usize> {
        self.held.take().map(|held| held.stream)
    }
}

/// Whether `offset` is after `other`, or there is no `other`.
fn is_past(offset: i64, other: Option<i64>) -> bool {
    other.is_none_or(|other| offset > other)
}
