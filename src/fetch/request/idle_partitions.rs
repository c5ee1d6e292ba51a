//! The partitions of a fetcher that have caught up with their logs.

use std::collections::HashMap;
use std::mem;
use std::time::{Duration, Instant};

use indexmap::{Equivalent, IndexMap};

use crate::cluster::TopicPartition;
use crate::net::FetchSession;
use crate::partition::Ticket;
use crate::queue::{PartitionTopicInfo, QueueId};

/// The partitions that are part of each request, through the [`FetchSession`], without any work for them.
///
/// They reserve no room. A message set for one is queued if it fits, and is otherwise fetched again with a reservation.
pub(super) struct IdlePartitions {
    partitions: IndexMap<TopicPartition, IdlePartition>,
    counts: HashMap<QueueId, usize>,
    /// The partitions that are not idle any more, but are still kept by the session.
    removed: Vec<TopicPartition>,
    /// The number of the current request.
    request: u64,
    /// The time of that request.
    seen: Instant,
}

/// The standing request for an idle partition.
pub(super) struct IdlePartition {
    pub(super) ticket: Ticket,
    pub(super) fetch_size: i32,
    queue: QueueId,
    /// The last request whose response had the partition.
    confirmed: u64,
}

/// Finds a partition without an allocation. Has the same hash as a [`TopicPartition`].
#[derive(Hash)]
pub(super) struct PartitionKey<'a>(pub(super) &'a str, pub(super) i32);

impl Equivalent<TopicPartition> for PartitionKey<'_> {
    fn equivalent(&self, key: &TopicPartition) -> bool {
        (self.0, self.1) == (key.topic(), key.partition())
    }
}

impl IdlePartitions {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            partitions: IndexMap::new(),
            counts: HashMap::new(),
            removed: Vec::new(),
            request: 0,
            seen: now,
        }
    }

    /// Adds a partition that is not idle yet.
    pub(super) fn insert(&mut self, info: &PartitionTopicInfo, ticket: Ticket, fetch_size: i32) {
        let queue = info.queue().id();
        let idle = IdlePartition {
            ticket,
            fetch_size,
            queue,
            confirmed: 0,
        };
        self.partitions.insert(info.topic_partition().clone(), idle);
        *self.counts.entry(queue).or_default() += 1;
    }

    /// Returns `None` if the partition was not idle.
    pub(super) fn remove(&mut self, of: &TopicPartition) -> Option<IdlePartition> {
        let (of, idle) = self.partitions.swap_remove_entry(of)?;
        self.counts.entry(idle.queue).and_modify(|it| *it -= 1);
        self.removed.push(of);
        Some(idle)
    }

    /// Passes the removals on to `session`, which other threads cannot use.
    pub(super) fn release_removed(&mut self, session: &mut FetchSession) {
        self.removed.drain(..).for_each(|of| session.release(of));
    }

    /// Records a request at `now`. Returns the time since the previous one.
    pub(super) fn record_request(&mut self, now: Instant) -> Duration {
        self.request += 1;
        now.duration_since(mem::replace(&mut self.seen, now))
    }

    /// Records a response without messages for a log that ends at `end`. Returns whether the partition is idle there.
    pub(super) fn confirm(&mut self, key: &PartitionKey, end: i64) -> bool {
        let idle = self.partitions.get_mut(key);
        let idle = idle.filter(|it| it.ticket.offset == end);
        idle.map(|it| it.confirmed = self.request).is_some()
    }

    /// Returns the partitions that the response to the current request lacks.
    pub(super) fn unconfirmed(&self) -> Vec<TopicPartition> {
        let all = self.partitions.iter();
        let missing = all.filter(|(_, it)| it.confirmed != self.request);
        missing.map(|(of, _)| of.clone()).collect()
    }

    /// Returns the name of a partition, if it is idle.
    pub(super) fn name(&self, key: &PartitionKey) -> Option<TopicPartition> {
        Some(self.partitions.get_key_value(key)?.0.clone())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Returns the time of the last request.
    pub(super) fn seen(&self) -> Instant {
        self.seen
    }

    pub(super) fn count(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn count_of(&self, queue: QueueId) -> usize {
        self.counts.get(&queue).copied().unwrap_or(0)
    }
}
