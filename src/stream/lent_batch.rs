//! Lends a batch to the handler of `process_batch`.

use crate::stream::demand::Handover;
use crate::stream::message::Message;
use crate::stream::queue_reader::QueueReader;
use crate::stream::read_permit::PermitGuard;

/// A batch that only [`consume`](Self::consume) consumes. After a drop or a leak, the stream delivers it again.
pub(crate) struct LentBatch<'a> {
    reader: &'a mut QueueReader,
    /// A rebalance waits for the handler.
    permit: PermitGuard,
}

impl<'a> LentBatch<'a> {
    /// Lends the `batch` that `reader` has just taken with [`Handover::Next`]. `None` if it is empty.
    pub(super) fn new(reader: &'a mut QueueReader, mut batch: Vec<Message>) -> Option<Self> {
        if batch.is_empty() {
            return None;
        }
        batch.iter_mut().for_each(Message::mark_for_process_batch);
        reader.handed_out.withhold(batch, reader.current.as_ref());
        reader.permit.on_return();
        reader.queue.in_flight().set_handling(true);
        reader.queue.in_flight().set_repeat_unavoidable(true);
        let permit = reader.permit.guard();
        Some(Self { reader, permit })
    }

    pub(crate) fn messages(&self) -> &[Message] {
        &self.reader.handed_out.unprocessed
    }

    /// Returns a call that makes the calling thread the handler's. A shutdown must not wait for its own caller.
    #[cfg(feature = "async")]
    pub(crate) fn follower(&self) -> impl Fn() + Send + Sync + use<> {
        let queue = std::sync::Arc::clone(&self.reader.queue);
        move || queue.in_flight().set_handling(true)
    }

    /// Consumes the batch, and returns its size.
    pub(crate) fn consume(self) -> usize {
        let (count, reader) = (self.messages().len(), self.reader);
        reader.handed_out.unprocessed = Vec::new();
        reader.mark_consumed();
        reader.queue.in_flight().set_repeat_unavoidable(false);
        // A rebalance must wait for the manual commit that follows, or the next owner would repeat the batch.
        if reader.handover == Handover::Next && !reader.parts.commits_automatically {
            reader.queue.in_flight().set_handling(false);
            self.permit.keep();
        }
        count
    }
}
