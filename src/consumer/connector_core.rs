//! The state that all handles of a member share, and its threads.

use std::mem;
use std::sync::Arc;

use crossbeam_channel::{Receiver, bounded, select};
use parking_lot::{Mutex, MutexGuard};

use crate::config::ConsumerConfig;
use crate::consumer::chosen_partitions::ChosenPartitions;
use crate::consumer::group_backend::GroupBackend;
use crate::context::Context;
use crate::coordination::{TopicCount, invalid_filter, member_id, unknown_topic};
use crate::error::Error;
use crate::events::{Event, Events, event_channel};
use crate::fetch::{BufferPool, FetchContext, FetcherManager, LeaderlessPartitions};
use crate::group::{Delivery, FixedAssignment, Listener, Rebalancer};
use crate::net::ClusterMetadata;
use crate::offsets::AutoCommit;
use crate::stream::StreamQueues;
use crate::thread::ShutdownableThread;

/// The state that all handles of a member share. Its threads hold only the `Delivery`, so that it can be dropped.
pub(super) struct ConnectorCore {
    pub(super) member_id: String,
    pub(super) delivery: Arc<Delivery>,
    pub(super) metadata: Arc<ClusterMetadata>,
    pub(super) events: Events,
    /// Receives a message when fetchers have found positions that are not stored yet.
    positions_found: Receiver<()>,
    /// Held during a shutdown, so that a second call waits for the first.
    shutting_down: Mutex<()>,
    /// Locked while streams are created and during the shutdown.
    stage: Mutex<Stage>,
}

enum Stage {
    /// There are no streams yet.
    Connected(GroupBackend),
    /// The threads `rebalance` and `auto-commit`. Empty after the shutdown.
    Started(Vec<ShutdownableThread>),
}

impl ConnectorCore {
    pub(super) fn connect(config: ConsumerConfig) -> Result<Self, Error> {
        let (sender, events) = event_channel();
        let context = Context {
            config: Arc::new(config),
            stats: Arc::default(),
            events: sender,
        };
        let (backend, store, metadata) = GroupBackend::connect(&context)?;
        let config = &context.config;
        let (found, positions_found) = bounded(1);
        let idle_bytes = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
        let fetchers = Arc::new(FetcherManager::new(FetchContext {
            connector: context.clone(),
            pool: BufferPool::new(idle_bytes),
            metadata: Arc::clone(&metadata),
            leaderless: LeaderlessPartitions::new(),
            positions_found: found,
        }));
        Ok(Self {
            member_id: member_id(config.group_id(), config.consumer_id()),
            delivery: Arc::new(Delivery::new(context, backend.session(), store, fetchers)),
            metadata,
            events,
            positions_found,
            shutting_down: Mutex::default(),
            stage: Mutex::new(Stage::Connected(backend)),
        })
    }

    pub(super) fn config(&self) -> &ConsumerConfig {
        &self.delivery.context.config
    }

    /// Sets the listener, unless the streams exist.
    pub(super) fn set_listener(&self, listener: Box<Listener>) -> Result<(), Error> {
        self.check_caller()?;
        let stage = self.stage.lock();
        stage.backend()?;
        self.delivery.listener.set(listener);
        Ok(())
    }

    /// Registers the member, runs the first rebalance, and starts the background threads.
    pub(super) fn join(&self, topic_count: TopicCount, queues: &StreamQueues) -> Result<(), Error> {
        self.start(queues, |backend| {
            if self.config().stop_at_end() {
                self.check_topics(&topic_count)?;
            }
            let (id, delivery) = (self.member_id.clone(), Arc::clone(&self.delivery));
            Ok(backend.rebalancer(id, topic_count, delivery))
        })
    }

    /// Starts to fetch partitions without joining the group. Fails unless they exist.
    pub(super) fn assign(
        &self,
        chosen: &ChosenPartitions,
        queues: &StreamQueues,
    ) -> Result<(), Error> {
        self.start(queues, |backend| {
            let Delivery { session, stop, .. } = &*self.delivery;
            let topics = chosen
                .check_existence(&**session, stop)
                .map_err(|error| self.metadata.or_denied(error, stop))?;
            Ok(Box::new(FixedAssignment {
                partitions: chosen.threads(&self.member_id),
                topics,
                delivery: Arc::clone(&self.delivery),
                zk_events: backend.zk_events(),
            }))
        })
    }

    /// Shuts the member down, or waits for the thread that does.
    pub(super) fn shut_down(&self) {
        if self.delivery.listener.is_caller() {
            // It would wait for itself.
            let reason = String::from("called by the rebalance listener, nothing was done");
            let event = Event::ShutdownIncomplete { reason };
            self.delivery.context.events.send(event);
            return;
        }
        self.delivery.ignore_caller();
        self.stop(&self.shutting_down.lock());
    }

    /// Shuts the member down, unless another thread does. That thread may be waiting for this one, in a listener.
    pub(super) fn try_shut_down(&self) {
        if let Some(turn) = self.shutting_down.try_lock() {
            self.stop(&turn);
        }
    }

    fn stop(&self, _turn: &MutexGuard<'_, ()>) {
        if !self.delivery.begin_shutdown() {
            return;
        }
        // Locked to the end, so that no streams are created.
        let mut stage = self.stage.lock();
        if let Stage::Started(threads) = &mut *stage {
            // Dropping a thread joins it.
            drop(mem::take(threads));
        }
        self.delivery.shut_down();
    }

    /// Starts to fetch the partitions of a rebalancer into `queues`. Succeeds only once.
    fn start(
        &self,
        queues: &StreamQueues,
        rebalancer: impl FnOnce(&GroupBackend) -> Result<Box<dyn Rebalancer>, Error>,
    ) -> Result<(), Error> {
        self.check_caller()?;
        let mut stage = self.stage.lock();
        self.delivery.stop_of_caller()?;
        let mut rebalancer = rebalancer(stage.backend()?)?;
        self.delivery.set_queues(queues.clone());
        // Start the threads first, because nothing may fail after the member has joined.
        let (hand_over, handed_over) = bounded(1);
        let mut threads = vec![start_rebalance(handed_over)?];
        if self.config().auto_commit_enable() {
            threads.push(self.start_auto_commit()?);
        }
        rebalancer.first()?;
        // Cannot fail, because the thread waits for it.
        let _ = hand_over.send(rebalancer);
        *stage = Stage::Started(threads);
        Ok(())
    }

    fn start_auto_commit(&self) -> Result<ShutdownableThread, Error> {
        let commits = AutoCommit {
            committer: Arc::clone(&self.delivery.committer),
            interval: self.config().auto_commit_interval(),
            all_attempts: self.config().commit_attempts(),
            positions_found: self.positions_found.clone(),
        };
        ShutdownableThread::start("auto-commit", move |stop| commits.run(&stop))
    }

    /// Fails if a topic does not exist, or if no topic passes the filter.
    ///
    /// Otherwise a job with a misspelt topic would end at once, without an error.
    fn check_topics(&self, topic_count: &TopicCount) -> Result<(), Error> {
        let stop = &self.delivery.stop_of_caller()?;
        let existing = self.delivery.session.topics(stop)?;
        let exclude_internal = self.config().exclude_internal_topics();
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
            Some(error) => Err(self.metadata.or_denied(error, stop)),
            None => Ok(()),
        }
    }

    /// Fails in a call from the listener, which would wait for itself.
    fn check_caller(&self) -> Result<(), Error> {
        if self.delivery.listener.is_caller() {
            return Err(Error::MessageStreamsExist);
        }
        Ok(())
    }
}

impl Stage {
    /// Returns the backend, unless the streams exist.
    fn backend(&self) -> Result<&GroupBackend, Error> {
        match self {
            Self::Connected(backend) => Ok(backend),
            Self::Started(_) => Err(Error::MessageStreamsExist),
        }
    }
}

/// Starts the thread `rebalance`, which waits until the rebalancer is handed over.
fn start_rebalance(
    handed_over: Receiver<Box<dyn Rebalancer>>,
) -> Result<ShutdownableThread, Error> {
    ShutdownableThread::start("rebalance", move |stop| {
        let rebalancer = select! {
            recv(handed_over) -> rebalancer => rebalancer.ok(),
            recv(stop.receiver()) -> _ => None,
        };
        if let Some(rebalancer) = rebalancer {
            rebalancer.run();
        }
    })
}
