//! The input and the result of a partition assignment.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::coordination::consumer_id::ConsumerThreadId;
use crate::coordination::topic_count::TopicCount;
use crate::error::Error;

/// Assigns partitions to threads. All members compute the same result from the same input.
pub(crate) trait PartitionAssignor: Send + Sync {
    /// Whether each topic is assigned separately, so that a member needs only its own topics.
    fn is_by_topic(&self) -> bool;

    /// Assigns each partition whose topic has subscribers.
    ///
    /// # Errors
    ///
    /// [`Error::SubscriptionsDiffer`] if the strategy requires equal subscriptions.
    fn assign(&self, context: &AssignmentContext) -> Result<Assignment, Error>;
}

/// The input of an assignment. All lists are sorted and have no duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AssignmentContext {
    topics: BTreeMap<String, TopicContext>,
}

/// The partitions and subscribers of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicContext {
    /// Numerical order; empty if the topic does not exist.
    pub(crate) partitions: Vec<i32>,
    /// The order of Java strings.
    pub(crate) consumers: Vec<ConsumerThreadId>,
}

impl AssignmentContext {
    /// Combines the topics in `partitions` with the threads that subscribe to them.
    pub(crate) fn new<'a>(
        partitions: impl IntoIterator<Item = (String, Vec<i32>)>,
        members: impl IntoIterator<Item = (&'a str, &'a TopicCount)>,
    ) -> Self {
        let mut topics = BTreeMap::<String, TopicContext>::new();
        for (topic, numbers) in partitions {
            topics.entry(topic).or_default().partitions = numbers;
        }
        for (member, count) in members {
            let member: Arc<str> = member.into();
            for (topic, context) in &mut topics {
                let thread = |n| ConsumerThreadId::new(Arc::clone(&member), n);
                context
                    .consumers
                    .extend((0..count.streams(topic)).map(thread));
            }
        }
        for context in topics.values_mut() {
            context.partitions.sort_unstable();
            context.partitions.dedup();
            context.consumers.sort();
            context.consumers.dedup();
        }
        Self { topics }
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = (&str, &TopicContext)> {
        self.topics
            .iter()
            .map(|(topic, context)| (topic.as_str(), context))
    }
}

/// The result for all members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) owners: BTreeMap<TopicPartition, ConsumerThreadId>,
    /// The threads without a partition, with their topics. Each deserves a warning.
    pub(crate) idle: Vec<(String, ConsumerThreadId)>,
}

impl Assignment {
    /// Returns the partitions of one member, sorted by topic and number.
    pub(crate) fn of_member(&self, member: &str) -> Vec<(TopicPartition, ConsumerThreadId)> {
        self.owners
            .iter()
            .filter(|(_, thread)| thread.member() == member)
            .map(|(partition, thread)| (partition.clone(), thread.clone()))
            .collect()
    }

    #[cfg(test)]
    /// Returns the partitions of one thread, sorted by topic and number.
    pub(crate) fn of_thread(&self, thread: &ConsumerThreadId) -> Vec<TopicPartition> {
        self.owners
            .iter()
            .filter(|(_, owner)| *owner == thread)
            .map(|(partition, _)| partition.clone())
            .collect()
    }
}

/// Members for the tests of all assignors.
#[cfg(test)]
pub(super) mod test_members {
    use crate::coordination::topic_count::TopicCount;

    pub(crate) type Members = Vec<(String, TopicCount)>;

    /// Creates members from their names, topics and numbers of threads.
    pub(crate) fn members(counts: &[(&str, &[(&str, usize)])]) -> Members {
        let owned = |(topic, n): &(&str, usize)| ((*topic).to_owned(), *n);
        counts
            .iter()
            .map(|(member, topics)| {
                let count = TopicCount::fixed(topics.iter().map(owned)).unwrap();
                ((*member).to_owned(), count)
            })
            .collect()
    }
}
