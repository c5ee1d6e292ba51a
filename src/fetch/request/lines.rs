//! The partitions of a fetcher that wait for room, in one line for each queue.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use crate::cluster::TopicPartition;
use crate::queue::{PartitionTopicInfo, QueueId};

/// The lines of a fetcher, each sorted by rank. None of them is empty.
#[derive(Default)]
pub(super) struct Lines(IndexMap<QueueId, BTreeMap<u64, TopicPartition>>);

impl Lines {
    pub(super) fn join(&mut self, info: &PartitionTopicInfo, rank: u64) {
        let line = self.0.entry(info.queue().id()).or_default();
        let other = line.insert(rank, info.topic_partition().clone());
        debug_assert_eq!(other, None, "two partitions have the same rank");
    }

    pub(super) fn leave(&mut self, info: &PartitionTopicInfo, rank: u64) {
        let queue = info.queue().id();
        let left = self.0.get_mut(&queue).and_then(|line| line.remove(&rank));
        debug_assert_eq!(left.as_ref(), Some(info.topic_partition()));
        if self.length(queue) == 0 {
            self.0.swap_remove(&queue);
        }
    }

    /// Returns the queues for which partitions wait.
    pub(super) fn queues(&self) -> Vec<QueueId> {
        self.0.keys().copied().collect()
    }

    /// Returns the first partition of a line whose rank is at least `rank`, with its rank.
    pub(super) fn first_from(&self, queue: QueueId, rank: u64) -> Option<(u64, TopicPartition)> {
        let (rank, partition) = self.0.get(&queue)?.range(rank..).next()?;
        Some((*rank, partition.clone()))
    }

    pub(super) fn length(&self, queue: QueueId) -> usize {
        self.0.get(&queue).map_or(0, BTreeMap::len)
    }
}
