//! Lets streams without a group outlast their topics, as the tail of `kzc consume` does.
//!
//! The tail waits for a missing or denied topic. It *drops* the partitions of a deleted topic, so that they no longer
//! count as unread. It reads a topic that is created again from its first message.
//!
//! A starting cluster can omit a topic for long enough to look deleted. So we keep the dropped partitions, and continue
//! at their positions unless the topic returns with another stamp. Without a stamp, a partition starts again only if
//! the leader rejects its position.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::coordination::TopicCount;
use crate::events::Event;
use crate::group::delivery::Delivery;
use crate::group::reported_problems::{ReportedProblems, absence_events};
use crate::net::ClusterView;
use crate::offsets::{OwnedPartition, OwnedPartitions};
use crate::queue::PartitionTopicInfo;
use crate::sync;
use crate::topics::{Sighting, Sightings, TopicChange, TopicHistory, TopicStamp};

type Partitions = BTreeMap<TopicPartition, OwnedPartition>;

/// The topics that a tail does not read at present.
pub(super) struct TailTopics {
    /// How long a topic must be missing to count as deleted. `None` with ZooKeeper, whose list is always whole.
    grace_period: Option<Duration>,
    last_update: Instant,
    /// The missing and denied topics of the last response.
    absent: Sightings,
    problems: ReportedProblems,
    dropped: BTreeMap<String, Partitions>,
}

impl TailTopics {
    pub(super) fn new(grace_period: Option<Duration>) -> Self {
        Self {
            grace_period,
            last_update: sync::now(),
            absent: Sightings::new(),
            problems: ReportedProblems::default(),
            dropped: BTreeMap::new(),
        }
    }

    /// Returns whether a topic may have appeared or vanished. With ZooKeeper, a watch reports that instead.
    pub(super) fn is_check_due(&self, owned: &OwnedPartitions, view: &ClusterView) -> bool {
        let has_error = |partition: &TopicPartition| {
            view.topic(partition.topic())
                .is_some_and(|it| it.error.is_some())
        };
        // A filter without a match has no absent name, and no partition.
        let awaits_topic = !self.absent.is_empty() || owned.partitions.is_empty();
        self.grace_period
            .is_some_and(|it| sync::now() >= self.last_update + it)
            && (awaits_topic || owned.partitions.keys().any(has_error))
    }

    /// Reports absent topics, and drops deleted and replaced ones. Returns whether the fetchers need an update.
    ///
    /// Removes a replaced topic from `stamps`, so that the caller adds it like a new one.
    pub(super) fn update(
        &mut self,
        found: &Sightings,
        followed: &TopicCount,
        stamps: &mut BTreeMap<String, TopicStamp>,
        delivery: &Delivery,
    ) -> bool {
        self.last_update = sync::now();
        // Only the history, because `report_topics` would stop the partitions of a missing topic for good.
        let mut absent = found.clone();
        absent.retain(|_, it| !it.exists());
        let grace_period = self.grace_period.unwrap_or_default();
        delivery
            .topics
            .with(|it| it.on_sightings(&absent, grace_period, sync::now()));
        // The report of a named topic requests all topics, so we do not repeat it for each check.
        if absent != self.absent || followed.regex().is_some() {
            let all = || delivery.session.topics(&delivery.shutdown_begun);
            let events = absence_events(followed, absent.len() < found.len(), found, all);
            self.problems.update(events, &delivery.context);
        }
        self.absent = absent;

        let before = delivery.owned();
        let stopped = before.infos().filter(|it| is_stopped(it));
        let stopped = BTreeSet::from_iter(stopped.map(|it| it.topic_partition().topic()));
        let mut partitions = before.partitions.clone();
        let mut has_changed = false;
        for (topic, sighting) in found {
            let known = stamps.get(topic).copied().unwrap_or_default();
            let is_replaced =
                TopicStamp::differ(known, sighting.stamp()) || stopped.contains(topic.as_str());
            let change = |it: &mut TopicHistory| it.change_since(topic, TopicStamp::Unknown);
            let is_deleted = delivery.topics.with(change) == Some(TopicChange::Deleted);
            if is_replaced || (is_deleted && !sighting.exists()) {
                has_changed |= self.drop_topic(topic, &mut partitions);
            }
            if is_replaced {
                stamps.remove(topic);
            }
            if sighting.exists()
                && let Some(old) = self.dropped.remove(topic)
            {
                has_changed = true;
                if is_replaced || old.values().any(|it| is_stopped(&it.info)) {
                    report_replaced(topic, sighting, &old, delivery);
                } else {
                    restore(old, stamps.contains_key(topic), &mut partitions);
                }
            }
        }
        if has_changed {
            delivery
                .committer
                .publish(|it| Arc::new(it.followed_by(partitions)));
        }
        has_changed
    }

    /// Takes the partitions of `topic` out of `partitions`. Returns whether there were any.
    fn drop_topic(&mut self, topic: &str, partitions: &mut Partitions) -> bool {
        let dropped: Partitions;
        (dropped, *partitions) = mem::take(partitions)
            .into_iter()
            .partition(|(it, _)| it.topic() == topic);
        if dropped.is_empty() {
            return false;
        }
        self.dropped.insert(topic.to_owned(), dropped);
        true
    }
}

/// Returns whether a fetcher has found another topic in the place of this partition.
fn is_stopped(info: &Arc<PartitionTopicInfo>) -> bool {
    info.with_state(|state| state.commits.is_deleted())
}

/// Continues the `old` partitions of a topic that is listed again. Without a stamp, it may be another topic.
fn restore(old: Partitions, has_stamp: bool, partitions: &mut Partitions) {
    if !has_stamp {
        for partition in old.values() {
            partition.info.with_state(|state| state.doubt_position());
        }
    }
    partitions.extend(old);
}

/// Stops the `old` partitions of a topic, and warns that the tail continues in its successor.
fn report_replaced(topic: &str, successor: &Sighting, old: &Partitions, delivery: &Delivery) {
    for partition in old.values() {
        partition
            .info
            .with_state(|state| state.end_topic(TopicChange::Deleted));
    }
    let numbers = successor.partitions().iter();
    let partitions = numbers.map(|it| TopicPartition::new(topic, *it)).collect();
    delivery
        .context
        .events
        .send(Event::TopicRecreated { partitions });
}
