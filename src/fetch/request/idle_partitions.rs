//! The partitions of a fetcher that have caught up with their logs.

use std::collections::HashMap;

use indexmap::IndexSet;

use crate::cluster::TopicPartition;
use crate::net::FetchSession;
use crate::queue::{PartitionTopicInfo, QueueId};

/// The partitions that are part of each request, through the [`FetchSession`], without any work for them.
#[derive(Default)]
pub(super) struct IdlePartitions {
    partitions: IndexSet<TopicPartition>,
    counts: HashMap<QueueId, usize>,
    /// The partitions that are not idle any more, but are still kept by the session.
    removed: Vec<TopicPartition>,
}

impl IdlePartitions {
    pub(super) fn add(&mut self, info: &PartitionTopicInfo) {
        self.partitions.insert(info.topic_partition().clone());
        *self.counts.entry(info.queue().id()).or_default() += 1;
    }

    pub(super) fn remove(&mut self, info: &PartitionTopicInfo) {
        let removed = self.partitions.swap_take(info.topic_partition());
        debug_assert!(removed.is_some(), "the partition is not idle");
        self.counts
            .entry(info.queue().id())
            .and_modify(|it| *it -= 1);
        self.removed.extend(removed);
    }

    /// Passes the removals on to `session`, which other threads cannot use.
    pub(super) fn release_removed(&mut self, session: &mut FetchSession) {
        self.removed.drain(..).for_each(|it| session.release(it));
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    pub(super) fn count(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn count_of(&self, queue: QueueId) -> usize {
        self.counts.get(&queue).copied().unwrap_or(0)
    }
}
