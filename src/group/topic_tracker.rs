//! Applies the changes of topics to the partitions and the job of a member.

use std::sync::Arc;
use std::time::Duration;

use crate::job::{Job, ReportTopics};
use crate::offsets::Committer;
use crate::queue::PartitionTopicInfo;
use crate::sync::{self, Mutex};
use crate::topics::{Sightings, TopicChange, TopicHistory};

/// The history of a connector's topics under a lock. All threads report their sightings here.
pub(crate) struct TopicTracker {
    history: Mutex<TopicHistory>,
    committer: Arc<Committer>,
}

impl TopicTracker {
    /// Records sightings, and ends the partitions of deleted topics. A missing topic is deleted after `patience`.
    pub(crate) fn report(&self, sightings: &Sightings, patience: Duration, job: Option<&Job>) {
        let mut history = self.history.lock();
        history.on_sightings(sightings, patience, sync::now());
        let owned = self.committer.owned();
        let is_sighted =
            |it: &&Arc<PartitionTopicInfo>| sightings.contains_key(it.topic_partition().topic());
        for info in owned.with_released().filter(is_sighted) {
            let topic = info.topic_partition().topic();
            let number = info.topic_partition().partition();
            let is_surplus = sightings.get(topic).is_some_and(|it| it.lacks(number));
            info.with_state(
                |state| match history.change_since(topic, state.identity.stamp()) {
                    None | Some(TopicChange::Denied | TopicChange::Shrunk(_)) => {}
                    // Only the other id proves this. A broker with old metadata lacks an added partition too.
                    Some(TopicChange::Recreated) if is_surplus && state.identity.id().is_some() => {
                        state.end_topic(TopicChange::Deleted);
                    }
                    // A fetcher follows an id into the next topic, and partitions outside a group never reset its offsets.
                    Some(TopicChange::Recreated)
                        if state.identity.id().is_some() || owned.is_chosen() => {}
                    Some(change) => state.end_topic(change),
                },
            );
        }
        if let Some(job) = job {
            job.on_topics(sightings.keys(), &history);
        }
    }

    /// Returns the call with which the threads of a job report. A starting broker omits topics for a moment, so a
    /// deletion needs a second check after `patience`.
    pub(crate) fn for_job(self: &Arc<Self>, patience: Duration) -> Arc<ReportTopics> {
        let tracker = Arc::clone(self);
        Arc::new(move |found, job| tracker.report(found, patience, Some(job)))
    }

    pub(crate) fn new(committer: Arc<Committer>) -> Self {
        let history = Mutex::default();
        Self { history, committer }
    }

    /// Calls the history under its lock.
    pub(crate) fn with<T>(&self, call: impl FnOnce(&mut TopicHistory) -> T) -> T {
        call(&mut self.history.lock())
    }
}
