//! Commits and fetches the offsets of a group that Kafka stores.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::cluster::{Broker, BrokerAddress, LogOrigin, TopicPartition};
use crate::error::{Error, ErrorCode};
use crate::net::broker::canceller::CallEnd;
use crate::net::cluster::broker_directory::BrokerDirectory;
use crate::net::coordinator::coordinator_channel::{
    CoordinatorChannel, CoordinatorOptions, is_elsewhere,
};
use crate::protocol::{FullCommitPartition, FullCommitRequest, FullOffsetFetchRequest, Request};

/// Version 0 reads ZooKeeper. Version 5 adds leader epochs, and 7 knows of transactions.
const FETCH_VERSIONS: RangeInclusive<i16> = 1..=7;

/// Version 0 writes to ZooKeeper. Version 2 uses the broker's retention time, and 6 adds leader epochs.
const COMMIT_VERSIONS: RangeInclusive<i16> = 1..=6;

/// A request of this many offsets is not split further. It fits a broker's default limit with the longest texts.
const UNSPLIT_OFFSETS: usize = 200;

/// A stored offset, with its origin.
type KafkaOffset = (i64, LogOrigin);

/// The identity under which a member of a broker-coordinated group commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) number: i32,
    pub(crate) member: String,
    /// Whether the member is joining the next generation, and keeps its partitions during that join.
    pub(crate) is_joining: bool,
}

/// Sends commits to the coordinator one at a time, so that they keep their order.
pub(crate) struct OffsetChannel {
    channel: CoordinatorChannel,
    /// The most offsets in one request. Lowered when the coordinator rejects a commit as too large.
    most_offsets: AtomicUsize,
    /// Whether the coordinator has rejected the text of an origin as too long.
    omits_metadata: AtomicBool,
    /// As `omits_metadata`, for the cluster id in it. The rest may fit, and prevents losses.
    omits_cluster: AtomicBool,
    /// Called after each response that brings a commit closer to its end.
    pub(crate) on_progress: Box<dyn Fn() + Send + Sync>,
}

impl OffsetChannel {
    pub(crate) fn new(directory: Arc<dyn BrokerDirectory>, options: CoordinatorOptions) -> Self {
        Self {
            channel: CoordinatorChannel::new(directory, options),
            most_offsets: AtomicUsize::new(usize::MAX),
            omits_metadata: AtomicBool::new(false),
            omits_cluster: AtomicBool::new(false),
            on_progress: Box::new(|| ()),
        }
    }

    /// Commits offsets, with the `origins` of some. Returns the result of each, in the order of `offsets`.
    ///
    /// A text in `metadata` takes the place of the origin's text, which is omitted if the coordinator finds it too long.
    ///
    /// The coordinator writes a request in a single batch, which `message.max.bytes` limits to a few thousand offsets.
    /// A larger commit takes several requests.
    ///
    /// # Errors
    ///
    /// [`Error::Coordinator`] if no coordinator was found, [`Error::Closed`] if `end` was reached. After
    /// [`Error::Broker`] and [`Error::Response`], the offsets may have been stored. Those of earlier requests stay.
    pub(crate) fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        origins: &HashMap<TopicPartition, LogOrigin>,
        metadata: &HashMap<TopicPartition, String>,
        generation: Option<Generation>,
        end: &CallEnd,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let is_too_large = |result: &Result<(), Error>| {
            // The coordinator of Kafka 4 responds with the second code.
            let too_large = [
                ErrorCode::InvalidCommitOffsetSize,
                ErrorCode::UnknownServerError,
            ];
            matches!(result, Err(Error::Partition { code, .. }) if too_large.contains(code))
        };
        let (mut rest, mut results) = (offsets, Vec::new());
        let mut most = self.most_offsets.load(Ordering::Relaxed);
        loop {
            let (part, after) = rest.split_at(most.min(rest.len()));
            let of_part = self.commit_once(part, origins, metadata, generation.clone(), end)?;
            if rejects_own_text(&of_part, metadata) && (self.omit_cluster() || self.omit_metadata())
            {
                (self.on_progress)();
                continue;
            }
            if !of_part.iter().any(is_too_large) {
                self.most_offsets.fetch_min(most, Ordering::Relaxed);
            } else if part.len() > UNSPLIT_OFFSETS {
                most = part.len().div_ceil(2);
                (self.on_progress)();
                continue;
            }
            if of_part.iter().any(Result::is_ok) {
                (self.on_progress)();
            }
            results.extend(of_part);
            if after.is_empty() {
                return Ok(results);
            }
            rest = after;
        }
    }

    /// Makes all later commits omit the cluster id. Returns `false` if they have none.
    fn omit_cluster(&self) -> bool {
        let has_id = self.channel.directory.identity().id().is_some();
        has_id && !self.omits_cluster.swap(true, Ordering::Relaxed)
    }

    /// Makes all later commits omit the texts of origins. Returns `false` if they did so already.
    fn omit_metadata(&self) -> bool {
        let is_new = !self.omits_metadata.swap(true, Ordering::Relaxed);
        if is_new {
            warn!(
                "group {} commits without metadata, so it can miss the start of an added partition or a recreated \
                 topic; raise offset.metadata.max.bytes on the brokers",
                self.channel.options.group
            );
        }
        is_new
    }

    fn commit_once(
        &self,
        offsets: &[(TopicPartition, i64)],
        origins: &HashMap<TopicPartition, LogOrigin>,
        metadata: &HashMap<TopicPartition, String>,
        generation: Option<Generation>,
        end: &CallEnd,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let has_metadata = !self.omits_metadata.load(Ordering::Relaxed);
        let identity = self.channel.directory.identity();
        let cluster = identity
            .id()
            .filter(|_| !self.omits_cluster.load(Ordering::Relaxed));
        let partitions = offsets.iter().map(|(topic_partition, offset)| {
            let origin = origins.get(topic_partition).copied().unwrap_or_default();
            let text = metadata.get(topic_partition).cloned();
            let text = text.or_else(|| has_metadata.then(|| origin.metadata(cluster.as_deref())));
            FullCommitPartition {
                topic_partition: topic_partition.clone(),
                offset: *offset,
                leader_epoch: origin.leader_epoch,
                timestamp: None,
                metadata: Some(text.unwrap_or_default()),
            }
        });
        let request = FullCommitRequest {
            group: self.channel.options.group.clone(),
            generation: generation.as_ref().map(|it| it.number),
            member: generation.iter().map(|it| it.member.as_str()).collect(),
            partitions: partitions.collect(),
            ..FullCommitRequest::default()
        };
        let (Broker { address, .. }, response) =
            self.channel.call(&request, COMMIT_VERSIONS, None, end)?;
        if cluster.is_some() && identity.id() != cluster {
            // With the old id, the offsets of a wiped cluster would look like translated offsets of a mirror.
            return self.commit_once(offsets, origins, metadata, generation, end);
        }
        let partitions = response.partitions.into_iter();
        let found = partitions.map(|it| (it.topic_partition, it.error.map_or(Ok(()), Err)));
        let wanted = offsets.iter().map(|(topic_partition, _)| topic_partition);
        Ok(self.results(&address, FullCommitRequest::API, wanted, found))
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
        let results = self.fetch_with_origins(partitions, false, end)?.into_iter();
        Ok(results
            .map(|it| Ok(it?.map(|(offset, _)| offset)))
            .collect())
    }

    /// As [`fetch`](Self::fetch), with the origins. `require_stable` rejects offsets in open transactions.
    pub(crate) fn fetch_with_origins(
        &self,
        partitions: &[TopicPartition],
        require_stable: bool,
        end: &CallEnd,
    ) -> Result<Vec<Result<Option<KafkaOffset>, Error>>, Error> {
        let request = FullOffsetFetchRequest {
            group: self.channel.options.group.clone(),
            partitions: Some(partitions.to_vec()),
            require_stable,
        };
        let (Broker { address, .. }, response) =
            self.channel.call(&request, FETCH_VERSIONS, None, end)?;
        if let Some(code) = response.error {
            if is_elsewhere(code) {
                self.forget();
            }
            return Err(Error::Refused {
                address,
                api: FullOffsetFetchRequest::API,
                code,
            });
        }
        let cluster = self.channel.directory.identity().id();
        let found = response.partitions.into_iter();
        let hides_topics = self.channel.hides_topics.load(Ordering::Relaxed);
        let found = found.map(|entry| {
            let text = entry.metadata.as_deref().unwrap_or_default();
            let origin = LogOrigin::of_commit(entry.leader_epoch, text, cluster.as_deref());
            let offset = entry.offset.map(|offset| (offset, origin));
            let error = entry.error.map(|code| match code {
                // These brokers do not check whether the topic exists, while in 0.8.2 the code can mean "no offset".
                ErrorCode::UnknownTopicOrPartition if hides_topics => {
                    ErrorCode::TopicAuthorizationFailed
                }
                code => code,
            });
            (entry.topic_partition, error.map_or(Ok(offset), Err))
        });
        Ok(self.results(&address, FullOffsetFetchRequest::API, partitions, found))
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

    /// Fails with [`Error::UnsupportedVersion`] unless the coordinator supports `Q`.
    pub(crate) fn check_supported<Q: Request>(&self, end: &CallEnd) -> Result<(), Error> {
        self.channel.check_supported::<Q>(end)
    }

    /// Searches for the coordinator, unless it is known.
    pub(crate) fn locate(&self, end: &CallEnd) -> Result<(), Error> {
        self.channel.locate(end)
    }

    /// Returns the coordinator that the last search has found.
    pub(crate) fn target(&self) -> Option<Broker> {
        self.channel.target.lock().clone()
    }

    /// Makes the next call search for the coordinator.
    pub(crate) fn forget(&self) {
        self.channel.forget();
    }

    pub(crate) fn disconnect(&self) {
        self.channel.disconnect();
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

/// Whether the coordinator has found a text too long that is not in the application's `metadata`.
fn rejects_own_text(
    results: &[Result<(), Error>],
    metadata: &HashMap<TopicPartition, String>,
) -> bool {
    results.iter().any(|result| match result {
        Err(Error::Partition {
            topic_partition,
            code: ErrorCode::OffsetMetadataTooLarge,
            ..
        }) => !metadata.contains_key(topic_partition),
        _ => false,
    })
}

#[cfg(test)]
mod tests;
