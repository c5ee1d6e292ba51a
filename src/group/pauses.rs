//! Keeps partitions paused across rebalances.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::error::Error;
use crate::offsets::{Committer, OwnedPartitions};
use crate::queue::PartitionTopicInfo;
use crate::sync::Mutex;
use crate::topics::{Incarnation, TopicHistory};

/// The partitions that the application has paused.
///
/// A rebalance replaces each `PartitionTopicInfo`, so that cannot remember the pause.
#[derive(Default)]
pub(super) struct Pauses {
    /// The latest `PartitionTopicInfo` of each. It is revoked during a rebalance.
    ///
    /// Locked from the check of the ownership to the change, or the next assignment could miss the change.
    paused: Mutex<BTreeMap<TopicPartition, Arc<PartitionTopicInfo>>>,
}

impl Pauses {
    /// Pauses all of `partitions`, or none if one is not owned.
    pub(super) fn pause(
        &self,
        partitions: &[TopicPartition],
        owned: &OwnedPartitions,
    ) -> Result<(), Error> {
        let mut paused = self.paused.lock();
        let infos = partitions.iter().map(|it| owned.unrevoked(it, "pause"));
        for info in infos.collect::<Result<Vec<_>, _>>()? {
            info.pause();
            paused.insert(info.topic_partition().clone(), Arc::clone(info));
        }
        Ok(())
    }

    /// Resumes all of `partitions`, or none if one is neither paused nor owned.
    pub(super) fn resume(
        &self,
        partitions: &[TopicPartition],
        committer: &Committer,
    ) -> Result<(), Error> {
        let mut paused = self.paused.lock();
        let owned = committer.owned();
        for partition in partitions.iter().filter(|it| !paused.contains_key(it)) {
            owned.unrevoked(partition, "resume")?;
        }
        let infos = partitions.iter().filter_map(|it| paused.remove(it));
        infos.for_each(|info| info.resume());
        Ok(())
    }

    /// Pauses the partitions of a new assignment that were paused before. Forgets all other pauses.
    ///
    /// A recreated topic only has the name of the paused one.
    pub(super) fn restore(&self, next: &OwnedPartitions, topics: &TopicHistory) {
        self.paused.lock().retain(|partition, latest| {
            let (topic, stamp) = (
                partition.topic(),
                latest.with_state(|it| it.identity.stamp()),
            );
            // This partition can belong to the new topic already, while others still have the old one.
            let is_current = !topics.is_recreated(topic)
                || topics.stamp(topic).compare(stamp) == Incarnation::Same;
            let Some(info) = next.info(partition).filter(|_| is_current) else {
                return false;
            };
            info.pause();
            *latest = Arc::clone(info);
            true
        });
    }

    /// Forgets the pauses of all revoked partitions except `kept`, because other members get them.
    pub(super) fn keep_only<'a>(&self, kept: impl IntoIterator<Item = &'a TopicPartition>) {
        let kept: BTreeSet<&TopicPartition> = kept.into_iter().collect();
        self.paused.lock().retain(|it, _| kept.contains(it));
    }

    /// Forgets the pause of a revoked partition.
    pub(super) fn forget(&self, partition: &TopicPartition) {
        self.paused.lock().remove(partition);
    }

    /// Forgets all pauses. The partitions must be revoked.
    pub(super) fn clear(&self) {
        self.paused.lock().clear();
    }
}
