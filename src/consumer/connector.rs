//! The public handle of a member.

use std::fmt;
use std::sync::Arc;

use crossbeam_channel::bounded;
use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::consumer::connector_parts::ConnectorParts;
use crate::consumer::group_backend::GroupBackend;
use crate::consumer::member_owner::MemberOwner;
use crate::context::Context;
use crate::coordination::{TopicCount, check_topic, invalid_filter, unknown_topic};
use crate::error::Error;
use crate::events::{Events, event_channel};
use crate::group::{ConnectorState, Delivery, Rebalancer};
use crate::offsets::Offsets;
use crate::stats::StatsSnapshot;
use crate::stream::StreamQueues;
use crate::thread::{ShutdownableThread, StopSignal};

/// A member of a consumer group that is coordinated in ZooKeeper, or by a broker.
///
/// [`connect`](Self::connect) creates it without joining the group. It joins once, with
/// [`create_message_stream`](Self::create_message_stream), [`create_message_streams`](Self::create_message_streams)
/// or [`create_message_streams_by_filter`](Self::create_message_streams_by_filter), and leaves with
/// [`shutdown`](Self::shutdown). [`create_message_streams_for`](Self::create_message_streams_for) reads partitions
/// without joining.
///
/// Clones are handles of the same member, for any thread. The streams keep the member in the group, so a function
/// may return a stream without its connector. The member shuts down when the last stream is dropped, or the last
/// handle if there are no streams. A panic that drops any stream also shuts it down, so that the other threads end.
///
/// ```no_run
/// use kafka_zk_consumer::{ConsumerConfig, ConsumerConnector};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let config = ConsumerConfig::builder()
///     .zookeeper_connect("localhost:2181")
///     .group_id("readers")
///     .build()?;
/// let connector = ConsumerConnector::connect(config)?;
/// for message in connector.create_message_stream("orders")? {
///     let message = message?;
///     println!("{} at {}", message.topic_partition(), message.offset());
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ConsumerConnector {
    pub(super) core: Arc<ConnectorCore>,
    /// Keeps the member in the group. `None` in the handle that a listener receives, and in clones of it.
    pub(super) owner: Option<Arc<MemberOwner>>,
}

/// The state that all handles of a member share. Its threads hold only parts of it, so that it can be dropped.
pub(crate) struct ConnectorCore {
    pub(super) parts: ConnectorParts,
    events: Events,
    /// Held during a shutdown, so that a second call waits for the first.
    pub(super) shutting_down: Mutex<()>,
    pub(super) group: Mutex<GroupMembership>,
}

/// The queues and threads of a member. Locked while streams are created and during the shutdown.
pub(super) struct GroupMembership {
    /// `None` once streams were created.
    pub(super) backend: Option<GroupBackend>,
    /// `None` until the streams exist, and after the shutdown.
    pub(super) threads: Option<MemberThreads>,
}

/// The threads of a member that has streams.
pub(crate) struct MemberThreads {
    delivery: Arc<Delivery>,
    rebalance: ShutdownableThread,
    auto_commit: Option<ShutdownableThread>,
}

impl MemberThreads {
    /// Stops the threads. Returns what is left to stop.
    pub(super) fn join(self) -> Arc<Delivery> {
        drop(self.rebalance);
        drop(self.auto_commit);
        self.delivery
    }
}

impl ConsumerConnector {
    /// Connects to ZooKeeper, within `zookeeper.connection.timeout.ms`. Does not join the group yet.
    ///
    /// With `group.coordination=kafka`, connects to one of `bootstrap.servers` instead.
    ///
    /// # Errors
    /// [`Error::MissingChroot`] if the chroot of `zookeeper.connect` does not exist, [`Error::ZooKeeper`] if no
    /// server can be reached. [`Error::Bootstrap`] if none of `bootstrap.servers` can be reached,
    /// [`Error::UnsupportedVersion`] if it is older than Kafka 2.4.
    pub fn connect(config: ConsumerConfig) -> Result<Self, Error> {
        let (sender, events) = event_channel();
        let (backend, parts) = GroupBackend::connect(Context {
            config: Arc::new(config),
            stats: Arc::default(),
            events: sender,
        })?;
        let core = Arc::new(ConnectorCore {
            parts,
            events,
            shutting_down: Mutex::default(),
            group: Mutex::new(GroupMembership {
                backend: Some(backend),
                threads: None,
            }),
        });
        let owner = Some(MemberOwner::of_handles(&core));
        Ok(Self { core, owner })
    }

    /// Returns a handle that does not keep the member in the group.
    pub(super) fn without_owner(core: Arc<ConnectorCore>) -> Self {
        Self { core, owner: None }
    }

    /// Commits the consumed offsets of all owned partitions, and returns them.
    ///
    /// Each is the next offset to read. Retries up to `offsets.commit.max.retries` times, until the owned
    /// partitions change.
    ///
    /// In a loop that reads a stream, the commit does not cover the current message or batch.
    /// [`MessageStream::commit`](crate::MessageStream::commit) covers it.
    ///
    /// Does nothing while the member owns nothing, as in a rebalance or after a lost session.
    ///
    /// # Errors
    /// [`Error::CommitFailed`] with a result for each partition, such as [`Error::OffsetFenced`] if another member owns
    /// it now. [`Error::SessionExpired`] if other members may own the partitions. [`Error::Coordinator`],
    /// [`Error::Broker`] or [`Error::ZooKeeper`] if the offsets cannot be sent. [`Error::Closed`] after the shutdown.
    pub fn commit_offsets(&self) -> Result<Offsets, Error> {
        let stop = self.open()?;
        let parts = &self.core.parts;
        parts
            .committer
            .commit_owned(parts.context.config.commit_attempts(), &stop)
    }

    /// Commits these offsets of partitions that this member owns.
    ///
    /// Each is the next offset to read. The streams continue at their positions. Only a [`seek`](Self::seek) moves
    /// a committed offset back.
    ///
    /// A connector without streams commits any offset of any partition. Tools use this.
    ///
    /// # Errors
    /// As [`commit_offsets`](Self::commit_offsets). [`Error::CommitFailed`] also for partitions that this member
    /// does not own and for offsets before the committed ones; the others are committed. [`Error::InvalidArgument`]
    /// for a negative offset or partition and for an illegal topic; then nothing is committed.
    pub fn commit_offsets_for(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<Offsets, Error> {
        let stop = self.open()?;
        let offsets: Offsets = offsets.into_iter().collect();
        offsets.iter().try_for_each(check_offset)?;
        let parts = &self.core.parts;
        parts
            .committer
            .commit(&offsets, parts.context.config.commit_attempts(), &stop)
    }

    /// Returns the partitions that this member owns, sorted.
    pub fn owned_partitions(&self) -> Vec<TopicPartition> {
        let owned = self.core.parts.committer.owned();
        owned.partitions.keys().cloned().collect()
    }

    /// Returns the state of the connector.
    pub fn state(&self) -> ConnectorState {
        self.core.parts.state.get()
    }

    /// Returns the events of the background threads. All handles share one queue.
    pub fn events(&self) -> Events {
        self.core.events.clone()
    }

    /// Returns the counters of the connector, and its position in each owned partition.
    pub fn stats(&self) -> StatsSnapshot {
        let mut stats = self.core.parts.context.stats.snapshot();
        stats.events_dropped = self.core.parts.context.events.dropped();
        stats.is_consuming = matches!(
            self.state(),
            ConnectorState::Consuming { .. } | ConnectorState::Disconnected
        );
        stats.last_metadata_try = self.core.parts.metadata.last_try();
        stats.last_metadata_success = self.core.parts.metadata.last_success();
        let owned = self.core.parts.committer.owned();
        // After the shutdown, the partitions that were owned last.
        let former = owned.former.iter();
        let former = former.filter(|_| self.core.parts.closing.signal().is_stopped());
        stats.partitions = former
            .chain(owned.infos())
            .map(|info| info.stats())
            .collect();
        stats
    }

    /// Registers the member, runs the first rebalance, and starts the background threads.
    pub(super) fn join(&self, topic_count: TopicCount, queues: &StreamQueues) -> Result<(), Error> {
        let parts = &self.core.parts;
        self.start(queues, |backend, delivery| {
            if parts.context.config.stop_at_end() {
                self.check_topics(&topic_count, &parts.closed.signal())?;
            }
            Ok(backend.rebalancer(parts, topic_count, delivery))
        })
    }

    /// Starts to fetch the partitions of a rebalancer into `queues`. Succeeds only once.
    pub(super) fn start(
        &self,
        queues: &StreamQueues,
        rebalancer: impl FnOnce(&GroupBackend, Arc<Delivery>) -> Result<Box<dyn Rebalancer>, Error>,
    ) -> Result<(), Error> {
        self.check_caller()?;
        let mut group = self.core.group.lock();
        self.open()?;
        let parts = &self.core.parts;
        let backend = group.backend.as_ref().ok_or(Error::MessageStreamsExist)?;
        let delivery = parts.delivery(queues.clone());
        let mut rebalancer = rebalancer(backend, Arc::clone(&delivery))?;
        // Start the threads first, because nothing may fail after the member has joined.
        let (hand_over, handed_over) = bounded(1);
        let (rebalance, auto_commit) = parts.start_threads(handed_over)?;
        rebalancer.first()?;
        // Cannot fail, because the thread waits for it.
        let _ = hand_over.send(rebalancer);
        group.backend = None;
        group.threads = Some(MemberThreads {
            delivery,
            rebalance,
            auto_commit,
        });
        Ok(())
    }

    /// Fails if a topic does not exist, or if no topic passes the filter.
    ///
    /// Otherwise a job with a misspelt topic would end at once, without an error.
    fn check_topics(&self, topic_count: &TopicCount, stop: &StopSignal) -> Result<(), Error> {
        let parts = &self.core.parts;
        let existing = parts.session.topics(stop)?;
        let exclude_internal = parts.context.config.exclude_internal_topics();
        let unknown = match topic_count.regex() {
            None => topic_count
                .topics()
                .find(|topic| !existing.iter().any(|other| other == topic)),
            Some(regex) => {
                let passing = topic_count
                    .resolve_filter(&existing, exclude_internal, &|| stop.is_stopped())
                    .map_err(invalid_filter)?;
                passing.topics().next().is_none().then_some(regex)
            }
        };
        match unknown.map(|topic| unknown_topic(topic, &existing)) {
            Some(error) if topic_count.regex().is_some() => Err(error),
            Some(error) => Err(parts.metadata.or_denied(error, stop)),
            None => Ok(()),
        }
    }

    /// Fails in a call from the listener, which would wait for itself.
    pub(super) fn check_caller(&self) -> Result<(), Error> {
        if self.core.parts.listener.is_caller() {
            return Err(Error::MessageStreamsExist);
        }
        Ok(())
    }

    /// Returns the signal that ends the waits of a call. After the shutdown, only the listener may call.
    pub(super) fn open(&self) -> Result<StopSignal, Error> {
        let parts = &self.core.parts;
        if let Some(stop) = parts.listener.stop_of_caller() {
            return Ok(stop);
        }
        let stop = parts.closed.signal();
        if stop.is_stopped() {
            Err(Error::Closed)
        } else {
            Ok(stop)
        }
    }
}

/// Fails for an illegal topic, and for a negative offset or partition.
fn check_offset((partition, offset): &(TopicPartition, i64)) -> Result<(), Error> {
    check_topic(partition.topic())?;
    if *offset < 0 || partition.partition() < 0 {
        return Err(Error::InvalidArgument {
            name: "offset",
            reason: format!("{offset} of {partition} is negative"),
        });
    }
    Ok(())
}

impl fmt::Debug for ConsumerConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConsumerConnector")
            .field("member_id", &self.core.parts.member_id)
            .field("state", &self.core.parts.state.get())
            .finish_non_exhaustive()
    }
}
