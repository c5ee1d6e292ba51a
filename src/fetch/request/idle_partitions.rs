//! Counts the partitions of a fetcher that have caught up with their logs.

use std::collections::HashMap;

use crate::cluster::TopicPartition;
use crate::net::FetchSession;
use crate::queue::{PartitionTopicInfo, QueueId};

/// The partitions that are part of each request, through the [`FetchSession`], without any work for them.
#[derive(Default)]
pub(super) struct IdlePartitions {
    count: usize,
    counts: HashMap<QueueId, usize>,
    /// The partitions that are not idle any more, but are still kept by the session.
    removed: Vec<TopicPartition>,
}

impl IdlePartitions {
    pub(super) fn add(&mut self, info: &PartitionTopicInfo) {
        self.count += 1;
        *self.counts.entry(info.queue().id()).or_default() += 1;
    }

    pub(super) fn remove(&mut self, info: &PartitionTopicInfo) {
        let of_queue = self.counts.entry(info.queue().id()).or_default();
        debug_assert!(*of_queue > 0, "the partition is not idle");
        *of_queue -= 1;
        self.count -= 1;
        self.removed.push(info.topic_partition().clone());
    }

    /// Passes the removals on to `session`, which other threads cannot use.
    pub(super) fn release_removed(&mut self, session: &mut FetchSession) {
        self.removed.drain(..).for_each(|it| session.release(it));
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn count_of(&self, queue: QueueId) -> usize {
        self.counts.get(&queue).copied().unwrap_or(0)
    }
}
