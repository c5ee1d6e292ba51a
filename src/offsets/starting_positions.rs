//! Finds where newly assigned partitions start.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::config::{AutoOffsetReset, OffsetsStorage};
use crate::context::Context;
use crate::coordination::ConsumerThreadId;
use crate::events::Event;
use crate::fetch::{ChunkQueue, PartitionState, PartitionTopicInfo};
use crate::offsets::offset_store::StartOffset;
use crate::offsets::owned_partitions::{OwnedPartition, OwnedPartitions};

/// A partition, the thread that it is for, and that thread's queue.
pub(crate) type Share = (TopicPartition, ConsumerThreadId, Arc<ChunkQueue>);

/// Creates assignments from stored offsets.
pub(crate) struct StartingPositions<'a> {
    pub(crate) context: &'a Context,
    /// The previous assignment, after its release.
    pub(crate) before: &'a OwnedPartitions,
    /// The session under which the member owns the partitions. `None` outside the group.
    pub(crate) session: Option<i64>,
    /// Topics that were deleted and created again while the member was running. Their stored offsets are invalid.
    pub(crate) renewed_topics: &'a BTreeSet<String>,
}

impl StartingPositions<'_> {
    /// Creates the partitions of the next assignment, which start at the `stored` offsets.
    pub(crate) fn create_partitions(
        &self,
        shares: Vec<Share>,
        mut stored: HashMap<TopicPartition, StartOffset>,
    ) -> OwnedPartitions {
        let config = &self.context.config;
        // ZooKeeper shows whether an offset is older than its topic.
        let is_store_dated = config.offsets_storage() == OffsetsStorage::ZooKeeper;
        let mut owned = OwnedPartitions {
            generation: self.before.generation.saturating_add(1),
            session: self.session,
            partitions: BTreeMap::new(),
            former: Vec::new(),
        };
        let mut renewed = Vec::new();
        for (partition, thread, queue) in shares {
            let start = match stored.remove(&partition) {
                // Another member has already read a part of the new topic.
                Some(StartOffset::At(offset)) if is_store_dated && offset > 0 => {
                    Some(StartOffset::At(offset))
                }
                _ if self.renewed_topics.contains(partition.topic()) => Some(StartOffset::First),
                stored => stored,
            };
            let (offset, rule) = match start {
                Some(StartOffset::At(offset)) => (Some(offset), None),
                Some(StartOffset::First) => {
                    renewed.push(partition.clone());
                    (None, Some(AutoOffsetReset::Smallest))
                }
                Some(StartOffset::Unusable) => (None, Some(AutoOffsetReset::None)),
                // The partition must know this rule, because it applies even during a pause.
                None if config.auto_offset_reset() == AutoOffsetReset::Largest => {
                    (None, Some(AutoOffsetReset::Largest))
                }
                None => (None, None),
            };
            let state = PartitionState::new(offset).with_rule(rule);
            let info = PartitionTopicInfo::new(partition.clone(), queue, state);
            let of_thread = OwnedPartition { info, thread };
            owned.partitions.insert(partition, of_thread);
        }
        if !renewed.is_empty() {
            let partitions = renewed;
            self.context
                .events
                .send(Event::TopicRecreated { partitions });
        }
        owned
    }
}
