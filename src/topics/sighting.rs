//! What one response shows of a topic.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::topics::stamp::TopicStamp;

/// The result of a request for some topics, by their names.
pub(crate) type Sightings = BTreeMap<String, Sighting>;

/// What ZooKeeper or a broker has reported of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sighting {
    Present {
        stamp: TopicStamp,
        /// Sorted.
        partitions: Vec<i32>,
    },
    /// The node of the topic has no usable list of partitions.
    Unreadable {
        stamp: TopicStamp,
        reason: String,
    },
    Missing,
    /// An ACL hides the topic, or that it was deleted.
    Denied,
}

impl Sighting {
    /// Whether the topic is known to exist.
    pub(crate) fn exists(&self) -> bool {
        matches!(self, Self::Present { .. } | Self::Unreadable { .. })
    }

    pub(crate) fn stamp(&self) -> TopicStamp {
        match self {
            Self::Present { stamp, .. } | Self::Unreadable { stamp, .. } => *stamp,
            Self::Missing | Self::Denied => TopicStamp::Unknown,
        }
    }

    /// Whether the topic is present without this partition.
    pub(crate) fn lacks(&self, partition: i32) -> bool {
        matches!(self, Self::Present { partitions, .. } if partitions.binary_search(&partition).is_err())
    }

    pub(crate) fn first_omitted(&self) -> Option<i32> {
        first_omitted(self.partitions().iter().copied())
    }

    pub(crate) fn partitions(&self) -> &[i32] {
        match self {
            Self::Present { partitions, .. } => partitions,
            Self::Unreadable { .. } | Self::Missing | Self::Denied => &[],
        }
    }
}

/// Returns the first number that the sorted `partitions` of a topic skip.
///
/// The brokers omit a partition while their cluster starts, and if it has never had a leader.
pub(crate) fn first_omitted(partitions: impl Iterator<Item = i32>) -> Option<i32> {
    let (expected, _) = (0..).zip(partitions).find(|(expected, it)| it > expected)?;
    Some(expected)
}

/// Returns the partitions of each topic, as an assignor needs them.
pub(crate) fn partition_lists(sightings: &Sightings) -> BTreeMap<String, Vec<i32>> {
    let all = sightings.iter();
    all.map(|(topic, it)| (topic.clone(), it.partitions().to_vec()))
        .collect()
}

/// Returns the partitions of all topics, sorted.
pub(crate) fn partitions_of(sightings: &Sightings) -> Vec<TopicPartition> {
    let all = sightings.iter().flat_map(|(topic, sighting)| {
        let numbers = sighting.partitions().iter();
        numbers.map(|number| TopicPartition::new(topic.as_str(), *number))
    });
    all.collect()
}
