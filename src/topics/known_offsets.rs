//! Notices that offsets of the group have vanished.
//!
//! A member that has begun its group starts at the end of a log without a report, as a new group expects. If it later
//! misses an offset that it has known, the group is not new, and the same start skips messages.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;

/// The stored offsets of the partitions that the member has released, by topic.
#[derive(Debug, Default)]
pub(crate) struct KnownOffsets(BTreeMap<String, TopicOffsets>);

#[derive(Debug, Default)]
struct TopicOffsets {
    last: BTreeMap<i32, i64>,
    /// Applies to the whole topic, because the offsets of other owners usually vanish too.
    has_vanished: bool,
}

impl KnownOffsets {
    /// Records the stored `offset` of a partition that the member has released.
    pub(crate) fn on_release(&mut self, partition: &TopicPartition, offset: i64) {
        let topic = self.0.entry(partition.topic().to_owned()).or_default();
        topic.last.insert(partition.partition(), offset);
    }

    /// Records that the group has no offset for a newly assigned partition.
    pub(crate) fn on_missing(&mut self, partition: &TopicPartition) {
        if let Some(topic) = self.0.get_mut(partition.topic()) {
            topic.has_vanished |= topic.last.contains_key(&partition.partition());
        }
    }

    /// Returns the stored offset at the last release of a partition.
    pub(crate) fn last(&self, partition: &TopicPartition) -> Option<i64> {
        self.0
            .get(partition.topic())?
            .last
            .get(&partition.partition())
            .copied()
    }

    /// Whether any known offset of the topic has vanished.
    pub(crate) fn has_vanished(&self, topic: &str) -> bool {
        self.0.get(topic).is_some_and(|it| it.has_vanished)
    }

    pub(super) fn forget(&mut self, topic: &str) {
        self.0.remove(topic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_offset_can_vanish() {
        let mut offsets = KnownOffsets::default();
        offsets.on_release(&TopicPartition::new("orders", 0), 5);
        // In a new group, one partition has an offset before the others.
        offsets.on_missing(&TopicPartition::new("orders", 1));
        offsets.on_missing(&TopicPartition::new("bills", 0));
        assert!(!offsets.has_vanished("orders"));
        offsets.on_missing(&TopicPartition::new("orders", 0));
        assert!(offsets.has_vanished("orders"));
        assert!(!offsets.has_vanished("bills"));
    }
}
