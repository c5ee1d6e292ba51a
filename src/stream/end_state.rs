//! Ends a stream, at the end of its job or at the shutdown.

use std::time::Instant;
use std::{mem, vec};

use crate::error::StreamError;
use crate::queue::NoEntry;
use crate::stream::ack_wait::AckCheck;
use crate::stream::stream_end::Verdict;
use crate::stream::stream_parts::StreamParts;

/// Whether a stream has ended, and the errors that it must still return.
pub(super) struct EndState {
    /// The position of the stream in `StreamQueues`, by which the job knows it.
    pub(super) number: usize,
    /// Whether the stream has taken an entry since it last checked for its end.
    has_read: bool,
    /// Errors for the partitions that were not read to their end. `None` until the stream ends.
    unread: Option<vec::IntoIter<StreamError>>,
    /// Whether the end has checked for a dead thread. A later death does not change the result.
    has_checked_threads: bool,
}

impl EndState {
    pub(super) fn new(number: usize) -> Self {
        Self {
            number,
            has_read: false,
            unread: None,
            has_checked_threads: false,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.unread.is_some()
    }

    /// Records that the stream has taken an entry from its queue.
    pub(super) fn on_read(&mut self) {
        self.has_read = true;
    }

    /// Returns whether the stream of a job has taken all its messages from the queue.
    pub(super) fn has_taken_all(&self, parts: &StreamParts) -> bool {
        parts
            .end
            .as_ref()
            .is_some_and(|end| end.has_taken_all(self.number))
    }

    /// Ends the stream if its job is over. Otherwise returns the time of the next check, or `None` without a job.
    pub(super) fn check(
        &mut self,
        parts: &StreamParts,
        check_acks: impl FnOnce(&Self) -> Option<AckCheck>,
    ) -> Result<Option<Instant>, NoEntry> {
        let Some(end) = &parts.end else {
            return Ok(None);
        };
        if self.has_ended() {
            return Err(NoEntry::Closed);
        }
        let acks = check_acks(self);
        // The timer of the job starts after the wait for a seek, because a fetch or a commit must follow that.
        let awaits_seek = acks.is_some_and(|it| it.awaits_seek);
        let has_read = mem::replace(&mut self.has_read, awaits_seek) || awaits_seek;
        match end.check(self.number, has_read) {
            Verdict::End(errors) => {
                self.end_with(errors);
                Err(NoEntry::Closed)
            }
            Verdict::Wait(check) => Ok(Some(acks.map_or(check, |it| it.next.min(check)))),
        }
    }

    /// Ends the stream after it has returned `errors`.
    pub(super) fn end_with(&mut self, errors: Vec<StreamError>) {
        self.unread = Some(errors.into_iter());
    }

    /// Returns an error for a dead thread, one for each partition that the job has left short, and then `None` forever.
    pub(super) fn next_unread<T>(&mut self, parts: &StreamParts) -> Result<Option<T>, StreamError> {
        let at_shutdown = || parts.end.as_ref().map(|end| end.at_shutdown(self.number));
        let unread = self
            .unread
            .get_or_insert_with(|| at_shutdown().unwrap_or_default().into_iter());
        if !self.has_checked_threads {
            self.has_checked_threads = true;
            // First, because the errors of the job would suggest a retry, and hide the cause.
            if let Some(error) = parts.context.failure.error() {
                return Err(error);
            }
        }
        unread.next().map_or(Ok(None), Err)
    }
}
