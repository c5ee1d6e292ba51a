//! Ends a stream, at the end of its job or at the shutdown.

use std::collections::BTreeSet;
use std::time::Instant;
use std::{mem, vec};

use crate::config::OnBadMessage;
use crate::error::{IncompleteReason, StreamError};
use crate::queue::NoEntry;
use crate::stream::ending::stream_end::Verdict;
use crate::stream::in_flight::ack_wait::AckCheck;
use crate::stream::stream_parts::StreamParts;

/// The log target of an incomplete stream. A program that reports the errors itself, as `kzc` does, can filter it.
const INCOMPLETE_STREAM: &str = "kafka_zk_consumer::stream::incomplete";

/// Whether a stream has ended, and the errors that it must still return.
pub(crate) struct EndState {
    /// The position of the stream in `StreamQueues`, by which the job knows it.
    pub(crate) number: usize,
    /// Whether the stream has taken an entry since it last checked for its end.
    has_read: bool,
    /// Errors for the partitions that were not read to their end. `None` until the stream ends.
    final_errors: Option<vec::IntoIter<StreamError>>,
    /// Whether the end has logged its errors, and checked for a dead thread. A later death does not change the result.
    has_begun_report: bool,
    /// Whether the application has seen the end, after all errors. It has then finished the last message.
    has_returned_end: bool,
    /// The first returned error after which messages can be missing.
    first_failure: Option<Box<StreamError>>,
    /// Whether a call of `process_concurrently` has failed or was cancelled, after which finished messages come again.
    pub(crate) has_failed_call: bool,
}

impl EndState {
    pub(crate) fn new(number: usize) -> Self {
        Self {
            number,
            has_read: false,
            final_errors: None,
            has_begun_report: false,
            has_returned_end: false,
            first_failure: None,
            has_failed_call: false,
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.final_errors.is_some()
    }

    /// Whether the stream has returned an error after which messages can be missing.
    pub(crate) fn has_failed(&self) -> bool {
        self.first_failure.is_some()
    }

    /// Fails unless the stream has returned all its messages, and then its end.
    pub(crate) fn check_success(&self) -> Result<(), String> {
        if let Some(error) = &self.first_failure {
            return Err(format!("the stream has returned an error: {error}"));
        }
        if self.has_failed_call {
            let cause = "a call of process_concurrently has failed or was cancelled, which can repeat messages";
            return Err(String::from(cause));
        }
        if !self.has_returned_end {
            return Err(String::from("the stream has not ended"));
        }
        Ok(())
    }

    /// Records an error that the stream returns.
    pub(crate) fn on_error(&mut self, error: &StreamError, parts: &StreamParts) {
        if is_failure(error, parts.context.config.on_bad_message()) && self.first_failure.is_none()
        {
            self.first_failure = Some(Box::new(error.clone()));
        }
    }

    /// Records that the stream has taken an entry from its queue.
    pub(crate) fn on_read(&mut self) {
        self.has_read = true;
    }

    /// Returns whether the stream of a job has taken all its messages from the queue.
    pub(crate) fn has_taken_all(&self, parts: &StreamParts) -> bool {
        parts
            .end
            .as_ref()
            .is_some_and(|end| end.has_taken_all(self.number))
    }

    /// Ends the stream if its job is over. Otherwise returns the time of the next check, or `None` without a job.
    ///
    /// Unless it `may_end`, a stream without further messages times out instead.
    pub(crate) fn check(
        &mut self,
        parts: &StreamParts,
        may_end: bool,
        check_acks: impl FnOnce(&Self) -> Option<AckCheck>,
    ) -> Result<Option<Instant>, NoEntry> {
        let Some(end) = &parts.end else {
            return Ok(None);
        };
        if self.has_ended() {
            return Err(NoEntry::Closed);
        }
        if !may_end && end.has_taken_all(self.number) {
            return Err(NoEntry::TimedOut);
        }
        let acks = check_acks(self);
        // The timer of the job starts after the wait for a seek, because a fetch or a commit must follow that.
        let awaits_seek = acks.is_some_and(|it| it.awaits_seek);
        let has_read = mem::replace(&mut self.has_read, awaits_seek) || awaits_seek;
        match end.check(self.number, has_read, may_end) {
            Verdict::End(errors) => {
                self.end_with(errors);
                Err(NoEntry::Closed)
            }
            Verdict::Wait(check) => Ok(Some(acks.map_or(check, |it| it.next.min(check)))),
        }
    }

    /// Ends the stream after it has returned `errors`.
    pub(crate) fn end_with(&mut self, errors: Vec<StreamError>) {
        self.final_errors = Some(errors.into_iter());
    }

    /// Returns the cause of an unrequested shutdown, an error for each short partition of a job, and then `None` forever.
    pub(crate) fn next_unread<T>(&mut self, parts: &StreamParts) -> Result<Option<T>, StreamError> {
        let at_shutdown = || parts.end.as_ref().map(|end| end.at_shutdown(self.number));
        let final_errors = self
            .final_errors
            .get_or_insert_with(|| at_shutdown().unwrap_or_default().into_iter());
        if !self.has_begun_report {
            self.has_begun_report = true;
            log_incomplete(final_errors.as_slice());
            // First, because the errors of the job would suggest a retry, and hide the cause.
            if let Some(error) = parts.context.failure.error() {
                return Err(error);
            }
            if let Some(error) = parts.context.final_error.get() {
                return Err(error.clone());
            }
        }
        if let Some(error) = final_errors.next() {
            return Err(error);
        }
        self.has_returned_end = true;
        Ok(None)
    }
}

/// Whether messages can be missing after `error`. A timeout loses nothing, and the application has chosen any skip.
pub(crate) fn is_failure(error: &StreamError, on_bad_message: OnBadMessage) -> bool {
    match error {
        StreamError::Timeout => false,
        StreamError::Corrupt { .. } | StreamError::TooLarge { .. } => {
            on_bad_message != OnBadMessage::Skip
        }
        _ => true,
    }
}

/// Logs one line for the errors that end a stream, because a loop with `flatten` drops them, and seems to succeed.
///
/// Omits the partitions that only a shutdown has interrupted, since the application has requested that.
fn log_incomplete(errors: &[StreamError]) {
    let mut first = None;
    let mut partitions = BTreeSet::new();
    for error in errors {
        if let StreamError::Incomplete {
            topic_partition, ..
        } = error
            && error.incomplete_reason() != Some(IncompleteReason::ShutDown)
        {
            first.get_or_insert(error);
            partitions.insert(topic_partition);
        }
    }
    let Some(first) = first else {
        return;
    };
    let summary = match partitions.len() {
        1 => format!("1 incomplete partition: {first}"),
        count => format!("{count} incomplete partitions; the first: {first}"),
    };
    error!(target: INCOMPLETE_STREAM, "a stream has ended with {summary}");
}
