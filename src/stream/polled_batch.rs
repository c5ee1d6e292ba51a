//! Collects a batch over several polls.

use std::time::Instant;
use std::{iter, mem};

use crate::error::StreamError;
use crate::stream::batch_limits::BatchLimits;
use crate::stream::demand::{Demand, Handover, Wait};
use crate::stream::message::Message;
use crate::stream::message_stream::{MessageStream, limited};
use crate::stream::queue_reader::QueueReader;
use crate::sync;

/// Messages that an async stream has taken from its queue, but not returned.
///
/// They cannot stay in the queue, which may be smaller than the batch. The application can cancel its call and never
/// repeat it, so with any `consumed.on` they are neither consumed nor in flight.
#[derive(Debug)]
pub(super) struct PolledBatch {
    messages: Vec<Message>,
    /// The size of their keys and values.
    bytes: usize,
    /// The start of the call that took the first message. Otherwise frequent cancellations would delay it forever.
    began: Instant,
    /// The time of the last poll that took a message.
    grown: Instant,
    demand: Demand,
}

/// The result of [`PolledBatch::collect`].
pub(super) enum BatchStep {
    /// The batch, or `None` at the end of the stream.
    Ready(Option<Vec<Message>>),
    /// The batch needs more messages, or the end of this wait.
    Pending(Wait),
}

impl PolledBatch {
    pub(super) fn new() -> Self {
        let now = sync::now();
        Self {
            messages: Vec::new(),
            bytes: 0,
            began: now,
            grown: now,
            demand: Demand::new(Wait::Not, false, Handover::Collect),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Adds the queued messages, for a call that began at `called`. `handover` applies to the complete batch.
    pub(super) fn collect(
        &mut self,
        stream: &mut MessageStream,
        limits: BatchLimits,
        called: Instant,
        handover: Handover,
    ) -> Result<BatchStep, StreamError> {
        let most = stream.most_messages(limits);
        if most > 0 && self.exceeds(most, limits.bytes) {
            self.put_back(&mut stream.reader);
        }
        loop {
            if self.is_empty() {
                stream.begin_batch(most);
                *self = Self {
                    began: called,
                    ..Self::new()
                };
            }
            if most == 0 {
                return Ok(BatchStep::Ready(Some(Vec::new())));
            }
            let reader = &mut stream.reader;
            // Without any room, the stream waits for its permit.
            let most = match handover {
                Handover::Ack => most.min(reader.queue.in_flight().room().max(1)),
                _ => most,
            };
            match self.take(reader, most, limits.bytes) {
                Ok(None) => return Ok(BatchStep::Ready(None)),
                Ok(Some(_)) | Err(StreamError::Timeout) => {}
                Err(error) => return Err(error),
            }
            let end = self.began.checked_add(limits.wait);
            let mut wait = end.map_or(Wait::Forever, Wait::Until);
            if !self.is_empty() {
                wait = reader.until_stalled(wait, || self.grown);
            }
            let is_complete = !self.is_empty()
                && (!limits.fill
                    || self.is_full(most, limits.bytes)
                    || reader.ends_batch(&self.demand));
            if !is_complete && !wait.is_over(sync::now()) {
                return Ok(BatchStep::Pending(wait));
            }
            let mut batch = mem::take(&mut self.messages);
            if batch.is_empty() {
                return Ok(BatchStep::Ready(Some(batch)));
            }
            reader.hand_out(&mut batch, handover);
            if !batch.is_empty() {
                stream.count_batch(&batch);
                return Ok(BatchStep::Ready(Some(batch)));
            }
        }
    }

    /// Consumes the returned messages, and fetches the collected ones again, for a call that cannot return them all.
    pub(super) fn put_back(&mut self, reader: &mut QueueReader) {
        if !self.is_empty() {
            reader.rewind(&mem::take(&mut self.messages));
            reader.mark_returned();
        }
        reader.mark_consumed();
    }

    fn take(
        &mut self,
        reader: &mut QueueReader,
        most: usize,
        bytes: usize,
    ) -> Result<Option<usize>, StreamError> {
        let count = self.messages.len();
        if self.is_full(most, bytes) {
            return Ok(Some(count));
        }
        let mut visit = limited(most - count, bytes - self.bytes, |lent, raw| {
            self.bytes += raw.size();
            self.messages.extend(iter::once_with(|| lent.at(raw)));
            true
        });
        let taken = reader.collect(count, &mut self.demand, &mut visit);
        if matches!(taken, Ok(Some(all)) if all > count) {
            self.grown = sync::now();
        }
        taken
    }

    fn is_full(&self, most: usize, bytes: usize) -> bool {
        !self.is_empty() && (self.messages.len() >= most || self.bytes >= bytes)
    }

    /// Whether the batch would have ended earlier with these limits.
    fn exceeds(&self, most: usize, bytes: usize) -> bool {
        let [_, .., last] = self.messages.as_slice() else {
            return false;
        };
        self.messages.len() > most || self.bytes - last.raw().size() >= bytes
    }
}
