//! Finds offsets that a group has in the storage that the member does not use.
//!
//! For example, a group has committed offset 70 to ZooKeeper, and restarts with `offsets.storage=kafka`. Kafka has no
//! offset, so with `auto.offset.reset=largest` the member would start at the end, 100, and skip 30 messages unnoticed.
//! So `ComparedOffsets` wraps the member's store, and searches the other storage for each partition without an offset.
//! It only reports what it finds, and never starts a partition there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::config::OffsetsStorage;
use crate::context::Context;
use crate::coordination::GroupRegistry;
use crate::error::{Error, ErrorCode};
use crate::events::{Event, POSSIBLE_LOSS};
use crate::net::{BrokerDirectory, CallEnd, CoordinatorOptions, OffsetChannel};
use crate::offsets::committer::Offsets;
use crate::offsets::group_session::GroupSession;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset, StoredOffsets};
use crate::sync;
use crate::zk::{ZkClient, ZkConfig};

/// The usual wait for one response of a coordinator, which the group does not need otherwise.
const COORDINATOR_WAIT: Duration = Duration::from_secs(3);

/// Time in which a failed search is repeated, if the member would skip messages otherwise.
const RETRY_TIME: Duration = Duration::from_secs(2);

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// An offset in the other storage, or why some partitions have no result.
type Found = Result<(TopicPartition, i64), Error>;

/// The storage that a member does not use.
pub(crate) enum OtherStorage {
    Kafka(Arc<dyn BrokerDirectory>),
    /// The member's session. `None` if a broker coordinates the group, so each search opens its own session.
    ZooKeeper(Option<Arc<ZkClient>>),
}

impl OtherStorage {
    /// Returns a store that searches this storage for the offsets that `store` lacks, and reports them.
    pub(crate) fn checking(
        self,
        store: impl OffsetStore + 'static,
        session: Arc<dyn GroupSession>,
        context: &Context,
    ) -> Arc<dyn OffsetStore> {
        Arc::new(ComparedOffsets {
            store,
            other: self,
            session,
            context: context.clone(),
            searched: Mutex::default(),
            coordinator_wait: Mutex::new(COORDINATOR_WAIT),
        })
    }

    fn name(&self) -> OffsetsStorage {
        match self {
            Self::Kafka(_) => OffsetsStorage::Kafka,
            Self::ZooKeeper(_) => OffsetsStorage::ZooKeeper,
        }
    }

    fn read(
        &self,
        partitions: &[TopicPartition],
        context: &Context,
        coordinator_wait: Duration,
        end: &CallEnd,
    ) -> Result<Vec<Found>, Error> {
        let config = &context.config;
        let zk = match self {
            Self::Kafka(directory) => {
                return read_kafka(directory, partitions, context, coordinator_wait, end);
            }
            Self::ZooKeeper(Some(zk)) => Arc::clone(zk),
            Self::ZooKeeper(None) if config.zookeeper_connect().is_none() => {
                return Ok(Vec::new());
            }
            Self::ZooKeeper(None) => ZkClient::connect(ZkConfig::of(config))?.0,
        };
        let group = GroupRegistry::new(zk.observing(&end.stop), config.group_id());
        match read_zookeeper(&group, partitions) {
            // An ACL can deny the nodes of a single topic. Read each topic alone, so that we still find the others.
            Err(error) if !error.is_retriable() => {
                let topics = partitions.chunk_by(|one, other| one.topic() == other.topic());
                let read = |it| read_zookeeper(&group, it).unwrap_or_else(|error| vec![Err(error)]);
                Ok(topics.flat_map(read).collect())
            }
            result => result,
        }
    }
}

fn read_zookeeper(
    group: &GroupRegistry,
    partitions: &[TopicPartition],
) -> Result<Vec<Found>, Error> {
    let mut nodes = group.offsets.read(partitions)?;
    let mut found = Vec::new();
    for partition in partitions {
        if let Some(node) = nodes.remove(partition)
            && !node.is_of_earlier_topic
            && let Ok(Some(offset)) = node.stored
        {
            found.push(Ok((partition.clone(), offset)));
        }
    }
    Ok(found)
}

fn read_kafka(
    directory: &Arc<dyn BrokerDirectory>,
    partitions: &[TopicPartition],
    context: &Context,
    coordinator_wait: Duration,
    end: &CallEnd,
) -> Result<Vec<Found>, Error> {
    let mut found = Vec::new();
    // The search for a coordinator would create the offsets topic, possibly with too few replicas.
    if directory
        .existing_topics(&[OFFSETS_TOPIC.into()], &end.stop)?
        .is_empty()
    {
        return Ok(found);
    }
    let mut options = CoordinatorOptions::of(&context.config).within(coordinator_wait);
    options.rounds = 1;
    let channel = OffsetChannel::new(Arc::clone(directory), options);
    let results = channel.fetch(partitions, end)?;
    for (partition, result) in partitions.iter().zip(results) {
        match result {
            Ok(Some(offset @ 0..)) => found.push(Ok((partition.clone(), offset))),
            Ok(_) => {}
            Err(error) if error.is_unknown_partition() => {}
            Err(error) => found.push(Err(error)),
        }
    }
    Ok(found)
}

/// Whether the brokers deny a topic. The member reads it once the right is granted, without another search.
fn denies_topic(error: &Error) -> bool {
    matches!(error, Error::Partition { code, .. } if *code == ErrorCode::TopicAuthorizationFailed)
}

/// The result of a search, which can succeed for only some of its partitions.
struct SearchResult {
    offsets: Offsets,
    /// A retriable error if there is one, because another attempt can then find more. Otherwise the last error.
    failure: Option<Error>,
}

/// The member's `store`, whose `fetch` also searches the `other` storage.
struct ComparedOffsets<S> {
    store: S,
    other: OtherStorage,
    session: Arc<dyn GroupSession>,
    context: Context,
    /// The partitions of the last assignment that had no offset. They need no second search or report.
    searched: Mutex<BTreeSet<TopicPartition>>,
    /// The limit for one response of a coordinator. It grows after a search has failed a rebalance.
    coordinator_wait: Mutex<Duration>,
}

impl<S> ComparedOffsets<S> {
    /// Reports the other offsets of `partitions`. With `fail.on.data.loss`, fails if the member would skip messages.
    fn search(&self, partitions: &[TopicPartition], call: &OffsetCall) -> Result<(), Error> {
        let must_prevent_skip = self.would_skip() && self.context.config.fail_on_data_loss();
        let end = call.end(&self.session);
        let SearchResult { offsets, failure } = self.read_with_retries(partitions, &end);
        if let Some(error) = failure {
            if end.is_reached() {
                return Err(call.explain(Error::Closed));
            }
            if error.is_retriable() && must_prevent_skip {
                // The member cannot start without this search, and a slow coordinator would fail each short one.
                *self.coordinator_wait.lock() =
                    self.context.config.offsets_channel_socket_timeout();
                return Err(error);
            }
            self.log_failure(&error, &offsets);
        }
        if offsets.is_empty() {
            return Ok(());
        }
        let storage = self.other.name();
        let event = Event::OffsetsInOtherStorage { storage, offsets };
        if must_prevent_skip {
            return Err(Error::InvalidConfig {
                key: "offsets.storage".into(),
                reason: format!(
                    "{event}; to ignore them and start at the oldest message, set auto.offset.reset=smallest"
                ),
            });
        }
        self.context.events.send(event);
        Ok(())
    }

    fn read_with_retries(&self, partitions: &[TopicPartition], end: &CallEnd) -> SearchResult {
        let deadline = sync::now() + RETRY_TIME;
        let coordinator_wait = *self.coordinator_wait.lock();
        loop {
            let read = self
                .other
                .read(partitions, &self.context, coordinator_wait, end);
            let (mut offsets, mut failures) = (Offsets::new(), Vec::new());
            for result in read.unwrap_or_else(|error| vec![Err(error)]) {
                match result {
                    Ok(offset) => offsets.push(offset),
                    Err(error) => failures.push(error),
                }
            }
            let failure = failures.into_iter().max_by_key(Error::is_retriable);
            let is_retriable = failure.as_ref().is_some_and(Error::is_retriable);
            let retries = self.would_skip() && is_retriable && sync::now() < deadline;
            if !retries || !end.wait(RETRY_BACKOFF) {
                return SearchResult { offsets, failure };
            }
        }
    }

    fn log_failure(&self, error: &Error, found: &Offsets) {
        // If an ACL denies the whole storage, the group has probably never used it, so that needs no warning.
        let may_hide_offsets = error.is_retriable() || denies_topic(error) || !found.is_empty();
        let storage = self.other.name();
        let text = format!("cannot check whether the group needs offsets.storage={storage}");
        if self.would_skip() && may_hide_offsets {
            warn!(target: POSSIBLE_LOSS, "{text}: {}", error.chain());
        } else {
            debug!("{text}: {}", error.chain());
        }
    }

    /// Whether a partition without an offset starts at the end of its log.
    fn would_skip(&self) -> bool {
        self.context.config.auto_offset_reset().can_skip()
    }
}

impl<S: OffsetStore> OffsetStore for ComparedOffsets<S> {
    fn fetch(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        let stored = self.store.fetch(partitions, call)?;
        let is_missing = |partition: &&TopicPartition| match stored.offsets.get(partition) {
            None | Some(StartOffset::At(..0)) => true,
            Some(StartOffset::At(0..) | StartOffset::First | StartOffset::Unusable) => false,
        };
        let missing = BTreeSet::from_iter(partitions.iter().filter(is_missing).cloned());
        let new = Vec::from_iter(missing.difference(&self.searched.lock()).cloned());
        if !new.is_empty() {
            self.search(&new, call)?;
        }
        *self.searched.lock() = missing;
        Ok(stored)
    }

    fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        call: &OffsetCall,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        self.store.commit(offsets, call)
    }

    fn may_expire(&self) -> bool {
        self.store.may_expire()
    }

    fn peek(
        &self,
        partitions: &[TopicPartition],
        call: &OffsetCall,
    ) -> Result<StoredOffsets, Error> {
        self.store.peek(partitions, call)
    }

    fn disconnect(&self) {
        self.store.disconnect();
    }
}
