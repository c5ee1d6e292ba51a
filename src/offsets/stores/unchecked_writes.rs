//! Undoes commits to ZooKeeper that have arrived after their topic was created again.
//!
//! 1. A member checks that `orders` is still the topic that it has read, and sends offset 500.
//! 2. An operator deletes `orders`, and creates it again.
//! 3. The write arrives *late*. It is newer than the new topic, so the next owner would skip 500 new messages.
//!
//! ZooKeeper cannot make a write depend on the creation time of another node. So we check the topic again after the
//! write, and delete a late offset. Unlike offset 0, a missing node lets the next owner report the new topic.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::cluster::TopicPartition;
use crate::coordination::{OffsetRegistry, SeenOffset};
use crate::error::Error;
use crate::topics::{Incarnation, TopicStamp};

/// Offsets that were sent since the last check of their topics.
#[derive(Default)]
pub(super) struct UncheckedWrites {
    /// The topics for which the offsets were meant. A stamp distinguishes topics of the same name.
    topics: BTreeMap<String, TopicStamp>,
    /// All offsets that a node may have from us. Even a write that has failed can be stored.
    offsets: BTreeMap<TopicPartition, BTreeSet<i64>>,
}

impl UncheckedWrites {
    /// Records an offset of the topic with that `stamp`.
    pub(super) fn add(&mut self, partition: &TopicPartition, offset: i64, stamp: TopicStamp) {
        self.topics.insert(partition.topic().to_owned(), stamp);
        self.offsets
            .entry(partition.clone())
            .or_default()
            .insert(offset);
    }

    /// Deletes the offsets that would apply to a new topic, and returns their partitions.
    ///
    /// Keeps the writes that it cannot check, for the next call.
    pub(super) fn undo_late(&mut self, nodes: &OffsetRegistry) -> Vec<TopicPartition> {
        let topics = self.topics.iter().map(|(name, it)| (name.as_str(), *it));
        let is_deleted = nodes.are_deleted(topics.collect());
        let mut suspects = Vec::new();
        for (partition, sent) in mem::take(&mut self.offsets) {
            match is_deleted.get(partition.topic()) {
                // The topic is still the same, so forget the writes: they were in time.
                Some(false) => continue,
                // The topic is gone or was created again. Only the offset's node shows whether a write was late.
                Some(true) => suspects.push(partition.clone()),
                // The topic's node could not be read, so the next call checks it.
                None => {}
            }
            self.offsets.insert(partition, sent);
        }
        let undone = self.delete_late(&suspects, nodes).unwrap_or_else(|error| {
            log::warn!(
                "offsets of a deleted topic may apply to a new one: {}; once the topic exists again, \
                 stop the group, and reset it with `kzc groups reset-offsets` and --to-earliest",
                error.chain()
            );
            Vec::new()
        });
        if self.offsets.is_empty() {
            self.topics.clear();
        }
        undone
    }

    /// Deletes the late offsets among `suspects`, and returns their partitions. Forgets the writes that it has checked.
    fn delete_late(
        &mut self,
        suspects: &[TopicPartition],
        nodes: &OffsetRegistry,
    ) -> Result<Vec<TopicPartition>, Error> {
        let seen = nodes.read(suspects)?;
        let is_late = |partition: &&TopicPartition| {
            seen.get(*partition)
                .is_some_and(|node| self.has_late_write(partition, node))
        };
        let late = Vec::from_iter(suspects.iter().filter(is_late).cloned());
        nodes.delete(&late)?;
        self.offsets
            .retain(|partition, _| !seen.contains_key(partition));
        Ok(late)
    }

    /// Whether `node` has an offset that we sent for a deleted topic, and that a reader would apply to the new one.
    fn has_late_write(&self, partition: &TopicPartition, node: &SeenOffset) -> bool {
        let Some(sent) = self.offsets.get(partition) else {
            return false;
        };
        let is_ours = matches!(node.stored, Ok(Some(offset)) if sent.contains(&offset));
        let our_topic = self.topics.get(partition.topic()).copied();
        let is_recreated = node.topic.compare(our_topic.unwrap_or_default()) == Incarnation::Later;
        // A write from before the new topic is harmless, because each reader recognizes it as outdated.
        is_ours && is_recreated && !node.is_of_earlier_topic
    }
}
