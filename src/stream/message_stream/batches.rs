//! Reads several messages in one call.

use std::iter;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::config::ConsumedOn;
use crate::error::StreamError;
use crate::protocol::RawMessage;
use crate::stream::batch_limits::BatchLimits;
use crate::stream::chunk_reader::Visit;
use crate::stream::demand::{Demand, Wait};
use crate::stream::handed_out::HandedOut;
use crate::stream::message::Message;
use crate::stream::message_stream::MessageStream;

impl MessageStream {
    /// Returns the messages that are buffered, up to `max.poll.records`. `None` after the shutdown.
    ///
    /// If there are none, waits for the first one, and returns an empty batch when the time is over.
    /// [`BatchLimits`] sets other limits, or waits for a full batch. The whole batch counts as consumed when the
    /// application requests more or calls [`commit`](Self::commit).
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector, Message};
    /// # fn store(_: &[Message]) {}
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let connector = ConsumerConnector::connect(ConsumerConfig::from_properties_file("consumer.properties")?)?;
    /// let mut stream = connector.create_message_stream("orders")?;
    /// while let Some(rows) = stream.next_batch(Duration::from_secs(1))? {
    ///     store(&rows);
    ///     stream.commit()?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// An error ends a batch early, and the next call returns it. It is never [`StreamError::Timeout`].
    pub fn next_batch(
        &mut self,
        limits: impl Into<BatchLimits>,
    ) -> Result<Option<Vec<Message>>, StreamError> {
        let limits = limits.into();
        let mut demand = Demand::new(Wait::within(limits.wait), limits.fill);
        loop {
            let mut batch = Vec::new();
            // Builds the message in place. `push` would copy fields that were just written, which stalls the CPU.
            let visit = |lent: &mut Message, raw| {
                batch.extend(iter::once_with(|| lent.at(raw)));
                true
            };
            let visited = self.visit_within(limits, &mut demand, visit)?;
            if !self.discard(&batch) {
                return Ok(visited.map(|_| batch));
            }
        }
    }

    /// Takes back a batch if its partitions were revoked while it was collected. Returns whether it did.
    fn discard(&mut self, batch: &[Message]) -> bool {
        // Partitions stop one by one. One that still delivers would continue after its discarded messages.
        let is_revoked = !batch.is_empty() && batch.iter().all(Message::is_draining);
        // With `consumed.on=return`, its messages count as consumed already.
        if !is_revoked || self.consumed_on == ConsumedOn::Return {
            return false;
        }
        self.handed_out = HandedOut::default();
        batch.iter().for_each(Message::discard);
        true
    }

    /// As [`next_batch`](Self::next_batch), but lends the messages to `visit` one by one and returns their number.
    ///
    /// Saves the allocation of the batch and a reference count for each message. Clone the messages to keep.
    ///
    /// A panic of `visit` ends the batch after the current message, which counts as returned. So `consumed.on=return`
    /// consumes it at once, `next` at the next call or [`commit`](Self::commit), and `ack` awaits its acknowledgement.
    /// If the caller catches the panic, [`seek`](crate::ConsumerConnector::seek) repeats that message.
    ///
    /// # Errors
    /// As [`next_batch`](Self::next_batch).
    pub fn visit_batch(
        &mut self,
        limits: impl Into<BatchLimits>,
        mut visit: impl FnMut(&Message),
    ) -> Result<Option<usize>, StreamError> {
        let limits = limits.into();
        let mut demand = Demand::new(Wait::within(limits.wait), limits.fill);
        let mut panic = None;
        let visited = self.visit_within(
            limits,
            &mut demand,
            // Without inlining, each message needs about 50 % more CPU time.
            #[inline(always)]
            |lent, raw| {
                lent.move_to(raw);
                // Unwinding at once would skip the update of the position, so a pause or a commit would use an old one.
                let visited = catch_unwind(AssertUnwindSafe(|| visit(lent)));
                visited.map_err(|payload| panic = Some(payload)).is_ok()
            },
        );
        panic.map_or(visited, |payload| resume_unwind(payload))
    }

    /// Passes messages to `visit` until it returns `false` or reaches a limit.
    fn visit_within(
        &mut self,
        limits: BatchLimits,
        demand: &mut Demand,
        visit: impl FnMut(&mut Message, RawMessage) -> bool,
    ) -> Result<Option<usize>, StreamError> {
        self.mark_consumed();
        // Another thread may have read the last batch, and a shutdown must wait for the current reader.
        self.queue.in_flight().leave();
        let messages = limits
            .messages
            .unwrap_or_else(|| self.context.config.max_poll_records());
        if messages == 0 {
            return Ok(Some(0));
        }
        match self.fill(demand, &mut limited(messages, limits.bytes, visit)) {
            Err(StreamError::Timeout) => Ok(Some(0)),
            filled => filled,
        }
    }
}

/// Returns a visitor that stops after `messages` or `bytes`, or when `visit` returns `false`.
fn limited(
    mut messages: usize,
    mut bytes: usize,
    mut visit: impl FnMut(&mut Message, RawMessage) -> bool,
) -> impl FnMut(&mut Message, RawMessage) -> Visit {
    #[inline(always)]
    move |lent, raw| {
        // Most batches have no byte limit, and computing each size would slow them down.
        if bytes < usize::MAX {
            bytes = bytes.saturating_sub(raw.size());
        }
        messages -= 1;
        if !visit(lent, raw) || messages == 0 || bytes == 0 {
            Visit::TakeAndStop
        } else {
            Visit::TakeAndContinue
        }
    }
}
