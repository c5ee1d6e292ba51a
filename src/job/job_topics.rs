//! Detects that a topic of a job was deleted, also if it exists again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::cluster::TopicId;

/// What distinguishes a topic from others of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicStamp {
    /// The ZooKeeper transaction that created it, and its time. A wiped ZooKeeper can repeat the number.
    Created(i64, Option<i64>),
    Id(TopicId),
    /// The brokers are older than 2.8, and there is no ZooKeeper.
    Unknown,
    /// An ACL hides the topic, or that it was deleted.
    Hidden,
}

/// The topics to which the ends of a job belong.
#[derive(Debug, Default)]
pub(super) struct JobTopics {
    /// The first known stamp of each topic.
    stamps: BTreeMap<String, TopicStamp>,
    /// Since when all responses have lacked a topic.
    missing_since: BTreeMap<String, Instant>,
}

impl JobTopics {
    /// Records the stamp of an existing topic. Returns whether it belongs to a later topic than that of the job.
    pub(super) fn is_replaced(&mut self, topic: &str, stamp: TopicStamp) -> bool {
        self.missing_since.remove(topic);
        match (self.stamps.get(topic), stamp) {
            (_, TopicStamp::Hidden) => false,
            (None | Some(TopicStamp::Unknown), _) => {
                self.stamps.insert(topic.to_owned(), stamp);
                false
            }
            // A server that lags can return an earlier topic.
            (Some(&TopicStamp::Created(first, first_time)), TopicStamp::Created(now, time)) => {
                now > first || time > first_time
            }
            (Some(TopicStamp::Id(first)), TopicStamp::Id(now)) => now != *first,
            (Some(_), _) => false,
        }
    }

    /// Records which of the `requested` topics were `found`, and returns the deleted ones.
    ///
    /// A starting broker omits topics for a moment, so a topic must be missing for as long as `patience`.
    pub(super) fn find_deleted(
        &mut self,
        requested: &[String],
        found: &BTreeMap<String, TopicStamp>,
        patience: Duration,
        now: Instant,
    ) -> BTreeSet<String> {
        let is_deleted = |topic: &&String| match found.get(*topic) {
            Some(stamp) => self.is_replaced(topic, *stamp),
            None => {
                let since = *self.missing_since.entry((*topic).clone()).or_insert(now);
                now > since + patience
            }
        };
        requested.iter().filter(is_deleted).cloned().collect()
    }

    /// Returns whether a check can distinguish the topic from a later one.
    pub(super) fn has_stamp(&self, topic: &str) -> bool {
        self.stamps
            .get(topic)
            .is_some_and(|it| *it != TopicStamp::Unknown)
    }

    pub(super) fn id(&self, topic: &str) -> Option<TopicId> {
        match self.stamps.get(topic)? {
            TopicStamp::Id(id) => Some(*id),
            TopicStamp::Created(..) | TopicStamp::Unknown | TopicStamp::Hidden => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_transaction_or_time_is_another_topic() {
        let mut topics = JobTopics::default();
        let stamps = [(7, 100), (7, 100), (5, 90), (8, 100), (7, 101), (3, 101)];
        let stamps = stamps.map(|(number, time)| TopicStamp::Created(number, Some(time)));
        let replaced = stamps.map(|it| topics.is_replaced("orders", it));
        assert_eq!(replaced, [false, false, false, true, true, true]);
    }

    #[test]
    fn a_topic_that_is_missing_for_a_moment_is_not_deleted() {
        let (mut topics, began) = (JobTopics::default(), Instant::now());
        let (names, second) = ([String::from("orders")], Duration::from_secs(1));
        let existing = BTreeMap::from([(names[0].clone(), TopicStamp::Unknown)]);
        let missing = BTreeMap::new();
        let checks = [
            (0, &missing),
            (1, &existing),
            (3, &missing),
            (4, &missing),
            (6, &missing),
        ];
        let deleted = checks.map(|(time, found)| {
            topics
                .find_deleted(&names, found, 2 * second, began + time * second)
                .len()
        });
        assert_eq!(deleted, [0, 0, 0, 0, 1]);
    }
}
