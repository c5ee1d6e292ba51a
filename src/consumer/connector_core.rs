//! The state that all handles of a member share, and its threads.
//!
//! The commit of a shutdown is cancelled after three seconds without progress. Each successful request of the offset
//! store is progress, so a commit of thousands of partitions can take longer, while a silent server cannot.

use std::mem;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::config::ConsumerConfig;
use crate::consumer::chosen_partitions::ChosenPartitions;
use crate::consumer::chosen_ranges::ChosenRanges;
use crate::consumer::group_backend::{GroupBackend, StoreChoice};
use crate::consumer::lost_topics::report_lost_topics;
use crate::context::Context;
use crate::coordination::{TopicCount, member_id};
use crate::error::Error;
use crate::events::{Event, Events};
use crate::fetch::{FetchContext, FetcherManager, LeaderlessPartitions};
use crate::group::{Delivery, FixedAssignment, Listener, Rebalancer};
use crate::job::{
    ClusterLogs, Job, JobClient, JobSelection, JobStart, Proof, TimeWarnings, WindowEnds,
};
use crate::net::ClusterMetadata;
use crate::offsets::AutoCommit;
use crate::queue::{BufferPool, Offers};
use crate::stream::StreamQueues;
use crate::sync::{self, Mutex, MutexGuard};
use crate::thread::ShutdownableThread;

/// The state that all handles of a member share. Its threads hold only the `Delivery`, so that it can be dropped.
pub(crate) struct ConnectorCore {
    pub(crate) member_id: String,
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) metadata: Arc<ClusterMetadata>,
    pub(super) events: Events,
    pub(super) time_warnings: Arc<TimeWarnings>,
    has_group: bool,
    /// Receives a message when fetchers have found positions that are not stored yet.
    positions_found: Receiver<()>,
    /// Held during a shutdown, so that a second call waits for the first.
    shutting_down: Mutex<()>,
    /// Locked while streams are created and during the shutdown.
    stage: Mutex<ConnectorStage>,
}

/// When the streams of a member end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamEnding {
    /// As `stop.at.end` selects.
    Configured,
    /// When the member has consumed its own partitions. It ignores missing topics, and outlives its streams.
    Bounded,
}

enum ConnectorStage {
    /// There are no streams yet.
    Connected(GroupBackend),
    Started {
        /// The threads `rebalance`, `auto-commit`, `job` and `job-ends`. Empty after the shutdown.
        threads: Vec<ShutdownableThread>,
        /// The join that a job with nothing to do has skipped.
        skipped: Option<FirstRebalance>,
    },
}

/// A rebalancer that has not run, and the way to its thread.
struct FirstRebalance {
    rebalancer: Box<dyn Rebalancer>,
    thread: Sender<Box<dyn Rebalancer>>,
}

/// The source of a member's partitions, and their job.
type Reading = (Box<dyn Rebalancer>, Option<JobStart>);

impl ConnectorCore {
    pub(super) fn connect(config: ConsumerConfig, offsets: StoreChoice) -> Result<Self, Error> {
        let has_group = offsets.has_group();
        let (context, events) = Context::new(Arc::new(config));
        let (backend, store, metadata) = GroupBackend::connect(&context, offsets)?;
        let config = &context.config;
        let (found, positions_found) = bounded(1);
        let idle_bytes = usize::try_from(config.queued_max_bytes()).unwrap_or(usize::MAX);
        let fetchers = Arc::new(FetcherManager::new(FetchContext {
            connector: context.clone(),
            pool: BufferPool::new(idle_bytes),
            offers: Offers::new(),
            metadata: Arc::clone(&metadata),
            leaderless: LeaderlessPartitions::new(),
            positions_found: found,
        }));
        Ok(Self {
            member_id: member_id(config.group_id(), config.consumer_id()),
            time_warnings: Arc::new(TimeWarnings::new(context.events.clone())),
            delivery: Arc::new(Delivery::new(context, backend.session(), store, fetchers)),
            metadata,
            events,
            has_group,
            positions_found,
            shutting_down: Mutex::default(),
            stage: Mutex::new(ConnectorStage::Connected(backend)),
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
    pub(super) fn join(
        &self,
        topic_count: TopicCount,
        queues: &StreamQueues,
        ending: StreamEnding,
    ) -> Result<(), Error> {
        if !self.has_group {
            return Err(Error::invalid_argument(
                "topics",
                String::from("the connector has no group; use create_message_streams_for"),
            ));
        }
        self.config().check_assignors()?;
        self.start(queues, |backend| {
            let selection = JobSelection::Topics {
                topic_count: topic_count.clone(),
                ignores_missing: ending == StreamEnding::Bounded,
            };
            let job = self.job(selection, Proof::GroupCommitted, queues, ending)?;
            if job.is_some() && ending == StreamEnding::Configured {
                report_lost_topics(backend, &topic_count, &self.delivery)?;
            }
            let (id, delivery) = (self.member_id.clone(), Arc::clone(&self.delivery));
            Ok((backend.rebalancer(id, topic_count, delivery), job))
        })
    }

    /// Starts to fetch partitions without joining the group. Fails unless they exist, and have the `ranges`.
    pub(super) fn assign(
        &self,
        mut chosen: ChosenPartitions,
        ranges: Option<&ChosenRanges>,
        queues: &StreamQueues,
        ending: StreamEnding,
    ) -> Result<(), Error> {
        self.start(queues, |backend| {
            let (session, stop) = (&self.delivery.session, &self.delivery.shutdown_begun);
            // A job reports a hidden topic at its end. The group's offsets of such a topic could not be read.
            let goes_without = ranges.is_some() || (self.config().stop_at_end() && !self.has_group);
            chosen.check_existence(&**session, stop, |error, has_others| {
                self.metadata.report_if_empty(stop);
                match self.metadata.or_denied(error, stop) {
                    Error::TopicDenied { .. } if goes_without && has_others => Ok(()),
                    error => Err(error),
                }
            })?;
            let selection = JobSelection::Partitions(chosen.partitions.clone());
            let job = match ranges {
                None => self.job(selection, Proof::OwnCommitted, queues, ending)?,
                Some(ranges) => {
                    let logs = self.logs(selection);
                    let ranges = ranges.check(&logs, self.config(), stop)?;
                    chosen.partitions.retain(|it| ranges.contains_key(it));
                    let job = Job::of_ranges(ranges, queues, &self.delivery.context);
                    Some(JobStart::of_ranges(self.job_client(job, logs), stop)?)
                }
            };
            let assignment = FixedAssignment {
                partitions: chosen.threads(&self.member_id),
                delivery: Arc::clone(&self.delivery),
                zk_events: backend.zk_events(),
            };
            Ok((Box::new(assignment), job))
        })
    }

    /// Joins the group after all, if a job had nothing to do and its streams have not ended.
    ///
    /// Called when the application needs its partitions, for example to read them again.
    pub(crate) fn join_if_skipped(&self) -> Result<(), Error> {
        if !self.delivery.job().is_some_and(|job| job.end_idleness()) {
            return Ok(());
        }
        match &mut *self.stage.lock() {
            ConnectorStage::Started { skipped, .. } => {
                skipped.take().map_or(Ok(()), FirstRebalance::run)
            }
            ConnectorStage::Connected(_) => Ok(()),
        }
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
        if let ConnectorStage::Started { threads, skipped } = &mut *stage {
            *skipped = None;
            // Dropping a thread joins it.
            drop(mem::take(threads));
        }
        self.delivery.shut_down();
        self.metadata.connections().close();
        // The hook may hold a clone of the connector, and neither would ever be freed.
        self.delivery.committer.hook.set(None);
    }

    /// Starts to fetch the partitions of a rebalancer into `queues`. Succeeds only once.
    fn start(
        &self,
        queues: &StreamQueues,
        reading: impl FnOnce(&GroupBackend) -> Result<Reading, Error>,
    ) -> Result<(), Error> {
        self.check_caller()?;
        let mut stage = self.stage.lock();
        self.delivery.stop_of_caller()?;
        let (rebalancer, job) = reading(stage.backend()?)?;
        self.delivery.set_streams(
            queues.clone(),
            job.as_ref().map(|it| Arc::clone(&it.client.job)),
        );
        // A listener can seek, which the stored offsets do not show.
        let may_skip = !self.delivery.listener.is_set();
        let skips = may_skip
            && job
                .as_ref()
                .is_some_and(|it| it.skips_join(&self.delivery.shutdown_begun));
        // Start the threads first, because nothing may fail after the member has joined.
        let (thread, handed_over) = bounded(1);
        let mut threads = vec![start_rebalance(handed_over)?];
        if self.delivery.commits_automatically() {
            threads.push(self.start_auto_commit()?);
        }
        if let Some(job) = job {
            threads.extend(job.start_threads()?);
        }
        let mut skipped = Some(FirstRebalance { rebalancer, thread });
        skipped
            .take_if(|_| !skips)
            .map_or(Ok(()), FirstRebalance::run)?;
        *stage = ConnectorStage::Started { threads, skipped };
        Ok(())
    }

    /// Creates the job for `stop.at.end`, and tries to find its ends. Without commits, it cannot have that `proof`.
    fn job(
        &self,
        selection: JobSelection,
        proof: Proof,
        queues: &StreamQueues,
        ending: StreamEnding,
    ) -> Result<Option<JobStart>, Error> {
        let (config, stop) = (self.config(), &self.delivery.shutdown_begun);
        let proof = match ending {
            StreamEnding::Configured if !config.stop_at_end() => return Ok(None),
            StreamEnding::Configured if config.auto_commit_enable() => proof,
            StreamEnding::Configured | StreamEnding::Bounded => Proof::OwnConsumed,
        };
        let logs = self.logs(selection);
        let (partitions, topics) = logs.list(stop)?;
        let job = Job::new(proof, partitions, queues, &self.delivery.context);
        JobStart::of_logs(self.job_client(job, logs), &topics, stop).map(Some)
    }

    fn job_client(&self, job: Job, logs: ClusterLogs) -> JobClient {
        JobClient {
            job: Arc::new(job),
            logs: Arc::new(logs),
            committer: Arc::clone(&self.delivery.committer),
            report_topics: self
                .delivery
                .topics
                .for_job(self.config().rebalance_backoff()),
            context: self.delivery.context.clone(),
        }
    }

    pub(super) fn logs(&self, selection: JobSelection) -> ClusterLogs {
        let config = Arc::clone(&self.delivery.context.config);
        ClusterLogs {
            selection,
            window: WindowEnds::new(config, Arc::clone(&self.time_warnings), self.has_group),
            session: Arc::clone(&self.delivery.session),
            metadata: Arc::clone(&self.metadata),
            context: self.delivery.context.clone(),
            began: sync::now(),
        }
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

    /// Fails in a call from the listener, which would wait for itself.
    fn check_caller(&self) -> Result<(), Error> {
        if self.delivery.listener.is_caller() {
            return Err(Error::MessageStreamsExist);
        }
        Ok(())
    }
}

impl ConnectorStage {
    /// Returns the backend, unless the streams exist.
    fn backend(&self) -> Result<&GroupBackend, Error> {
        match self {
            Self::Connected(backend) => Ok(backend),
            Self::Started { .. } => Err(Error::MessageStreamsExist),
        }
    }
}

impl FirstRebalance {
    fn run(mut self) -> Result<(), Error> {
        self.rebalancer.first()?;
        // Cannot fail, because the thread waits for it.
        let _ = self.thread.send(self.rebalancer);
        Ok(())
    }
}

/// Starts the thread `rebalance`, which waits until the rebalancer is handed over.
fn start_rebalance(
    handed_over: Receiver<Box<dyn Rebalancer>>,
) -> Result<ShutdownableThread, Error> {
    ShutdownableThread::start("rebalance", move |stop| {
        if let Some(rebalancer) = stop.receive(&handed_over) {
            rebalancer.run();
        }
    })
}
