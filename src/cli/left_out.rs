//! Lets a job without a group read its good partitions beside denied or unreachable ones.

use kafka_zk_consumer::{ConsumerConnector, Error, StreamError, TopicPartition};

/// The partitions that a run omits at its start, and fails for at its end.
#[derive(Default)]
pub(crate) struct LeftOut {
    /// Whether the run has an end. Any other run would omit them forever, so it fails at once.
    is_job: bool,
    /// Whether the run needs the leaders to find its start. Otherwise the library waits for them.
    seeks: bool,
    pub(crate) errors: Vec<StreamError>,
}

impl LeftOut {
    pub(crate) fn new(is_job: bool, seeks: bool) -> Self {
        Self {
            is_job,
            seeks,
            errors: Vec::new(),
        }
    }

    /// Returns the partitions of those `topics` that no ACL hides. Fails if it hides all.
    pub(crate) fn visible(
        &mut self,
        connector: &ConsumerConnector,
        mut topics: Vec<String>,
    ) -> Result<Vec<TopicPartition>, Error> {
        loop {
            let error = match connector.describe_topics(topics.clone()) {
                Ok(found) => return Ok(found.into_values().flat_map(|it| it.partitions).collect()),
                Err(error) => error,
            };
            match &error {
                Error::TopicDenied { topic, .. }
                    if self.is_job && topics.len() > 1 && topics.contains(topic) =>
                {
                    topics.retain(|it| it != topic);
                    self.add(vec![TopicPartition::new(topic.as_str(), 0)], &error);
                }
                _ => return Err(error),
            }
        }
    }

    /// Returns those of `partitions` whose start can be found. Returns all if there are none, for the usual error.
    pub(crate) fn reachable(
        &mut self,
        connector: &ConsumerConnector,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<TopicPartition>, Error> {
        if !self.is_job || !self.seeks || partitions.len() < 2 {
            return Ok(partitions);
        }
        let logs = connector.log_range_results(partitions.iter().cloned())?;
        if logs.found.is_empty() {
            return Ok(partitions);
        }
        for (partitions, error) in logs.failed {
            self.add(partitions, &error);
        }
        Ok(logs.found.into_keys().collect())
    }

    fn add(&mut self, partitions: Vec<TopicPartition>, error: &Error) {
        let incomplete = |topic_partition| StreamError::Incomplete {
            topic_partition,
            position: None,
            end: None,
            reason: error.chain(),
        };
        self.errors.extend(partitions.into_iter().map(incomplete));
    }
}
