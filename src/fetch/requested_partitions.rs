//! The partitions of the current request of a fetcher.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::fetch::fetch_answers::Asked;

/// The partitions of a fetch request that have no response yet, with their reserved room.
///
/// The leader finder removes partitions that have moved. Otherwise they would keep their room until a silent broker's
/// request times out.
#[derive(Default)]
pub(crate) struct RequestedPartitions(Mutex<HashMap<Arc<str>, HashMap<i32, Asked>>>);

impl RequestedPartitions {
    /// Replaces the partitions of the previous request.
    pub(crate) fn set(&self, asked: Vec<Asked>) {
        let mut by_topic: HashMap<Arc<str>, HashMap<i32, Asked>> = HashMap::new();
        for asked in asked {
            let of = asked.topic_partition();
            let (topic, partition) = (of.shared_topic(), of.partition());
            by_topic.entry(topic).or_default().insert(partition, asked);
        }
        *self.0.lock() = by_topic;
    }

    /// Returns the requested offset of a partition without a response.
    pub(super) fn offset(&self, topic: &str, partition: i32) -> Option<i64> {
        let requested = self.0.lock();
        requested.get(topic)?.get(&partition).map(Asked::offset)
    }

    pub(super) fn take(&self, topic: &str, partition: i32) -> Option<Asked> {
        self.0.lock().get_mut(topic)?.remove(&partition)
    }

    pub(super) fn take_all(&self) -> impl Iterator<Item = Asked> {
        let all = std::mem::take(&mut *self.0.lock());
        all.into_values().flat_map(HashMap::into_values)
    }

    /// Releases the room of a partition. Its response will be dropped.
    pub(super) fn release(&self, of: &TopicPartition) {
        drop(self.take(of.topic(), of.partition()));
    }
}
