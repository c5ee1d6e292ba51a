//! Queues a large message set in parts, while it arrives.
//!
//! A stream that keeps up returns each buffer before much more has arrived. So a large fetch needs only a few buffers,
//! which stay in the CPU's cache.

use std::sync::Arc;

use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::queue_entry::Chunk;
use crate::fetch::response_sink::{PADDING, ResponseSink};
use crate::protocol::{ArrivingSet, PartitionHeader};

/// The usual size of a part. Smaller ones wake the stream too often.
const PART_SIZE: usize = 1 << 20;

/// The bytes that are copied to the next part are at most this fraction of a part.
const COPIED_FRACTION: usize = 8;

impl ResponseSink<'_> {
    /// Returns the size of the first part of a message set. `None` if the set must be complete.
    pub(super) fn part_size(
        &self,
        info: &Arc<PartitionTopicInfo>,
        header: &PartitionHeader,
    ) -> Option<usize> {
        // A later part would not know that an aborted transaction has ended, and skip committed messages.
        let is_ordinary = header.error.is_none()
            && self.aborted(header).is_empty()
            && !info.bad_messages().has_known_damage();
        is_ordinary.then_some(PART_SIZE)
    }

    /// Queues the checked front of `set`.
    ///
    /// If that fails, so do the later parts, because they do not begin at the fetch position.
    pub(super) fn deliver_part(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        set: &mut ArrivingSet,
    ) {
        let is_first = !self.set.is_split();
        let Some((part, next)) = self.split_front(set) else {
            return;
        };
        let memory = part.bytes_with_marks();
        if is_first {
            // Otherwise the first parts would take the room of the later ones, even in an empty queue.
            let marks = (memory - part.len()).saturating_mul(self.set.size / part.len().max(1));
            let expected = self.set.size.saturating_add(marks);
            self.set.has_room = self.requested.extend(topic, partition, expected);
        }
        let Some(requested) = self.requested.split_off(topic, partition, memory, next) else {
            return;
        };
        self.record_memory(&requested.info, memory - part.len());
        let chunk = Chunk {
            is_continued: true,
            ..requested.into_chunk(part, header.high_watermark, next)
        };
        self.deliver(chunk, next);
    }

    /// Splits off the checked front of `set`. Returns it, and the offset after it.
    ///
    /// Doubles the size of the part instead if its entries are large or damaged.
    fn split_front(&mut self, set: &mut ArrivingSet) -> Option<(PooledBuffer, i64)> {
        let (size, pool) = (set.received().len(), &self.context.pool);
        let arrival = set.arrival.as_mut()?;
        let Some(front) = arrival.split_front(size - size / COPIED_FRACTION, self.set.rest) else {
            set.part_size = Some(size.saturating_mul(2));
            return None;
        };
        arrival.reuse(pool.take_marks());
        self.set.rest = self.set.rest.saturating_sub(front.bytes);
        let buffer = pool.take(PADDING + size.min(self.set.rest));
        let (bytes, range) = set.split_off(front.bytes, buffer);
        let buffer = PooledBuffer::of_range(bytes, range, pool);
        Some((buffer.with_checked(front.checked), front.next))
    }
}
