//! Commits and fetches the offsets of a group that Kafka stores.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::cluster::{Broker, BrokerAddress, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::net::broker_directory::BrokerDirectory;
use crate::net::canceller::CallEnd;
use crate::net::coordinator::coordinator_channel::{
    CoordinatorChannel, CoordinatorOptions, is_elsewhere,
};
use crate::protocol::{OffsetCommitPartition, OffsetCommitRequest, OffsetFetchRequest, Request};

/// Version 0 reads ZooKeeper. Version 2 adds an error code for the whole group.
const FETCH_VERSIONS: RangeInclusive<i16> = 1..=2;

/// Version 0 writes to ZooKeeper. Version 2 uses the broker's retention time.
const COMMIT_VERSIONS: RangeInclusive<i16> = 1..=2;

/// The identity under which a member of a broker-coordinated group commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) number: i32,
    pub(crate) member: String,
}

/// Sends commits over one connection to the coordinator, so that they keep their order.
pub(crate) struct OffsetChannel {
    group: String,
    channel: CoordinatorChannel,
}

impl OffsetChannel {
    pub(crate) fn new(directory: Arc<dyn BrokerDirectory>, options: CoordinatorOptions) -> Self {
        Self {
            group: options.group.clone(),
            channel: CoordinatorChannel::new(directory, options),
        }
    }

    /// Commits offsets. Returns the result of each, in the order of `offsets`.
    ///
    /// # Errors
    ///
    /// [`Error::Coordinator`] if no coordinator was found, [`Error::Closed`] if `end` was reached. After
    /// [`Error::Broker`] and [`Error::Response`], the offsets may have been stored.
    pub(crate) fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        generation: Option<Generation>,
        end: &CallEnd,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let partitions = offsets
            .iter()
            .map(|(topic_partition, offset)| OffsetCommitPartition {
                topic_partition: topic_partition.clone(),
                offset: *offset,
                timestamp: None,
                metadata: Some(String::new()),
            });
        let request = OffsetCommitRequest {
            group: self.group.clone(),
            generation: generation.as_ref().map(|it| it.number),
            member: generation.map(|it| it.member).unwrap_or_default(),
            partitions: partitions.collect(),
            ..OffsetCommitRequest::default()
        };
        let (Broker { address, .. }, response) =
            self.channel.call(&request, COMMIT_VERSIONS, None, end)?;
        let partitions = response.partitions.into_iter();
        let found = partitions.map(|it| (it.topic_partition, it.error.map_or(Ok(()), Err)));
        let wanted = offsets.iter().map(|(topic_partition, _)| topic_partition);
        Ok(self.results(&address, OffsetCommitRequest::API, wanted, found))
    }

    /// Fetches the stored offset of each partition, in the order of `partitions`. `None` if there is none.
    ///
    /// # Errors
    ///
    /// As [`commit`](Self::commit), and [`Error::Refused`] if the coordinator rejects the whole request.
    pub(crate) fn fetch(
        &self,
        partitions: &[TopicPartition],
        end: &CallEnd,
    ) -> Result<Vec<Result<Option<i64>, Error>>, Error> {
        let request = OffsetFetchRequest {
            group: self.group.clone(),
            partitions: Some(partitions.to_vec()),
        };
        let (Broker { address, .. }, response) =
            self.channel.call(&request, FETCH_VERSIONS, None, end)?;
        if let Some(code) = response.error {
            if is_elsewhere(code) {
                self.forget();
            }
            return Err(Error::Refused {
                address,
                api: OffsetFetchRequest::API,
                code,
            });
        }
        let found = response.partitions.into_iter();
        let found = found.map(|it| (it.topic_partition, it.error.map_or(Ok(it.offset), Err)));
        Ok(self.results(&address, OffsetFetchRequest::API, partitions, found))
    }

    /// Sends another request about the group. Fails with the code that `error_of` finds.
    pub(crate) fn call<Q: Request>(
        &self,
        request: &Q,
        end: &CallEnd,
        error_of: impl Fn(&Q::Response) -> Option<ErrorCode>,
    ) -> Result<Q::Response, Error> {
        let (Broker { address, .. }, response) =
            self.channel.call(request, Q::VERSIONS, None, end)?;
        match error_of(&response) {
            Some(code) => Err(Error::Refused {
                address,
                api: Q::API,
                code,
            }),
            None => Ok(response),
        }
    }

    /// Makes the next call search for the coordinator.
    pub(crate) fn forget(&self) {
        self.channel.forget();
    }

    /// Returns the results in the order of `wanted`, which may contain a partition twice.
    ///
    /// Forgets the coordinator if an error code shows that it has moved.
    fn results<'a, T: Copy>(
        &self,
        address: &BrokerAddress,
        api: &'static str,
        wanted: impl IntoIterator<Item = &'a TopicPartition>,
        found: impl Iterator<Item = (TopicPartition, Result<T, ErrorCode>)>,
    ) -> Vec<Result<T, Error>> {
        let found: HashMap<TopicPartition, Result<T, ErrorCode>> = found.collect();
        let mut codes = found.values().filter_map(|result| result.err());
        if codes.any(is_elsewhere) {
            self.forget();
        }
        let results = wanted.into_iter().map(|topic_partition| {
            let address = address.clone();
            match found.get(topic_partition) {
                Some(Ok(value)) => Ok(*value),
                Some(Err(code)) => Err(Error::Partition {
                    address,
                    api,
                    topic_partition: topic_partition.clone(),
                    code: *code,
                }),
                None => Err(Error::Incomplete {
                    address,
                    api,
                    what: topic_partition.to_string(),
                }),
            }
        });
        results.collect()
    }
}

#[cfg(test)]
mod tests;
