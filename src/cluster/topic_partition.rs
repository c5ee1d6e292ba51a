//! The name of a partition.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// A partition of a topic, with the text form `topic/partition`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[doc(alias = "TopicAndPartition")]
pub struct TopicPartition {
    topic: Arc<str>,
    partition: i32,
}

impl TopicPartition {
    /// Creates the name of a partition.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        Self {
            topic: topic.into(),
            partition,
        }
    }

    /// Returns the name of the topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns the number of the partition, from 0.
    pub fn partition(&self) -> i32 {
        self.partition
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

/// Returns the topics of `partitions`, sorted and each once.
pub(crate) fn topic_names<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> Vec<String> {
    let topics: BTreeSet<_> = partitions.into_iter().map(TopicPartition::topic).collect();
    topics.into_iter().map(str::to_owned).collect()
}
