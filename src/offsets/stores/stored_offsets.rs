//! The stored offsets of an assignment.

use std::collections::{BTreeSet, HashMap};

use crate::cluster::{LogOrigin, TopicPartition};
use crate::topics::{Incarnation, Sightings, TopicStamp};

/// The start of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StartOffset {
    /// At the stored offset. A negative one counts as none.
    At(i64),
    /// At the first message, because the stored offset belongs to a deleted topic of the same name. A member that has
    /// read the new topic already can keep its position instead.
    First,
    /// Nowhere until a seek, because the stored value is not an offset.
    Unusable,
}

impl StartOffset {
    /// Returns the stored offset, if it is one of this log.
    pub(crate) fn number(self) -> Option<i64> {
        match self {
            Self::At(offset) => Some(offset),
            Self::First | Self::Unusable => None,
        }
    }
}

/// The offsets of a group for some partitions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredOffsets {
    /// Omits partitions without an offset. `auto.offset.reset` applies to these.
    pub(crate) offsets: HashMap<TopicPartition, StartOffset>,
    /// The data that a commit of the same offset must store with it. Empty for ZooKeeper.
    pub(crate) origins: HashMap<TopicPartition, LogOrigin>,
    /// Partitions without an offset that were added after the group had begun to read their topic.
    pub(crate) added: BTreeSet<TopicPartition>,
    /// Partitions whose offset is known to belong to the present topic of that name.
    pub(crate) current: BTreeSet<TopicPartition>,
    /// The topics just before the request for the offsets. Empty for ZooKeeper.
    pub(crate) topics: Sightings,
    /// The topics just after the request to ZooKeeper. Empty for Kafka.
    pub(crate) stamps: HashMap<String, TopicStamp>,
}

impl StoredOffsets {
    /// Whether the store has found the topic with this `stamp` when it read the offset of `partition`.
    pub(in crate::offsets) fn is_present_topic(
        &self,
        partition: &TopicPartition,
        stamp: TopicStamp,
    ) -> bool {
        let found = match stamp {
            TopicStamp::Id(_) => self.origins.get(partition).map(|it| it.topic_id.into()),
            _ => self.stamps.get(partition.topic()).copied(),
        };
        found.is_some_and(|it| stamp.compare(it) == Incarnation::Same)
    }

    /// Adds the offsets of a second store. The larger ones count, because some members update only one store.
    ///
    /// [`StartOffset::Unusable`] is larger than any offset.
    pub(in crate::offsets) fn merged(mut self, other: Self) -> Self {
        for (partition, offset) in other.offsets {
            if self.offsets.get(&partition) < Some(&offset) {
                if let Some(origin) = self.origins.get_mut(&partition) {
                    origin.leader_epoch = None;
                }
                self.offsets.insert(partition, offset);
            }
        }
        self.added.extend(other.added);
        self.stamps.extend(other.stamps);
        self
    }
}

impl FromIterator<(TopicPartition, StartOffset)> for StoredOffsets {
    fn from_iter<T: IntoIterator<Item = (TopicPartition, StartOffset)>>(offsets: T) -> Self {
        Self {
            offsets: offsets.into_iter().collect(),
            ..Self::default()
        }
    }
}
