//! The partitions of the current request of a fetcher.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::StreamError;
use crate::fetch::chunk_queue::Charge;
use crate::fetch::fetch_position::StoppedAt;
use crate::fetch::partition_topic_info::PartitionTopicInfo;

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

    /// Returns the requested offset and size of a partition without a response.
    pub(super) fn offset_and_size(&self, topic: &str, partition: i32) -> Option<(i64, i32)> {
        let requested = self.0.lock();
        requested
            .get(topic)?
            .get(&partition)
            .map(|it| (it.offset, it.fetch_size))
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
