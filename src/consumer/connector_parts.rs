//! Creates the parts of a connector.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded, select};

use crate::config::{ConsumerConfig, PartitionAssignmentStrategy};
use crate::context::Context;
use crate::coordination::{
    BrokerRegistry, GroupRegistry, PartitionAssignor, RangeAssignor, RoundRobinAssignor,
    TopicCount, TopicRegistry, member_id,
};
use crate::error::Error;
use crate::events::EventSender;
use crate::fetch::{BufferPool, FetchContext, FetcherManager, LeaderlessPartitions};
use crate::group::{Delivery, ListenerCalls, Member, Rebalancer, StateCell};
use crate::net::{ClusterMetadata, ClusterMetadataOptions};
use crate::offsets::{AutoCommit, Committer, ZooKeeperDirectory, built_in_store};
use crate::stream::{Drain, StreamQueues};
use crate::thread::{ShutdownableThread, Stopper};
use crate::zk::{ZkClient, ZkConfig, ZkEvent};

/// The parts of a connector. They do nothing until the threads start.
pub(crate) struct ConnectorParts {
    pub(crate) context: Context,
    pub(crate) member_id: String,
    pub(crate) zk: Arc<ZkClient>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) listener: Arc<ListenerCalls>,
    pub(crate) fetchers: Arc<FetcherManager>,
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
    /// Connects to ZooKeeper. Also returns the receiver of its events.
    pub(crate) fn connect(
        config: ConsumerConfig,
        events: EventSender,
    ) -> Result<(Self, Receiver<ZkEvent>), Error> {
        let config = Arc::new(config);
        let (zk, zk_events) = ZkClient::connect(ZkConfig {
            connect: config.zookeeper_connect().to_owned(),
            session_timeout: config.zookeeper_session_timeout(),
            connection_timeout: config.zookeeper_connection_timeout(),
        })?;
        let context = Context {
            config: Arc::clone(&config),
            stats: Arc::default(),
            events,
        };
        let store = built_in_store(&context, &zk);
        let of_session = Arc::clone(&zk);
        let present_session = Box::new(move || of_session.session_id());
        let committer = Committer::new(context.clone(), store, present_session);
        let (found, positions_found) = bounded(1);
        let fetching = fetch_context(&context, &zk, found);
        let drain = Arc::new(Drain::new(config.drain_timeout()));
        let state = Arc::new(StateCell::new());
        let parts = Self {
            member_id: member_id(config.group_id(), config.consumer_id()),
            metadata: Arc::clone(&fetching.metadata),
            fetchers: FetcherManager::new(fetching),
            zk,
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
        };
        Ok((parts, zk_events))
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
            zk: self.zk.observing(&stop),
            stop,
        })
    }

    pub(crate) fn member(&self, topic_count: TopicCount, delivery: Arc<Delivery>) -> Member {
        let stop = self.closing.signal();
        // A rebalance must stop the delivery when the lease ends, so it must not wait for longer.
        let zk = self.zk.observing(&stop).within_lease();
        Member {
            id: self.member_id.clone(),
            context: self.context.clone(),
            topic_count,
            brokers: BrokerRegistry::new(Arc::clone(&zk)),
            topics: TopicRegistry::new(Arc::clone(&zk)),
            group: GroupRegistry::new(Arc::clone(&zk), self.context.config.group_id()),
            zk,
            assignor: assignor(&self.context.config),
            delivery,
            stop,
            claimed: Default::default(),
            passing: Vec::new(),
            created: BTreeMap::new(),
            renewed: BTreeSet::new(),
            found: Vec::new(),
            earlier: None,
        }
    }

    /// Starts the threads of a member. `rebalance` waits until the rebalancer is handed over.
    pub(crate) fn start_threads(
        &self,
        handed_over: Receiver<Rebalancer>,
    ) -> Result<(ShutdownableThread, Option<ShutdownableThread>), Error> {
        let rebalance = ShutdownableThread::start("rebalance", move |stop| {
            let rebalancer: Option<Rebalancer> = select! {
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
    pub(crate) fn start_auto_commit(&self) -> Result<Option<ShutdownableThread>, Error> {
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

fn assignor(config: &ConsumerConfig) -> Box<dyn PartitionAssignor> {
    match config.partition_assignment_strategy() {
        PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
        PartitionAssignmentStrategy::RoundRobin => {
            Box::new(RoundRobinAssignor::new(config.round_robin_version()))
        }
    }
}

fn fetch_context(
    context: &Context,
    zk: &Arc<ZkClient>,
    positions_found: Sender<()>,
) -> FetchContext {
    let config = &context.config;
    let directory = ZooKeeperDirectory::new(context.clone(), Arc::clone(zk));
    let metadata = ClusterMetadata::new(
        Arc::new(directory),
        ClusterMetadataOptions {
            client_id: config.client_id().to_owned(),
            socket_timeout: config.socket_timeout(),
            backoff: config.refresh_leader_backoff(),
            max_age: config.metadata_max_age(),
            address_map: config.broker_address_map().clone(),
        },
    );
    let idle_bytes = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
    FetchContext {
        connector: context.clone(),
        pool: BufferPool::new(idle_bytes),
        metadata: Arc::new(metadata),
        leaderless: LeaderlessPartitions::new(),
        positions_found,
    }
}
