//! Lets a job read its good partitions beside those whose start cannot be found.
//!
//! Suppose it reads a time window from 3 partitions, and the leader of partition 2 is down. The search for the start
//! time would fail the whole run before its first message. So `kzc` omits partition 2, prints the messages of 0 and 1,
//! and then fails with an error that names partition 2.

use crate::cluster::{TopicPartition, topic_names};
use crate::consumer::{ConnectorCore, ConsumerConnector};
use crate::error::{Error, IncompleteReason, StreamError, omitted_partition};
use crate::retries::Retries;
use crate::topics::{Sighting, Sightings};

/// Removes the `partitions` whose leaders do not respond during the `retries`, if others remain. Returns their errors.
pub fn omit_unreachable(
    connector: &ConsumerConnector,
    partitions: &mut Vec<TopicPartition>,
    retries: &Retries<'_>,
) -> Result<Vec<StreamError>, Error> {
    if partitions.len() < 2 {
        return Ok(Vec::new());
    }
    let existence = |failed: &[_]| Existence::of_failed(&connector.core, failed);
    let request = || connector.log_range_results(partitions.iter().cloned());
    let logs = retries.run_while(request, |result| match result {
        Ok(logs) => {
            let existence = existence(&logs.failed);
            let mut errors = logs.failed.iter().map(|(_, error)| error);
            errors.find(|it| existence.may_recover(it))
        }
        Err(error) => error.is_retriable().then_some(error),
    })?;
    let existence = existence(&logs.failed);
    if logs.found.is_empty() {
        // If we have waited for the leaders in vain, fail now. Otherwise the job would wait a second time.
        let mut errors = logs.failed.into_iter().map(|(_, error)| error);
        return match errors.find(|it| retries.has_paused() && existence.missing_in(it).is_none()) {
            Some(error) => Err(error),
            // The run fails later, as it does for a single partition.
            None => Ok(Vec::new()),
        };
    }
    let mut errors = Vec::new();
    for (failed, error) in logs.failed {
        let kind = match error {
            Error::TopicDenied { .. } => IncompleteReason::Denied,
            _ => IncompleteReason::Stalled,
        };
        let reason = match existence.missing_in(&error) {
            Some(partition) => format!("{partition} does not exist"),
            None => error.chain(),
        };
        errors.extend(
            failed
                .into_iter()
                .map(|it| omitted_partition(it, kind, reason.clone())),
        );
    }
    *partitions = logs.found.into_keys().collect();
    Ok(errors)
}

/// Whether some partitions exist. A mistyped number or a deleted topic looks like a missing leader.
pub(super) struct Existence(Sightings);

impl Existence {
    /// Requests the topics of `partitions`. If that fails, all of them may exist.
    pub(super) fn of<'a>(
        core: &ConnectorCore,
        partitions: impl Iterator<Item = &'a TopicPartition>,
    ) -> Self {
        let (session, stop) = (&core.delivery.session, &core.delivery.shutdown_begun);
        Self(
            session
                .partitions(&topic_names(partitions), stop)
                .unwrap_or_default(),
        )
    }

    pub(super) fn of_failed(core: &ConnectorCore, failed: &[(Vec<TopicPartition>, Error)]) -> Self {
        Self::of(core, failed.iter().flat_map(|(partitions, _)| partitions))
    }

    /// Returns whether a request to a leader is worth another attempt after `error`.
    pub(super) fn may_recover(&self, error: &Error) -> bool {
        match error {
            // A starting broker does not know the topics that ZooKeeper lists, or that it listed before its outage.
            Error::UnknownTopic { topic, .. } => self.0.get(topic).is_none_or(Sighting::exists),
            _ => error.is_retriable() && self.missing_in(error).is_none(),
        }
    }

    /// Returns whether `partition` does not exist, or an ACL hides its topic.
    pub(super) fn is_missing(&self, partition: &TopicPartition) -> bool {
        let topic = self.0.get(partition.topic());
        topic.is_some_and(|it| !it.exists() || it.lacks(partition.partition()))
    }

    /// Returns the partition that `error` names as leaderless, if it does not exist.
    fn missing_in<'a>(&self, error: &'a Error) -> Option<&'a TopicPartition> {
        match error {
            Error::NoLeader { topic_partition } if self.is_missing(topic_partition) => {
                Some(topic_partition)
            }
            _ => None,
        }
    }
}
