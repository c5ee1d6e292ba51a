//! Decides which offset counts if a group has one in ZooKeeper, and another in Kafka.
//!
//! A group that has changed its `offsets.storage` leaves its old offsets behind. They can be the larger ones, for
//! example after a rewind, so only the settings of the members show where the group continues.

use crate::config::{ConsumerConfig, OffsetsStorage};

/// The storage from which the members of a group read their offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum UsedStorage {
    #[default]
    Unknown,
    ZooKeeper,
    Kafka,
    /// With dual commits, the larger offset counts.
    Both,
}

impl UsedStorage {
    /// Returns the storage of `group`. The default of `offsets.storage` applies only to the group of `config` itself.
    pub(super) fn of(group: &str, config: &ConsumerConfig) -> Self {
        if config.chosen_offsets_storage().is_none() && config.group_id() != group {
            return Self::Unknown;
        }
        match config.offsets_storage() {
            OffsetsStorage::ZooKeeper => Self::ZooKeeper,
            OffsetsStorage::Kafka if config.dual_commit_enabled() => Self::Both,
            OffsetsStorage::Kafka => Self::Kafka,
        }
    }

    /// Returns whether the members are known to write each commit to ZooKeeper.
    pub(super) fn has_current_znodes(self) -> bool {
        matches!(self, Self::ZooKeeper | Self::Both)
    }

    /// Returns the one of two different offsets at which a member starts.
    pub(super) fn choose(self, in_zookeeper: i64, in_kafka: i64) -> Option<i64> {
        match self {
            Self::Unknown => None,
            Self::ZooKeeper => Some(in_zookeeper),
            Self::Kafka => Some(in_kafka),
            Self::Both => Some(in_zookeeper.max(in_kafka)),
        }
    }
}
