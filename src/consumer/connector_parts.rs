//! Creates the parts of a connector.

use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded, select};

use crate::context::Context;
use crate::coordination::member_id;
use crate::error::Error;
use crate::fetch::{BufferPool, FetchContext, FetcherManager, Fetchers, LeaderlessPartitions};
use crate::group::{Delivery, ListenerCalls, Rebalancer, StateCell};
use crate::net::ClusterMetadata;
use crate::offsets::offset_store::OffsetStore;
use crate::offsets::{AutoCommit, Committer, GroupSession};
use crate::stream::{Drain, StreamQueues};
use crate::thread::{ShutdownableThread, Stopper};

/// The parts of a connector. They do nothing until the threads start.
pub(crate) struct ConnectorParts {
    pub(crate) context: Context,
    pub(crate) member_id: String,
    pub(crate) session: Arc<dyn GroupSession>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) listener: Arc<ListenerCalls>,
    pub(crate) fetchers: Arc<dyn Fetchers>,
    pub(crate) metadata: Arc<ClusterMetadata>,
    pub(crate) state: Arc<StateCell>,
    /// Receives a message when fetchers have found positions that are not stored yet.
    positions_found: Receiver<()>,
    pub(crate) drain: Arc<Drain>,
    /// Stopped when a shutdown begins. Ends all threads and waits of the connector.
    pub(crate) closing: Stopper,
    /// Stopped when the shutdown has waited for messages in flight. Ends calls of the application.
    pub(crate) closed: Stopper,
}

impl ConnectorParts {
    pub(crate) fn new(
        context: Context,
        session: Arc<dyn GroupSession>,
        store: Arc<dyn OffsetStore>,
        metadata: Arc<ClusterMetadata>,
    ) -> Self {
        let config = &context.config;
        let of_session = Arc::clone(&session);
        let present_session = Box::new(move || of_session.claim());
        let committer = Committer::new(context.clone(), store, present_session);
        let (found, positions_found) = bounded(1);
        let fetching = fetch_context(&context, metadata, found);
        let drain = Arc::new(Drain::new(config.drain_timeout()));
        let state = Arc::new(StateCell::new());
        Self {
            member_id: member_id(config.group_id(), config.consumer_id()),
            metadata: Arc::clone(&fetching.metadata),
            fetchers: Arc::new(FetcherManager::new(fetching)),
            session,
            committer: Arc::new(committer),
            listener: Arc::new(ListenerCalls::new(
                Arc::clone(&state),
                context.events.clone(),
            )),
            context,
            state,
            positions_found,
            drain,
            closing: Stopper::new(),
            closed: Stopper::new(),
        }
    }

    /// Returns what fetches into `queues`, once partitions are assigned.
    pub(crate) fn delivery(&self, queues: StreamQueues) -> Arc<Delivery> {
        let stop = self.closing.signal();
        Arc::new(Delivery {
            context: self.context.clone(),
            queues,
            fetchers: Arc::clone(&self.fetchers),
            committer: Arc::clone(&self.committer),
            listener: Arc::clone(&self.listener),
            drain: Arc::clone(&self.drain),
            session: Arc::clone(&self.session),
            stop,
        })
    }

    /// Starts the threads of a member. `rebalance` waits until the rebalancer is handed over.
    pub(crate) fn start_threads(
        &self,
        handed_over: Receiver<Box<dyn Rebalancer>>,
    ) -> Result<(ShutdownableThread, Option<ShutdownableThread>), Error> {
        let rebalance = ShutdownableThread::start("rebalance", move |stop| {
            let rebalancer = select! {
                recv(handed_over) -> rebalancer => rebalancer.ok(),
                recv(stop.receiver()) -> _ => None,
            };
            if let Some(rebalancer) = rebalancer {
                rebalancer.run();
            }
        })?;
        Ok((rebalance, self.start_auto_commit()?))
    }

    /// Starts the thread `auto-commit`, if `auto.commit.enable`.
    fn start_auto_commit(&self) -> Result<Option<ShutdownableThread>, Error> {
        if !self.context.config.auto_commit_enable() {
            return Ok(None);
        }
        let commits = AutoCommit {
            committer: Arc::clone(&self.committer),
            interval: self.context.config.auto_commit_interval(),
            all_attempts: self.context.config.commit_attempts(),
            positions_found: self.positions_found.clone(),
        };
        ShutdownableThread::start("auto-commit", move |stop| commits.run(&stop)).map(Some)
    }
}

fn fetch_context(
    context: &Context,
    metadata: Arc<ClusterMetadata>,
    positions_found: Sender<()>,
) -> FetchContext {
    let config = &context.config;
    let idle_bytes = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
    FetchContext {
        connector: context.clone(),
        pool: BufferPool::new(idle_bytes),
        metadata,
        leaderless: LeaderlessPartitions::new(),
        positions_found,
    }
}
