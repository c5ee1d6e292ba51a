//! Decides whether a stream may return messages.

use std::sync::Arc;
use std::time::Instant;

use crate::error::StreamError;
use crate::queue::{ChunkQueue, PermitResult};
use crate::stream::ending::end_state::EndState;
use crate::stream::in_flight::ack_wait::{AckCheck, AckWait};
use crate::stream::in_flight::cheap_clock::CheapClock;
use crate::stream::stream_parts::StreamParts;
use crate::sync::{self, ThreadId};

/// The permit that a stream acquires before it returns messages.
///
/// A rebalance or a shutdown waits while the stream has it, except with `consumed.on=return`.
/// The stream cannot acquire it at `ack.max.pending`.
pub(super) struct ReadPermit {
    queue: Arc<ChunkQueue>,
    /// The thread that has acquired the permit last.
    thread: ThreadId,
    ack_wait: AckWait,
    /// Dates the unacknowledged messages.
    pub(super) clock: CheapClock,
}

/// The result of [`ReadPermit::acquire`].
pub(super) enum Admission {
    Granted,
    /// Wait for an acknowledgement, and try again at this time at the latest.
    Full(Instant),
    /// Report this mistake with acknowledgements first.
    Misuse(StreamError),
    /// The stream has ended at `ack.max.pending`.
    Ended,
}

/// Releases the permit when it is dropped, so that no error, panic or cancellation delays a rebalance.
#[must_use]
pub(crate) struct PermitGuard(Option<Arc<ChunkQueue>>);

impl PermitGuard {
    /// Keeps the permit, because the application has messages that it has not consumed.
    pub(super) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for PermitGuard {
    fn drop(&mut self) {
        if let Some(queue) = &self.0 {
            queue.in_flight().release_permit();
        }
    }
}

impl ReadPermit {
    pub(super) fn new(queue: &Arc<ChunkQueue>, parts: &StreamParts) -> Self {
        let reports = (parts.context.events.clone(), parts.shutdown_begun.clone());
        queue.in_flight().set_reports(Some(reports));
        Self {
            queue: Arc::clone(queue),
            thread: sync::thread_id(),
            ack_wait: AckWait::new(parts),
            clock: CheapClock::new(),
        }
    }

    /// Acquires the permit if nothing prevents that. A rebalance then waits for this thread if it `is_awaited`.
    pub(super) fn acquire(
        &mut self,
        is_awaited: bool,
        ending: &mut EndState,
        parts: &StreamParts,
    ) -> Admission {
        self.clock.expire();
        while self.queue.in_flight().needs_permit() || self.queue.in_flight().is_full() {
            self.thread = sync::thread_id();
            match self
                .queue
                .in_flight()
                .acquire_permit(is_awaited.then_some(self.thread))
            {
                PermitResult::Granted => {}
                PermitResult::AckDisabled => return Admission::Misuse(StreamError::AckDisabled),
                PermitResult::Full if ending.has_ended() => return Admission::Ended,
                PermitResult::Full => {
                    if let Some(acks) = self.ack_wait.check(&self.queue, ending, parts) {
                        return self.at_limit(acks, ending, parts);
                    }
                }
            }
        }
        Admission::Granted
    }

    /// Releases the permit if the stream has moved to another thread, so that a shutdown waits for that thread.
    #[inline]
    pub(super) fn follow_thread(&self) {
        if self.thread != sync::thread_id() {
            self.release();
        }
    }

    /// Returns a guard for a step after which the permit is released.
    pub(super) fn guard(&self) -> PermitGuard {
        PermitGuard(Some(Arc::clone(&self.queue)))
    }

    /// Lets a rebalance or a shutdown continue without the last messages, unless they need an acknowledgement.
    pub(super) fn release(&self) {
        self.queue.in_flight().release_permit();
    }

    /// Records that the stream has returned a message, which ends a wait for acknowledgements.
    #[inline]
    pub(super) fn on_return(&mut self) {
        self.ack_wait.restart();
    }

    /// Continues the wait for acknowledgements while a job has no message. `None` if none is missing.
    pub(super) fn check_acks(
        &mut self,
        ending: &EndState,
        parts: &StreamParts,
    ) -> Option<AckCheck> {
        let acks = self.ack_wait.check(&self.queue, ending, parts)?;
        self.queue
            .in_flight()
            .set_seek_timed_out(acks.seek_timed_out);
        Some(acks)
    }

    /// Waits at `ack.max.pending`. Fails if all these messages are abandoned, and no seek has followed.
    fn at_limit(
        &mut self,
        acks: AckCheck,
        ending: &mut EndState,
        parts: &StreamParts,
    ) -> Admission {
        if acks.seek_timed_out && self.queue.in_flight().is_blocked() {
            if let Some(end) = &parts.end {
                if let Some(errors) = end.end_if_blocked(ending.number) {
                    ending.end_with(errors);
                    return Admission::Ended;
                }
            } else if let Some(error) = self.ack_wait.take_error(&self.queue, parts) {
                return Admission::Misuse(error);
            }
        }
        Admission::Full(acks.next)
    }
}
