//! Returns messages to the application.

mod batches;
mod ending;
mod reporting;

use std::sync::Arc;
use std::time::Instant;
use std::{fmt, thread};

use crate::config::ConsumedOn;
use crate::context::Context;
use crate::error::{Error, StreamError};
use crate::events::Event;
use crate::fetch::{ChunkQueue, Gate, QueueEntry, Taken};
use crate::offsets::{Committer, Offsets};
use crate::protocol::RawMessage;
use crate::stream::chunk_reader::{ChunkReader, Rest, Visit};
use crate::stream::demand::{Demand, Wait};
use crate::stream::handed_out::HandedOut;
use crate::stream::message::Message;
use crate::stream::message_stream::reporting::Deferred;
use crate::sync;
use crate::thread::StopSignal;

/// Minimum of [`MessageStream::unpacked_limit`].
const LEAST_UNPACKED_LIMIT: usize = 64 << 20;

/// Shuts a member down, at the latest when its last stream is dropped.
pub(crate) trait StreamOwner: Send + Sync {
    fn shut_down(&self);
}

/// The parts of a connector that its streams use.
#[derive(Clone)]
pub(crate) struct StreamParts {
    pub(crate) context: Context,
    /// All streams share one. `None` in tests.
    pub(crate) member: Option<Arc<dyn StreamOwner>>,
    pub(crate) committer: Arc<Committer>,
    /// Returns whether no other member can own the partitions of a session.
    pub(crate) is_leased: Arc<dyn Fn(i64) -> bool + Send + Sync>,
    /// Stopped when a shutdown begins.
    pub(crate) closing: StopSignal,
    /// Stopped when the shutdown has waited for messages in flight. From then on, commits fail.
    pub(crate) closed: StopSignal,
}

/// A blocking iterator over the messages of a member's partitions.
///
/// Ends when the connector is shut down. With `stop.at.end`, it also ends where the logs of its partitions ended
/// when the member received them. With `consumed.on=ack`, it first waits for the last acknowledgement. Errors do
/// not end it. The messages of a partition are in order, and the partitions of a stream take turns.
///
/// A stream belongs to one thread at a time. A stream that is not read delays only its own partitions. The member
/// keeps the partitions of a dropped stream ([`Event::StreamDropped`]). Shut the connector down to release them.
///
/// A message counts as consumed, so that a commit covers it, when the application requests more from the same
/// stream or calls its [`commit`](Self::commit). Other messages are delivered again after a crash, a rebalance or a
/// shutdown. With `consumed.on=return`, a message counts as soon as it is returned, as in the original. Messages
/// for other threads or async tasks need `consumed.on=ack`, and count once they are [acknowledged](Message::ack).
pub struct MessageStream {
    queue: Arc<ChunkQueue>,
    context: Context,
    parts: StreamParts,
    /// Errors for the partitions that were not read to their end. `None` until the stream ends.
    unread: Option<Vec<StreamError>>,
    current: Option<ChunkReader>,
    handed_out: HandedOut,
    /// Returned messages that `stats` does not contain yet.
    uncounted: usize,
    deferred: Option<Deferred>,
    /// A copy of the setting, because each message needs it.
    consumed_on: ConsumedOn,
}

impl MessageStream {
    pub(crate) fn new(queue: Arc<ChunkQueue>, parts: StreamParts) -> Self {
        Self {
            queue,
            consumed_on: parts.context.config.consumed_on(),
            context: parts.context.clone(),
            parts,
            unread: None,
            current: None,
            handed_out: HandedOut::default(),
            uncounted: 0,
            deferred: None,
        }
    }

    /// Borrows the next message without returning it, for ports of `hasNext()`.
    ///
    /// Waits as [`next`](Self::next) does, and marks earlier messages as consumed. A commit does not cover the
    /// borrowed message. `None` after the shutdown.
    ///
    /// [`Message::ack`] has no effect until the stream has returned the message. Acknowledge the result of
    /// `next`, which can differ after a seek, a pause or a rebalance.
    ///
    /// # Errors
    /// Returns each error once, as `next` does.
    pub fn peek(&mut self) -> Result<Option<&Message>, StreamError> {
        self.mark_consumed();
        let mut demand = Demand::new(self.consumer_timeout(), false);
        let found = self.fill(&mut demand, &mut |lent: &mut Message, raw: RawMessage| {
            lent.move_to(raw);
            Visit::Leave
        })?;
        Ok(found.and(self.current.as_ref().and_then(ChunkReader::left)))
    }

    /// Consumes everything that the stream has returned, and commits its partitions.
    ///
    /// Returns the next offset to read of each partition. Retries up to `offsets.commit.max.retries` times. While
    /// the member owns nothing, as in a rebalance, it commits and returns nothing.
    ///
    /// # Errors
    /// As [`commit_offsets`](crate::ConsumerConnector::commit_offsets), but [`Error::Closed`] only if there is
    /// something to commit. So a loop that commits each batch ends without an error at a shutdown.
    pub fn commit(&mut self) -> Result<Offsets, Error> {
        self.mark_consumed();
        let StreamParts {
            committer, closed, ..
        } = &self.parts;
        let attempts = self.context.config.commit_attempts();
        let committed = if closed.is_stopped() {
            Err(Error::Closed)
        } else {
            committer.commit_stream(&self.queue, attempts, closed)
        };
        self.queue.in_flight().leave();
        let owned = self.parts.committer.owned();
        let is_stored = || {
            owned
                .last_of(&self.queue)
                .all(|info| info.commits().is_committed())
        };
        match committed {
            Err(_) if closed.is_stopped() && is_stored() => Ok(Offsets::new()),
            committed => committed,
        }
    }

    /// Marks all returned messages as consumed.
    #[inline]
    fn mark_consumed(&mut self) {
        self.handed_out.mark_consumed(self.current.as_ref());
    }

    /// Waits for the next message, after the current chunk had none.
    fn wait_for_next(&mut self) -> Option<Result<Message, StreamError>> {
        let mut demand = Demand::new(self.consumer_timeout(), false);
        let mut next = None;
        if let Err(error) = self.fill(&mut demand, &mut keep(&mut next)).transpose()? {
            return Some(Err(error));
        }
        next.map(Ok)
    }

    fn consumer_timeout(&self) -> Wait {
        Wait::within_or_forever(self.context.config.consumer_timeout())
    }

    /// Passes messages to `visit` until it stops or `demand` is met.
    ///
    /// Returns how many it took, or `None` at the end of the stream. Fails only before the first one.
    fn fill(
        &mut self,
        demand: &mut Demand,
        visit: &mut impl FnMut(&mut Message, RawMessage) -> Visit,
    ) -> Result<Option<usize>, StreamError> {
        let filled = match self.take_first(demand, visit) {
            Ok(Some(Visited { count, is_stopped })) if !is_stopped => {
                let more = self.take_more(demand, visit);
                Ok(Some(count.saturating_add(more)))
            }
            first => first.map(|first| first.map(|visited| visited.count)),
        };
        if self.consumed_on == ConsumedOn::Ack || !matches!(filled, Ok(Some(1..))) {
            self.queue.in_flight().leave();
        }
        filled
    }

    /// Waits for messages, and passes the first ones to `visit`. Returns `None` at the end of the stream.
    fn take_first(
        &mut self,
        demand: &mut Demand,
        visit: &mut impl FnMut(&mut Message, RawMessage) -> Visit,
    ) -> Result<Option<Visited>, StreamError> {
        loop {
            let mut opened = self.pass_gate(demand.wait(true));
            if matches!(opened, Opened::Something) {
                demand.begin(self.queue.entries(), self.queue.clearings());
                let visited = self.visit_chunk(visit);
                if visited.count > 0 || visited.is_stopped {
                    return Ok(Some(visited));
                }
                if let Some(deferred) = self.deferred.take() {
                    match self.report(deferred) {
                        Some(error) => return Err(error),
                        None => continue,
                    }
                }
                opened = match self.current {
                    Some(_) if demand.has_time_to_unpack(true) => Opened::Something,
                    Some(_) => Opened::Nothing,
                    None => self.open_first(demand.wait(true)),
                };
            }
            match opened {
                Opened::Something => {}
                Opened::Nothing => return Err(StreamError::Timeout),
                Opened::Closed => return self.end(),
            }
        }
    }

    /// Passes more messages to `visit`, after the first ones. Returns how many it took.
    ///
    /// Leaves a problem for the next call, which reports it.
    fn take_more(
        &mut self,
        demand: &mut Demand,
        visit: &mut impl FnMut(&mut Message, RawMessage) -> Visit,
    ) -> usize {
        let mut count = 0_usize;
        while self.deferred.is_none()
            && matches!(self.pass_gate(demand.wait(false)), Opened::Something)
        {
            let visited = self.visit_chunk(visit);
            count = count.saturating_add(visited.count);
            let continues = match self.current {
                _ if visited.is_stopped || self.deferred.is_some() => false,
                Some(_) => visited.count > 0 || demand.has_time_to_unpack(false),
                None => self.open_more(demand),
            };
            if !continues {
                break;
            }
        }
        count
    }

    /// Waits until the stream may return messages, or must report that acknowledgements are disabled.
    fn pass_gate(&mut self, wait: Wait) -> Opened {
        while self.deferred.is_none() && self.queue.in_flight().is_gated() {
            let is_awaited = self.consumed_on != ConsumedOn::Return;
            let reader = is_awaited.then(sync::thread_id);
            match self.queue.in_flight().enter(reader) {
                Gate::Open => {}
                Gate::AckDisabled => self.deferred = Some(Deferred::AckDisabled),
                Gate::Full => match self.queue.await_nudge(wait.deadline()) {
                    Taken::TimedOut => return Opened::Nothing,
                    Taken::Closed => return Opened::Closed,
                    Taken::Nudged | Taken::Entry(_) => {}
                },
            }
        }
        Opened::Something
    }

    /// Passes messages of the current chunk to `visit`.
    #[inline]
    fn visit_chunk(
        &mut self,
        visit: &mut impl FnMut(&mut Message, RawMessage) -> Visit,
    ) -> Visited {
        let mut visited = Visited::default();
        let Some(reader) = &mut self.current else {
            return visited;
        };
        if self.deferred.is_some() || self.queue.in_flight().is_gated() {
            return visited;
        }
        let before = reader.position();
        let (count, rest) = match self.consumed_on {
            ConsumedOn::Ack => reader.visit_unacknowledged(visit),
            ConsumedOn::Next | ConsumedOn::Return => reader.visit(visit),
        };
        // The position also passes entries without messages, such as control records. After a revocation, messages
        // before them may have been dropped, and a commit must not pass those.
        let has_moved = || reader.position() > before && !reader.info().is_outdated(reader.epoch());
        if count > 0 || has_moved() {
            reader
                .info()
                .mark_returned(reader.position(), reader.epoch());
            self.handed_out.note(reader.position());
            self.uncounted = self.uncounted.saturating_add(count);
            if self.consumed_on != ConsumedOn::Next {
                self.mark_consumed();
            }
        }
        match rest {
            Rest::Stopped => visited.is_stopped = true,
            Rest::More => {}
            Rest::End => self.leave_chunk(),
            Rest::Paused => self.deferred = Some(Deferred::Paused),
            Rest::Corrupt(corrupt) => self.deferred = Some(Deferred::Corrupt(corrupt)),
        }
        visited.count = count;
        visited
    }

    /// Takes the next entry of the queue, before the first message of a call.
    fn open_first(&mut self, wait: Wait) -> Opened {
        // Entries without messages, such as control records, count as consumed at once.
        self.mark_consumed();
        self.queue.in_flight().leave();
        if self.try_finish() {
            Opened::Closed
        } else {
            self.open_next(wait)
        }
    }

    /// Takes the next entry after the first message. Does not wait past the time limit or the end.
    fn open_more(&mut self, demand: &mut Demand) -> bool {
        demand.takes_more()
            && !self.has_all()
            && matches!(self.open_next(demand.wait(false)), Opened::Something)
            // Check this last, because the next assignment may have filled the queue again.
            && !demand.is_interrupted(self.queue.clearings())
    }

    fn open_next(&mut self, wait: Wait) -> Opened {
        match self.queue.take(wait.deadline()) {
            Taken::Nudged => {}
            Taken::Entry(QueueEntry::Messages(chunk)) => {
                self.current = Some(ChunkReader::new(chunk, self.unpacked_limit()));
                // In a resumed process, the stream can run before the thread that revokes the partitions.
                let session = self.parts.committer.owned().session;
                if !session.is_none_or(&*self.parts.is_leased) {
                    self.deferred = Some(Deferred::Paused);
                }
            }
            Taken::Entry(QueueEntry::Reposition {
                info,
                epoch,
                offset,
            }) => {
                // Messages before the offset may have been dropped if their generation is over.
                if !info.is_outdated(epoch) {
                    info.mark_returned(offset, epoch);
                    self.handed_out.reposition(info, epoch, offset);
                }
            }
            Taken::Entry(QueueEntry::Halt(halt)) => self.deferred = Some(Deferred::Halt(halt)),
            Taken::TimedOut => return Opened::Nothing,
            Taken::Closed => return Opened::Closed,
        }
        Opened::Something
    }

    /// Returns the maximum unpacked size of a compressed message.
    ///
    /// This is `queued.max.bytes`, but at least its default, so that valid messages can always be delivered.
    fn unpacked_limit(&self) -> usize {
        let bound = usize::try_from(self.context.config.queued_max_bytes());
        bound.unwrap_or(usize::MAX).max(LEAST_UNPACKED_LIMIT)
    }

    /// Drops the current chunk.
    fn leave_chunk(&mut self) {
        let count = u64::try_from(self.uncounted).unwrap_or(u64::MAX);
        self.context.stats.messages.add(count);
        self.uncounted = 0;
        if let Some(reader) = self.current.take() {
            self.handed_out.leave(&reader);
        }
    }
}

/// The result of a visit of the current chunk.
#[derive(Default)]
struct Visited {
    count: usize,
    /// The visitor has ended the visit.
    is_stopped: bool,
}

/// The result of opening the next entry of the queue.
enum Opened {
    /// A chunk, a reset or a bad message.
    Something,
    Nothing,
    Closed,
}

impl Iterator for MessageStream {
    type Item = Result<Message, StreamError>;

    /// Waits for the next message, at most `consumer.timeout.ms` if that is set. `None` after the shutdown.
    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.mark_consumed();
        let mut next = None;
        // Fast path, because most messages come from the current chunk.
        if self.visit_chunk(&mut keep(&mut next)).is_stopped {
            return next.map(Ok);
        }
        self.wait_for_next()
    }
}

/// Returns a visitor that puts one message into `slot`.
#[inline]
fn keep(slot: &mut Option<Message>) -> impl FnMut(&mut Message, RawMessage) -> Visit {
    #[inline(always)]
    |lent, raw| {
        *slot = Some(lent.at(raw));
        Visit::TakeAndStop
    }
}

impl Drop for MessageStream {
    /// Reports the partitions that no stream reads any more.
    fn drop(&mut self) {
        // A rebalance or a shutdown must not wait for this thread.
        self.queue.in_flight().leave();
        if thread::panicking()
            && let Some(member) = &self.parts.member
        {
            // Otherwise the threads of the other streams would never end.
            member.shut_down();
        }
        // Shuts the member down if this was the last stream.
        drop(self.parts.member.take());
        if self.parts.closing.is_stopped() || self.unread.is_some() {
            return;
        }
        self.queue.set_dropped(Instant::now());
        let owned = self.parts.committer.owned();
        let infos = owned.infos_of(&self.queue);
        let partitions = infos.map(|info| info.topic_partition().clone()).collect();
        self.context
            .events
            .send(Event::StreamDropped { partitions });
    }
}

impl fmt::Debug for MessageStream {
    /// Does not iterate (KAFKA-1146).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MessageStream")
            .field("queued_chunks", &self.queue.len())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
