//! Undoes commits to ZooKeeper that have arrived after their topic was created again.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::TopicPartition;
use crate::coordination::OffsetRegistry;
use crate::error::Error;
use crate::topics::{Incarnation, TopicStamp};

/// Offsets that were sent since the last check of their topics.
///
/// A write cannot depend on the creation of another node, so a check must follow it.
#[derive(Default)]
pub(super) struct UncheckedWrites {
    topics: BTreeMap<String, TopicStamp>,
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
        self.offsets
            .retain(|partition, _| is_deleted.get(partition.topic()) != Some(&false));
        let suspects = self
            .offsets
            .keys()
            .filter(|it| is_deleted.contains_key(it.topic()));
        let suspects = Vec::from_iter(suspects.cloned());
        let undone = self.delete_late(&suspects, nodes).unwrap_or_else(|error| {
            log::warn!(
                "offsets of a deleted topic may apply to a new one: {}; correct them with `kzc groups reset-offsets`",
                error.chain()
            );
            Vec::new()
        });
        if self.offsets.is_empty() {
            self.topics.clear();
        }
        undone
    }

    /// Unlike offset 0, a missing node lets the next owner report the new topic.
    fn delete_late(
        &mut self,
        suspects: &[TopicPartition],
        nodes: &OffsetRegistry,
    ) -> Result<Vec<TopicPartition>, Error> {
        let seen = nodes.read(suspects)?;
        let is_late = |partition: &&TopicPartition| {
            seen.get(*partition)
                .zip(self.offsets.get(*partition))
                .is_some_and(|(seen, sent)| {
                    let is_ours = matches!(seen.stored, Ok(Some(it)) if sent.contains(&it));
                    let known = self
                        .topics
                        .get(partition.topic())
                        .copied()
                        .unwrap_or_default();
                    let is_new = seen.topic.compare(known) == Incarnation::Later;
                    is_ours && is_new && !seen.is_of_earlier_topic
                })
        };
        let late = Vec::from_iter(suspects.iter().filter(is_late).cloned());
        nodes.delete(&late)?;
        self.offsets
            .retain(|partition, _| !seen.contains_key(partition));
        Ok(late)
    }
}
