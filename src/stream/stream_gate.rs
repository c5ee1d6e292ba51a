//! Decides whether a stream may return messages.

use std::sync::Arc;
use std::time::Instant;

use crate::error::StreamError;
use crate::queue::{ChunkQueue, Gate};
use crate::stream::ack_wait::{AckCheck, AckWait};
use crate::stream::cheap_clock::CheapClock;
use crate::stream::end_state::EndState;
use crate::stream::stream_parts::StreamParts;
use crate::sync::{self, ThreadId};

/// The gate that a stream passes before it returns messages.
///
/// A rebalance or a shutdown waits while it is open, except with `consumed.on=return`.
/// It cannot open at `ack.max.pending`.
pub(super) struct StreamGate {
    queue: Arc<ChunkQueue>,
    /// The thread that has passed the gate last.
    thread: ThreadId,
    ack_wait: AckWait,
    /// Dates the unacknowledged messages.
    pub(super) clock: CheapClock,
}

/// The result of [`StreamGate::pass`].
pub(super) enum Admission {
    Open,
    /// Wait for an acknowledgement, and try again at this time at the latest.
    Full(Instant),
    /// Report this mistake with acknowledgements first.
    Misuse(StreamError),
    /// The stream has ended at `ack.max.pending`.
    Ended,
}

/// Closes the gate when it is dropped, so that no error, panic or cancellation leaves it open.
#[must_use]
pub(crate) struct GateGuard(Option<Arc<ChunkQueue>>);

impl GateGuard {
    /// Leaves the gate open, because the application has messages that it has not consumed.
    pub(super) fn keep_open(mut self) {
        self.0 = None;
    }
}

impl Drop for GateGuard {
    fn drop(&mut self) {
        if let Some(queue) = &self.0 {
            queue.in_flight().leave();
        }
    }
}

impl StreamGate {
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

    /// Opens the gate if nothing prevents that. A rebalance then waits for this thread if it `is_awaited`.
    pub(super) fn pass(
        &mut self,
        is_awaited: bool,
        ending: &mut EndState,
        parts: &StreamParts,
    ) -> Admission {
        self.clock.expire();
        while self.queue.in_flight().is_gated() || self.queue.in_flight().is_full() {
            self.thread = sync::thread_id();
            match self
                .queue
                .in_flight()
                .enter(is_awaited.then_some(self.thread))
            {
                Gate::Open => {}
                Gate::AckDisabled => return Admission::Misuse(StreamError::AckDisabled),
                Gate::Full if ending.has_ended() => return Admission::Ended,
                Gate::Full => {
                    if let Some(acks) = self.ack_wait.check(&self.queue, ending, parts) {
                        return self.at_limit(acks, ending, parts);
                    }
                }
            }
        }
        Admission::Open
    }

    /// Closes the gate if the stream has moved to another thread, so that a shutdown waits for that thread.
    #[inline]
    pub(super) fn follow_thread(&self) {
        if self.thread != sync::thread_id() {
            self.close();
        }
    }

    /// Returns a guard for a step after which the gate is closed.
    pub(super) fn guard(&self) -> GateGuard {
        GateGuard(Some(Arc::clone(&self.queue)))
    }

    /// Lets a rebalance or a shutdown continue without the last messages, unless they need an acknowledgement.
    pub(super) fn close(&self) {
        self.queue.in_flight().leave();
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
        self.queue.in_flight().set_given_up(acks.gives_up);
        Some(acks)
    }

    /// Waits at `ack.max.pending`. Gives up if all these messages are abandoned, and no seek has followed.
    fn at_limit(
        &mut self,
        acks: AckCheck,
        ending: &mut EndState,
        parts: &StreamParts,
    ) -> Admission {
        if acks.gives_up && self.queue.in_flight().is_blocked() {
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
