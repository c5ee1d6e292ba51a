//! Translates between the names of topics and the ids that replace them in a frame (KIP-516).

use std::collections::HashMap;
use std::sync::Arc;

use crate::cluster::{TopicId, TopicPartition};

/// Begins the alias of a topic whose name is unknown. No name has this character.
const ALIAS: char = '#';

/// The topic ids of some partitions.
///
/// Each partition has its own, because they follow a recreated topic one by one. An id outside the table is decoded
/// as an *alias*, which is encoded as that id again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicTable {
    ids: HashMap<TopicPartition, TopicId>,
    names: HashMap<TopicId, Arc<str>>,
}

impl TopicTable {
    /// Sets the id of a partition. Returns `false` if another topic has it, so that a response would be ambiguous.
    pub(crate) fn insert(&mut self, partition: &TopicPartition, id: TopicId) -> bool {
        let name = self
            .names
            .entry(id)
            .or_insert_with(|| partition.topic().into());
        let is_unique = **name == *partition.topic();
        if is_unique {
            self.ids.insert(partition.clone(), id);
        }
        is_unique
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub(crate) fn id(&self, partition: &TopicPartition) -> Option<TopicId> {
        self.ids
            .get(partition)
            .copied()
            .or_else(|| Self::id_of_alias(partition.topic()))
    }

    pub(crate) fn id_of_alias(alias: &str) -> Option<TopicId> {
        TopicId::parse(alias.strip_prefix(ALIAS)?)
    }

    /// Returns the name of a topic, or else its alias.
    pub(super) fn name(&self, id: Option<TopicId>) -> Arc<str> {
        let name = id.and_then(|id| self.names.get(&id)).cloned();
        name.unwrap_or_else(|| format!("{ALIAS}{:032x}", id.map_or(0, TopicId::number)).into())
    }
}
