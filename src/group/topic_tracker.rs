//! Applies the changes of topics to the partitions and the job of a member.
//!
//! A *sighting* is what one response shows of a topic. [`TopicHistory`] concludes from the sightings whether a topic
//! was deleted, or *recreated* under the same name. This file decides which partitions must stop then.
//!
//! Suppose we read partitions 0 to 3, and the topic is recreated with 2 partitions. If the brokers send topic ids, the
//! fetchers of 0 and 1 notice the new id and continue in the new topic, so only 2 and 3 stop. If only ZooKeeper shows
//! the change, all four stop, and the next rebalance starts the new topic.

use std::sync::Arc;
use std::time::Duration;

use crate::job::{Job, ReportTopics};
use crate::offsets::Committer;
use crate::sync::{self, Mutex};
use crate::topics::{Sightings, TopicChange, TopicHistory};

/// The history of a connector's topics under a lock. All threads report their sightings here.
pub(crate) struct TopicTracker {
    history: Mutex<TopicHistory>,
    committer: Arc<Committer>,
}

impl TopicTracker {
    pub(crate) fn new(committer: Arc<Committer>) -> Self {
        let history = Mutex::default();
        Self { history, committer }
    }

    /// Records sightings, stops the partitions of deleted topics, and notifies the batch `job`.
    ///
    /// A starting broker omits topics for a moment, so a missing topic counts as deleted only after `grace_period`.
    pub(crate) fn apply(&self, sightings: &Sightings, grace_period: Duration, job: Option<&Job>) {
        let mut history = self.history.lock();
        history.on_sightings(sightings, grace_period, sync::now());
        let owned = self.committer.owned();
        for info in owned.with_released() {
            let partition = info.topic_partition();
            let Some(sighting) = sightings.get(partition.topic()) else {
                continue;
            };
            info.with_state(|state| {
                match history.change_since(partition.topic(), state.identity.stamp()) {
                    // A denial can end, and fewer partitions alone may only mean that a broker has old metadata.
                    None | Some(TopicChange::Denied | TopicChange::Shrunk(_)) => {}
                    Some(TopicChange::Deleted) => state.end_topic(TopicChange::Deleted),
                    Some(TopicChange::Recreated) if state.identity.id().is_some() => {
                        // The fetcher switches to the new topic by itself, but only if that topic has the partition.
                        if sighting.lacks(partition.partition()) {
                            state.end_topic(TopicChange::Deleted);
                        }
                    }
                    Some(TopicChange::Recreated) => {
                        // This makes the last commit reset the group's offset for the new topic. An application that
                        // has chosen its partitions by hand is no member of the group, so it must not do that.
                        if !owned.is_chosen() {
                            state.end_topic(TopicChange::Recreated);
                        }
                    }
                }
            });
        }
        if let Some(job) = job {
            job.on_topics(sightings.keys(), &history);
        }
    }

    /// Returns [`apply`](Self::apply) as a callback for the threads of a job, whose layer cannot name this type.
    pub(crate) fn for_job(self: &Arc<Self>, grace_period: Duration) -> Arc<ReportTopics> {
        let tracker = Arc::clone(self);
        Arc::new(move |found, job| tracker.apply(found, grace_period, Some(job)))
    }

    /// Calls the history under its lock.
    pub(crate) fn with<T>(&self, call: impl FnOnce(&mut TopicHistory) -> T) -> T {
        call(&mut self.history.lock())
    }
}
