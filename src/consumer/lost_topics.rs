//! Finds the topics that the filter of a job has lost since an earlier run.

use crate::consumer::group_backend::GroupBackend;
use crate::coordination::{
    GroupRegistry, OffsetRegistry, TopicCount, TopicRegistry, invalid_filter,
};
use crate::error::{Error, Shortfall};
use crate::group::Delivery;
use crate::job::Job;

/// Deleted topics that pass the filter, and for which the group has offsets in ZooKeeper.
///
/// Offsets on a broker show nothing, because the broker hides or deletes them together with their topic.
pub(super) struct LostTopics {
    offsets: OffsetRegistry,
    topics: Vec<String>,
}

impl LostTopics {
    /// Makes `job` fail for the topics that no run has reported. `None` unless it has a filter and `fail.on.data.loss`.
    pub(super) fn find(
        job: &Job,
        backend: &GroupBackend,
        filter: &TopicCount,
        delivery: &Delivery,
    ) -> Result<Option<Self>, Error> {
        let (config, stop) = (&delivery.context.config, &delivery.stop);
        let (GroupBackend::ZooKeeper(zk, _), Some(_), true) =
            (backend, filter.regex(), config.fail_on_data_loss())
        else {
            return Ok(None);
        };
        let offsets = GroupRegistry::new(zk.observing(stop), config.group_id()).offsets;
        let mut gone = offsets.topics()?;
        let existing = TopicRegistry::new(zk.observing(stop)).topics()?;
        gone.retain(|it| existing.binary_search(it).is_err());
        let passing = filter.resolve_filter(&gone, config.exclude_internal_topics(), &|| {
            stop.is_stopped()
        });
        let mut topics = Vec::new();
        for topic in passing.map_err(invalid_filter)?.topics() {
            if offsets.is_unmarked(topic)? {
                job.omit(topic, Shortfall::Deleted);
                topics.push(topic.to_owned());
            }
        }
        Ok(Some(Self { offsets, topics }))
    }

    /// Lets the next run succeed. Warns first, because this run can be killed before its error.
    pub(super) fn mark(&self) {
        for topic in &self.topics {
            log::warn!(
                "topic {topic} was deleted since the last run, perhaps with unread messages"
            );
            if let Err(error) = self.offsets.mark_deleted(topic) {
                log::warn!("the next run reports {topic} again: {}", error.chain());
            }
        }
    }
}
