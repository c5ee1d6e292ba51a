//! The partitions of the current request of a fetcher.

use std::collections::HashMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::error::StreamError;
use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::chunk_queue::Charge;
use crate::fetch::fetch_position::StoppedAt;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::queue_entry::Chunk;
use crate::protocol::AbortedTransactions;
use crate::sync::Mutex;

/// The partitions of a fetch request that have no response yet, with their reserved room.
///
/// The leader finder removes partitions that have moved. Otherwise they would keep their room until a silent broker's
/// request times out.
#[derive(Default)]
pub(crate) struct RequestedPartitions(Mutex<HashMap<Arc<str>, HashMap<i32, RequestedPartition>>>);

impl RequestedPartitions {
    /// Replaces the partitions of the previous request.
    pub(crate) fn set(&self, requested: Vec<RequestedPartition>) {
        let mut by_topic: HashMap<Arc<str>, HashMap<i32, RequestedPartition>> = HashMap::new();
        for requested in requested {
            let of = requested.info.topic_partition();
            let (topic, partition) = (of.shared_topic(), of.partition());
            by_topic
                .entry(topic)
                .or_default()
                .insert(partition, requested);
        }
        *self.0.lock() = by_topic;
    }

    /// Returns a partition without a response, with its requested offset and size.
    pub(super) fn get(
        &self,
        topic: &str,
        partition: i32,
    ) -> Option<(Arc<PartitionTopicInfo>, i64, i32)> {
        let by_topic = self.0.lock();
        let requested = by_topic.get(topic)?.get(&partition)?;
        Some((
            Arc::clone(&requested.info),
            requested.offset,
            requested.fetch_size,
        ))
    }

    /// Raises the reservation of a partition to at least `bytes`. Returns whether there is room.
    pub(super) fn extend(&self, topic: &str, partition: i32, bytes: usize) -> bool {
        let mut by_topic = self.0.lock();
        let requested = by_topic
            .get_mut(topic)
            .and_then(|it| it.get_mut(&partition));
        requested.is_some_and(|it| it.charge.extend(bytes))
    }

    /// Splits off the request for a part of `bytes`. The rest of the partition's message set begins at offset `next`.
    pub(super) fn split_off(
        &self,
        topic: &str,
        partition: i32,
        bytes: usize,
        next: i64,
    ) -> Option<RequestedPartition> {
        let mut by_topic = self.0.lock();
        let rest = by_topic.get_mut(topic)?.get_mut(&partition)?;
        Some(RequestedPartition {
            info: Arc::clone(&rest.info),
            offset: std::mem::replace(&mut rest.offset, next),
            charge: rest.charge.split_off(bytes),
            ..*rest
        })
    }

    pub(super) fn take(&self, topic: &str, partition: i32) -> Option<RequestedPartition> {
        self.0.lock().get_mut(topic)?.remove(&partition)
    }

    pub(super) fn take_all(&self) -> impl Iterator<Item = RequestedPartition> {
        let all = std::mem::take(&mut *self.0.lock());
        all.into_values().flat_map(HashMap::into_values)
    }

    /// Releases the room of a partition. Its response will be dropped.
    pub(super) fn release(&self, of: &TopicPartition) {
        drop(self.take(of.topic(), of.partition()));
    }
}

/// A partition of the current request.
pub(crate) struct RequestedPartition {
    pub(super) info: Arc<PartitionTopicInfo>,
    pub(super) offset: i64,
    pub(super) epoch: u64,
    pub(super) fetch_size: i32,
    pub(super) charge: Charge,
}

impl RequestedPartition {
    /// Creates the chunk for a `message_set` that ends before offset `next`.
    pub(super) fn into_chunk(
        self,
        message_set: PooledBuffer,
        high_watermark: Option<i64>,
        next: i64,
    ) -> Chunk {
        Chunk {
            info: self.info,
            epoch: self.epoch,
            fetch_offset: self.offset,
            begins_entry: false,
            is_continued: false,
            // Brokers from 2.4 on read the high watermark before the log, which may have grown since.
            high_watermark: high_watermark.map(|end| end.max(next)),
            message_set,
            aborted: AbortedTransactions::default(),
            charge: self.charge,
        }
    }

    /// Stops fetching before the first entry of `set`, and queues `error` for the stream.
    pub(super) fn stop(&self, set: &[u8], error: StreamError) {
        let at = StoppedAt::before_damaged(self.offset, set);
        self.info.bad_messages().enqueue(at, self.epoch, error);
    }

    pub(super) fn stop_at_damage(&self, set: &[u8], reason: String) {
        let error = StreamError::Corrupt {
            topic_partition: self.info.topic_partition().clone(),
            offset: self.offset,
            reason,
        };
        self.stop(set, error);
    }
}
