//! The result of a request for each of its partitions.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::error::Error;

/// The outcome of a request about many partitions. Each one is in exactly one field.
#[derive(Debug)]
#[non_exhaustive]
pub struct PartitionResults<T> {
    /// The partitions for which the request has succeeded.
    pub found: BTreeMap<TopicPartition, T>,
    /// The other partitions, grouped by their error.
    ///
    /// [`Error::TopicDenied`] means a missing right, and [`Error::UnknownTopic`] a missing topic.
    /// [`Error::NoLeader`] and [`Error::Broker`] mean that the partitions cannot be reached.
    pub failed: Vec<(Vec<TopicPartition>, Error)>,
}

impl<T> PartitionResults<T> {
    pub(crate) fn of(found: BTreeMap<TopicPartition, T>) -> Self {
        let failed = Vec::new();
        Self { found, failed }
    }

    /// Returns all results, or the first error. Its callers document a missing topic as [`Error::NoLeader`].
    pub(crate) fn into_complete(self) -> Result<BTreeMap<TopicPartition, T>, Error> {
        let Some((partitions, error)) = self.failed.into_iter().next() else {
            return Ok(self.found);
        };
        Err(match (error, partitions.into_iter().next()) {
            (Error::UnknownTopic { .. }, Some(topic_partition)) => {
                Error::NoLeader { topic_partition }
            }
            (error, _) => error,
        })
    }

    pub(crate) fn map<U>(self, convert: impl Fn(T) -> U) -> PartitionResults<U> {
        let found = self
            .found
            .into_iter()
            .map(|(partition, it)| (partition, convert(it)));
        PartitionResults {
            found: found.collect(),
            failed: self.failed,
        }
    }

    /// Sends a further request for the partitions that have not failed, and merges each result into the earlier one.
    pub(crate) fn refine<U>(
        &mut self,
        request: impl FnOnce(&[TopicPartition]) -> Result<PartitionResults<U>, Error>,
        merge: impl Fn(&mut T, U),
    ) -> Result<(), Error> {
        let mut next = request(&Vec::from_iter(self.found.keys().cloned()))?;
        self.found.retain(|partition, old| {
            next.found
                .remove(partition)
                .map(|new| merge(old, new))
                .is_some()
        });
        self.failed.extend(next.failed);
        Ok(())
    }
}
