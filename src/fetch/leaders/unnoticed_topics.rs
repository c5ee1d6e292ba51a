//! Finds topics that were created again while their partitions have kept the old offsets.
//!
//! The reader only gets a warning. A new start would undo the application's seeks, drop its queued messages, and hide
//! the error of `auto.offset.reset=none`. The ids come from metadata that the reader requests anyway.

use std::collections::BTreeMap;

use crate::cluster::TopicId;
use crate::topics::TopicStamp;

/// The last id of each topic whose partitions cannot notice a new topic of that name.
#[derive(Debug, Default)]
pub(super) struct UnnoticedTopics(BTreeMap<String, Option<TopicId>>);

impl UnnoticedTopics {
    /// Records the `id` with which a partition gets its fetcher. Only the first call for a topic has an effect.
    pub(super) fn watch(&mut self, topic: &str, id: Option<TopicId>) {
        self.0.entry(topic.to_owned()).or_insert(id);
    }

    /// Records the present ids. Returns the topics that were created again since the last call.
    pub(super) fn take_recreated(
        &mut self,
        id_of: impl Fn(&str) -> Option<TopicId>,
    ) -> Vec<String> {
        let mut recreated = Vec::new();
        for (topic, known) in &mut self.0 {
            let id = id_of(topic);
            if TopicStamp::differ(*known, id) {
                recreated.push(topic.clone());
            }
            // Between its deletion and its creation, the topic has no id.
            *known = id.or(*known);
        }
        recreated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_other_id_is_reported_once() {
        // The id 0 is unknown.
        for (label, ids, expected) in [
            ("unchanged", [1, 1, 1, 1], 0),
            ("briefly missing", [1, 0, 1, 1], 0),
            ("brokers upgraded", [0, 0, 1, 1], 0),
            ("replaced", [1, 2, 2, 2], 1),
            ("deleted, then created", [1, 0, 2, 2], 1),
            ("replaced twice", [1, 2, 3, 3], 2),
        ] {
            let mut topics = UnnoticedTopics::default();
            let mut recreated = Vec::new();
            for id in ids.map(TopicId::new) {
                topics.watch("orders", id);
                recreated.extend(topics.take_recreated(|_| id));
            }
            assert_eq!(recreated, vec!["orders"; expected], "{label}");
        }
    }
}
