//! Queues a large message set in parts, while it arrives.
//!
//! A stream that keeps up returns each buffer before much more has arrived. So a large fetch needs only a few buffers,
//! which stay in the CPU's cache.

use std::sync::Arc;

use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::fetch_position::FetchPosition;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::queue_entry::Chunk;
use crate::fetch::requested_partitions::RequestedPartition;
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

    /// Splits off the checked front of `set`. Returns it, and the offset after it.
    ///
    /// Doubles the size of the part instead if its entries are large or damaged.
    pub(super) fn split_front(&mut self, set: &mut ArrivingSet) -> Option<(PooledBuffer, i64)> {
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

    /// Queues a part that ends before offset `next`. Returns whether the partition continues there.
    pub(super) fn deliver_part(
        &mut self,
        requested: RequestedPartition,
        header: &PartitionHeader,
        part: PooledBuffer,
        next: i64,
    ) -> bool {
        let (info, epoch) = (Arc::clone(&requested.info), requested.epoch);
        self.record_ends(&info, header);
        self.record_memory(&info, part.bytes_with_marks() - part.len());
        let chunk = Chunk {
            is_continued: true,
            ..requested.into_chunk(part, header.high_watermark, next)
        };
        self.deliver(chunk, next);
        info.fetch_position()
            == FetchPosition::At {
                offset: next,
                epoch,
            }
    }
}
