//! Stores offsets in Kafka.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::context::Context;
use crate::error::{Error, ErrorCode};
use crate::net::{BrokerDirectory, CallEnd, CoordinatorOptions, OffsetChannel};
use crate::offsets::group_session::GroupSession;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset};
use crate::stats::Stats;

/// The offset store for `offsets.storage=kafka`.
///
/// Writes all offsets each time, because brokers delete offsets that are not renewed (KAFKA-1510).
///
/// Brokers cannot fence members in ZooKeeper. So consumed offsets are committed only while the session of the owner
/// nodes is alive, and the call ends with its lease. Two risks remain: the commit may reach the log after the first
/// one of the next owner, and another process may have deleted an owner node.
pub(crate) struct KafkaOffsets {
    channel: OffsetChannel,
    session: Arc<dyn GroupSession>,
    stats: Arc<Stats>,
    /// `offsets.commit.max.retries`.
    retries: u32,
    /// `offsets.channel.backoff.ms`.
    backoff: Duration,
}

/// The results of a request.
#[derive(Default)]
struct Fetched {
    offsets: HashMap<TopicPartition, i64>,
    /// Partitions without a final result, with the reason.
    open: Vec<(TopicPartition, Error)>,
}

impl KafkaOffsets {
    pub(crate) fn new(
        context: &Context,
        directory: Arc<dyn BrokerDirectory>,
        session: Arc<dyn GroupSession>,
    ) -> Self {
        let options = CoordinatorOptions {
            doubts: session.coordinator_doubts(),
            ..CoordinatorOptions::of(&context.config)
        };
        Self {
            channel: OffsetChannel::new(directory, options),
            session,
            stats: Arc::clone(&context.stats),
            retries: context.config.offsets_commit_max_retries(),
            backoff: context.config.offsets_channel_backoff(),
        }
    }

    fn end(&self, call: &OffsetCall) -> CallEnd {
        let (session, id) = (Arc::clone(&self.session), call.session());
        CallEnd::unless(call.stop(), move || {
            id.is_none_or(|id| session.is_leased(id))
        })
    }

    /// Replaces [`Error::Closed`] if the lease has ended the call, not a shutdown.
    fn explain(error: Error, call: &OffsetCall) -> Error {
        match error {
            Error::Closed if !call.is_cancelled() => Error::SessionExpired,
            error => error,
        }
    }

    /// Repeats the request until each partition has a result, up to `retries` times.
    fn fetch_repeatedly(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<Fetched, Error> {
        let mut fetched = Fetched::default();
        let mut wanted = partitions.to_vec();
        let mut retries = self.retries;
        loop {
            let failure = match self.fetch_once(&wanted, call) {
                Ok(some) => {
                    fetched.offsets.extend(some.offsets);
                    fetched.open = some.open;
                    wanted = fetched.open.iter().map(|(of, _)| of.clone()).collect();
                    None
                }
                Err(error) => Some(error),
            };
            let is_settled = failure.is_none() && wanted.is_empty();
            if is_settled || retries == 0 || failure.as_ref().is_some_and(|it| !it.is_retriable()) {
                return failure.map_or(Ok(fetched), Err);
            }
            if let Some(error) = failure {
                log::debug!("offset not known yet: {}", error.chain());
            }
            retries -= 1;
            if !call.pause(self.backoff) {
                return Err(Error::Closed);
            }
        }
    }

    /// Sends one request. Fails at the first error that is not retriable.
    fn fetch_once(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<Fetched, Error> {
        let mut fetched = Fetched::default();
        let results = self.channel.fetch(partitions, &self.end(call));
        let results = results.map_err(|error| Self::explain(error, call))?;
        for (partition, result) in partitions.iter().zip(results) {
            match result {
                Ok(offset) => {
                    fetched
                        .offsets
                        .extend(offset.map(|offset| (partition.clone(), offset)));
                }
                Err(error) if error.is_retriable() => {
                    log::debug!("offset not known yet: {}", error.chain());
                    fetched.open.push((partition.clone(), error));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(fetched)
    }

    /// Requests the offsets of partitions that the coordinator does not know, once more.
    ///
    /// A broker of 0.8.2 reports all partitions as unknown just after its start, and new partitions at any time. If
    /// the partition exists and the coordinator was looked up again, this means that no offset is stored.
    fn fetch_unknown_again(
        &self,
        open: Vec<(TopicPartition, Error)>,
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, i64>, Error> {
        let mut unknown = Vec::with_capacity(open.len());
        for (partition, error) in open {
            if !is_unknown(&error) {
                return Err(error);
            }
            unknown.push(partition);
        }
        if !self.exist(&unknown, call)? {
            return Err(Error::GroupChanged);
        }
        self.channel.forget();
        let fetched = self.fetch_once(&unknown, call)?;
        match fetched
            .open
            .into_iter()
            .find(|(_, error)| !is_unknown(error))
        {
            Some((_, error)) => Err(error),
            None => Ok(fetched.offsets),
        }
    }

    fn exist(&self, partitions: &[TopicPartition], call: &OffsetCall) -> Result<bool, Error> {
        let mut topics: Vec<String> = partitions.iter().map(|it| it.topic().to_owned()).collect();
        topics.sort_unstable();
        topics.dedup();
        let existing = self.session.partitions(&topics, call.stop())?.partitions;
        Ok(partitions.iter().all(|it| {
            existing
                .get(it.topic())
                .is_some_and(|numbers| numbers.contains(&it.partition()))
        }))
    }
}

fn is_unknown(error: &Error) -> bool {
    let unknown = ErrorCode::UnknownTopicOrPartition;
    matches!(error, Error::Partition { code, .. } if *code == unknown)
}

impl OffsetStore for KafkaOffsets {
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, StartOffset>, Error> {
        // Some brokers return all offsets of the group for a request without partitions.
        if partitions.is_empty() {
            return Ok(HashMap::new());
        }
        let Fetched { mut offsets, open } = self.fetch_repeatedly(partitions, call)?;
        if !open.is_empty() {
            offsets.extend(self.fetch_unknown_again(open, call)?);
        }
        let offsets = offsets.into_iter();
        Ok(offsets
            .map(|(partition, offset)| (partition, StartOffset::At(offset)))
            .collect())
    }

    fn peek(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<HashMap<TopicPartition, StartOffset>, Error> {
        let offsets = self.fetch_once(partitions, call)?.offsets.into_iter();
        Ok(offsets
            .map(|(of, offset)| (of, StartOffset::At(offset)))
            .collect())
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        if offsets.is_empty() {
            return Ok(Vec::new());
        }
        let generation = call.session().and_then(|id| self.session.generation(id));
        let results = self.channel.commit(offsets, generation, &self.end(call));
        let results = results.map_err(|error| Self::explain(error, call))?;
        if let Some(id) = call.session() {
            let errors = results.iter().filter_map(|result| result.as_ref().err());
            errors.for_each(|error| self.session.on_commit_error(id, error));
        }
        let stored = results.iter().filter(|result| result.is_ok()).count();
        self.stats
            .kafka_commits
            .add(u64::try_from(stored).unwrap_or(u64::MAX));
        Ok(results)
    }
}
