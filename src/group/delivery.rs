//! Starts and stops the delivery of partitions, however they were assigned.
//!
//! A *partition* is a log of messages on a server, the *broker*. An *offset* is the position of a message in it.
//! The *members* of a group share the partitions, and a *rebalance* assigns them again when a member joins or leaves.
//! A *commit* stores how far the application has come, in ZooKeeper or on a broker, so that the next owner continues
//! there. A member commits at intervals, and before it releases a partition.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{TopicPartition, topic_names};
use crate::config::{AutoOffsetReset, ConsumedOn};
use crate::context::Context;
use crate::coordination::ConsumerThreadId;
use crate::error::{Error, Shortfall};
use crate::events::{Event, late_messages};
use crate::fetch::Fetchers;
use crate::group::connector_state::{ConnectorState, StateCell};
use crate::group::listener_calls::ListenerCalls;
use crate::group::pauses::Pauses;
use crate::group::topic_tracker::TopicTracker;
use crate::job::Job;
use crate::net::PATIENCE;
use crate::offsets::offset_store::{OffsetStore, StoredOffsets};
use crate::offsets::{
    Committer, GroupSession, Keeping, OwnedPartitions, Share, StartingPositions, report_unstored,
};
use crate::queue::{PartitionTopicInfo, SkipOccasion, report_skipped};
use crate::stream::{Drain, StreamOwner, StreamParts, StreamQueues};
use crate::sync::{self, Mutex};
use crate::thread::{ShutdownableThread, StopSignal, Stopper};
use crate::topics::{Incarnation, Sightings, TopicStamp};
use crate::zk::SHUTDOWN_GRACE;

// A silent connection must leave time for a new one.
const _: () = assert!(2 * PATIENCE.as_millis() < SHUTDOWN_GRACE.as_millis());

/// A partition of this member, and the consumer thread that reads it. Each such thread has one stream.
pub(crate) type ThreadPartition = (TopicPartition, ConsumerThreadId);

/// Fetches the partitions of this member into the queues of its streams, and commits their offsets at the end.
///
/// A connector has one. Only one thread at a time may start, revoke, lose or shut down.
pub(crate) struct Delivery {
    pub(crate) context: Context,
    pub(crate) session: Arc<dyn GroupSession>,
    pub(crate) committer: Arc<Committer>,
    pub(crate) listener: ListenerCalls,
    pub(crate) state: Arc<StateCell>,
    /// Stopped when a shutdown begins. Ends the waits of a rebalance.
    pub(crate) shutdown_begun: StopSignal,
    pub(super) pauses: Pauses,
    pub(crate) topics: Arc<TopicTracker>,
    /// The last assignment, from its loss until the member [recovers](Self::recover) or revokes it.
    lost: Mutex<Option<Arc<OwnedPartitions>>>,
    fetchers: Arc<dyn Fetchers>,
    /// Empty until the application creates streams.
    queues: Mutex<Arc<StreamQueues>>,
    job: Mutex<Option<Arc<Job>>>,
    drain: Drain,
    /// Stops `shutdown_begun`.
    begin_shutdown: Stopper,
    /// Stopped when the shutdown has waited for messages in flight. Ends calls of the application.
    calls_ended: Stopper,
}

impl Delivery {
    /// Starts to fetch the partitions that a rebalance has assigned to this member.
    ///
    /// Reads the offset that the group has stored for each partition, and creates a [`PartitionTopicInfo`] that
    /// starts there. Without one, `auto.offset.reset` chooses the start or the end of the log. The fetchers then fill
    /// the queue of the partition's stream.
    ///
    /// The member owns the partitions as long as `session` lasts; `None` is for partitions outside a group.
    /// The member owns nothing before the call, and nothing after an error.
    pub(crate) fn start(
        &self,
        assigned: &[ThreadPartition],
        session: Option<i64>,
    ) -> Result<(), Error> {
        self.start_at(assigned, session, false)
    }

    /// Returns the assignment that the member has lost in `session`, if it could continue at its positions.
    ///
    /// `None` with a listener, whose `on_lost` may have discarded the results of uncommitted messages.
    pub(super) fn recoverable(&self, session: i64) -> Option<Arc<OwnedPartitions>> {
        let lost = self.lost.lock().clone();
        lost.filter(|it| it.session == Some(session) && !self.listener.is_set())
    }

    /// Continues a [recoverable](Self::recoverable) assignment at its positions. No other member may have owned it.
    pub(super) fn recover(&self, lost: &OwnedPartitions) -> Result<(), Error> {
        self.drain_for_rebalance(lost)?;
        self.start_at(&lost.threads(), lost.session, true)
    }

    /// Stops the delivery, commits, and releases all partitions, before the next assignment.
    ///
    /// Fails if the session is lost, and at a shutdown, which then releases the partitions itself.
    pub(crate) fn revoke(&self) -> Result<(), Error> {
        self.stop_fetching(PartitionTopicInfo::stop_delivery);
        // Other members can own these partitions once their owner nodes are deleted.
        *self.lost.lock() = None;
        self.committer.reset_recreated(&self.shutdown_begun);
        self.drain_for_rebalance(&self.owned())?;
        self.commit_and_release(|| ())
            .inspect_err(|_| self.context.events.send(Event::LeaseEnded))
    }

    /// Releases all partitions if the streams of a job have ended. The member must then leave instead of rebalancing.
    ///
    /// Otherwise the next job would wait for its share. Returns `false` if the application may still commit.
    pub(super) fn release_after_job(&self) -> bool {
        self.job().is_some_and(|job| job.is_over()) && self.revoke().is_ok()
    }

    /// Releases all partitions without a commit, because the session may have ended.
    pub(crate) fn lose(&self) {
        // The end of the lease and the end of its session count once.
        if !self.owned().partitions.is_empty() {
            self.context.stats.sessions_lost.increment();
        }
        self.lose_partitions();
        self.pauses.clear();
        self.state.set(ConnectorState::SessionLost);
    }

    /// Ends the waits of a running rebalance. Returns `false` if a shutdown has begun before.
    ///
    /// The caller then joins the member's threads, and calls [`shut_down`](Self::shut_down).
    pub(crate) fn begin_shutdown(&self) -> bool {
        if !self.begin_shutdown.stop() {
            return false;
        }
        // Also wakes a rebalance that waits for messages in flight.
        self.ignore_caller();
        // A rebalance may be in `on_revoke`, which can still commit.
        self.listener.await_return();
        // Also ends calls that already wait for ZooKeeper.
        self.limit_requests();
        true
    }

    /// Revokes all partitions, closes the session, and ends the streams. No rebalance may be running.
    pub(crate) fn shut_down(&self) {
        self.stop_fetching(PartitionTopicInfo::stop_delivery);
        // The application may commit during the wait.
        self.session.lift_limit();
        let committing = self.drain_for_shutdown(&self.owned());
        self.calls_ended.stop();
        self.limit_requests();
        // Only the time limit ends a commit to a silent ZooKeeper.
        drop(committing);
        let cancelled = self.session.requests_cancelled();
        while !self.session.is_connected() && cancelled.pause(Duration::from_millis(20)) {}
        // The time limit must not cut the commits of a slow listener short.
        self.session.lift_limit();
        let owned = self.owned();
        if let Err(error) = self.commit_and_release(|| self.limit_requests())
            && self.commits_automatically()
            && !owned.partitions.is_empty()
        {
            self.committer.report(&owned, Err(error));
        }
        // Outside the group, a partition has no next owner.
        if self.topics.with(|it| it.has_joined()) {
            report_unstored(self.owned().former.values(), &self.context);
        }
        self.close();
    }

    /// Creates a delivery without streams or partitions. Starts no thread.
    pub(crate) fn new(
        context: Context,
        session: Arc<dyn GroupSession>,
        store: Arc<dyn OffsetStore>,
        fetchers: Arc<dyn Fetchers>,
    ) -> Self {
        let of_committer = Arc::clone(&session);
        let session_id = Box::new(move || of_committer.id());
        let committer = Arc::new(Committer::new(context.clone(), store, session_id));
        let (state, begin_shutdown) = (Arc::new(StateCell::new()), Stopper::new());
        Self {
            session,
            topics: Arc::new(TopicTracker::new(Arc::clone(&committer))),
            committer,
            listener: ListenerCalls::new(Arc::clone(&state), context.events.clone()),
            state,
            shutdown_begun: begin_shutdown.signal(),
            pauses: Pauses::default(),
            lost: Mutex::default(),
            fetchers,
            queues: Mutex::new(Arc::new(StreamQueues::new(&[], &context.config))),
            job: Mutex::default(),
            drain: Drain::new(),
            begin_shutdown,
            calls_ended: Stopper::new(),
            context,
        }
    }

    /// Sets the queues of the streams and their job, before their first rebalance.
    pub(crate) fn set_streams(&self, queues: StreamQueues, job: Option<Arc<Job>>) {
        // An earlier call may have failed, and left the group.
        self.pauses.clear();
        *self.lost.lock() = None;
        *self.queues.lock() = Arc::new(queues);
        *self.job.lock() = job;
    }

    pub(crate) fn job(&self) -> Option<Arc<Job>> {
        self.job.lock().clone()
    }

    pub(super) fn with_job(&self, call: impl FnOnce(&Job)) {
        if let Some(job) = self.job() {
            call(&job);
        }
    }

    /// See [`TopicTracker::report`].
    pub(crate) fn report_topics(&self, sightings: &Sightings, patience: Duration) {
        self.topics
            .report(sightings, patience, self.job().as_deref());
    }

    /// Ends those of a job's `partitions` whose topic was created again, so that no seek uses an offset of the new one.
    pub(crate) fn check_job_topics<'a>(
        &self,
        partitions: impl Iterator<Item = &'a TopicPartition>,
        stop: &StopSignal,
    ) {
        let owned = self.owned();
        let topics = topic_names(partitions.filter(|it| owned.info(it).is_some()));
        if self.job().is_none() || topics.is_empty() {
            return;
        }
        // After a failure, the job still checks its topics before it ends.
        if let Ok(found) = self.session.partitions(&topics, stop) {
            self.report_topics(&found, self.context.config.rebalance_backoff());
        }
    }

    /// Finds the topics in which the group has offsets, before the first join. `list` returns the member's topics.
    ///
    /// After a failure, each call tries again until the first assignment, whose starts would count as offsets.
    pub(super) fn find_begun_topics(
        &self,
        has_filter: bool,
        list: impl FnOnce() -> Result<Sightings, Error>,
    ) {
        let is_largest = self.context.config.auto_offset_reset() == AutoOffsetReset::Largest;
        let is_settled = self.topics.with(|it| it.begun.is_some()) || self.owned().generation > 0;
        if !is_largest || is_settled || self.job().is_some() {
            return;
        }
        match list().and_then(|topics| self.committer.begun_topics(&topics, &self.shutdown_begun)) {
            Ok(found) => self.topics.with(|it| {
                it.has_begun_filter = has_filter && !found.is_empty();
                it.begun = Some(found);
            }),
            Err(error) => log::debug!("offsets not read: {}", error.chain()),
        }
    }

    /// Returns whether the member commits by itself. Ranges are usually a repetition, which must not move the group.
    pub(crate) fn commits_automatically(&self) -> bool {
        self.context.config.auto_commit_enable() && !self.has_ranges()
    }

    pub(crate) fn queues(&self) -> Arc<StreamQueues> {
        Arc::clone(&self.queues.lock())
    }

    /// Returns the handles that a stream needs. The streams keep `member` alive.
    pub(crate) fn stream_parts(&self, member: Option<Arc<dyn StreamOwner>>) -> StreamParts {
        let session = Arc::clone(&self.session);
        StreamParts {
            member,
            commits_automatically: self.commits_automatically(),
            end: self.job().map(|job| job as _),
            context: self.context.clone(),
            committer: Arc::clone(&self.committer),
            offers: self.fetchers.offers(),
            is_leased: Arc::new(move |id| session.is_leased(id)),
            shutdown_begun: self.shutdown_begun.clone(),
            calls_ended: self.calls_ended.signal(),
        }
    }

    pub(crate) fn owned(&self) -> Arc<OwnedPartitions> {
        self.committer.owned()
    }

    pub(crate) fn pause(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        self.committer
            .steer(partitions, |owned| self.pauses.pause(partitions, owned))
    }

    pub(crate) fn resume(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        self.pauses.resume(partitions, &self.committer)
    }

    /// Returns the signal that ends the waits of a call. After the shutdown, only the listener may call.
    pub(crate) fn stop_of_caller(&self) -> Result<StopSignal, Error> {
        let open = || Some(self.calls_ended.signal()).filter(|stop| !stop.is_stopped());
        let stop = self.listener.stop_of_caller().or_else(open);
        stop.ok_or(Error::Closed)
    }

    /// Excludes the messages of this thread from the drain, because it waits for the shutdown.
    pub(crate) fn ignore_caller(&self) {
        self.drain.ignore_caller();
    }

    /// Returns whether no other member can own the partitions.
    pub(super) fn is_leased(&self, owned: &OwnedPartitions) -> bool {
        owned.session.is_none_or(|it| self.session.is_leased(it))
    }

    /// Returns the state of a connector that consumes the owned partitions.
    pub(super) fn consuming_state(&self) -> ConnectorState {
        let owned = self.owned();
        ConnectorState::Consuming {
            generation: owned.generation,
            partitions: owned.partitions.len(),
        }
    }

    /// Calls `on_lost` for partitions that were released without a commit.
    pub(super) fn call_on_lost(&self, lost: &OwnedPartitions) {
        if self.listener.is_set() && !lost.partitions.is_empty() {
            discard_uncommitted(lost);
        }
        self.listener.lose(lost, &self.shutdown_begun);
    }

    /// Starts at the stored offsets, or at the positions of the last assignment if that `is_recovered`.
    fn start_at(
        &self,
        assigned: &[ThreadPartition],
        session: Option<i64>,
        is_recovered: bool,
    ) -> Result<(), Error> {
        debug_assert!(
            self.owned().partitions.is_empty(),
            "an assignment starts before a release"
        );
        let shares = self.find_queues(assigned)?;
        let partitions: Vec<_> = assigned.iter().map(|(it, _)| it.clone()).collect();
        let stored_offsets = self.stored_offsets(&partitions, session)?;
        self.report_topics(
            &stored_offsets.topics,
            self.context.config.rebalance_backoff(),
        );
        let is_replaced = |(topic, stamp): (&String, &TopicStamp)| {
            stamp.compare(self.topics.with(|it| it.stamp(topic))) == Incarnation::Later
        };
        // The member would read the new topic as the old one, and repeat that after the next rebalance.
        if session.is_some() && stored_offsets.stamps.iter().any(is_replaced) {
            return Err(Error::GroupChanged);
        }
        *self.lost.lock() = None;
        // From here on, commits cover the partitions, and the application can seek in them.
        let owned = &self.committer.publish(|before| {
            let owned =
                self.create_partitions(before, shares, &stored_offsets, session, is_recovered);
            self.with_job(|job| job.prepare(&owned));
            owned
        });
        self.call_on_assign(owned)
            .and_then(|()| self.fetchers.start(owned.infos().cloned().collect()))
            .inspect_err(|_| self.lose_partitions())?;
        self.with_job(|job| job.on_assign(owned));
        Ok(())
    }

    fn has_ranges(&self) -> bool {
        self.job().is_some_and(|job| job.has_ranges())
    }

    fn stored_offsets(
        &self,
        partitions: &[TopicPartition],
        session: Option<i64>,
    ) -> Result<StoredOffsets, Error> {
        if self.has_ranges() {
            return Ok(StoredOffsets::default());
        }
        self.committer
            .stored_offsets(partitions, session, &self.shutdown_begun)
    }

    /// Returns the next assignment, with the pauses of the last one.
    fn create_partitions(
        &self,
        before: &OwnedPartitions,
        shares: Vec<Share>,
        stored: &StoredOffsets,
        session: Option<i64>,
        is_recovered: bool,
    ) -> Arc<OwnedPartitions> {
        let of_job = self.job().map(|job| job.begin_assignment());
        let keeping = match of_job {
            None | Some(Keeping::SeekBack) if is_recovered => Keeping::All,
            Some(keeping) => keeping,
            None if self.listener.is_set() => Keeping::Nothing,
            None => Keeping::BeforeFirstCommit,
        };
        self.topics.with(|topics| {
            for info in before.former.values() {
                let stamp = info.update(|state| state.identity.stamp());
                topics.on_release(info.topic_partition().topic(), stamp);
            }
            let positions = StartingPositions {
                context: &self.context,
                before,
                session,
                topics,
                is_job: of_job.is_some(),
                keeping,
            };
            let owned = positions.create_partitions(shares, stored);
            self.pauses.restore(&owned, topics);
            Arc::new(owned)
        })
    }

    /// Adds the queue of its stream to each partition.
    fn find_queues(&self, assigned: &[ThreadPartition]) -> Result<Vec<Share>, Error> {
        let (queues, job) = (self.queues(), self.job());
        let with_queue = |(partition, thread): &ThreadPartition| {
            // Without a queue, another process has changed our registration. The next attempt restores it.
            let queue = queues.of(partition.topic(), thread);
            let queue = queue.ok_or(Error::GroupChanged)?;
            let open = job
                .as_ref()
                .map(|job| job.open_queue(partition.topic(), queue));
            let queue = open.unwrap_or_else(|| Arc::clone(queue));
            Ok((partition.clone(), thread.clone(), queue))
        };
        assigned.iter().map(with_queue).collect()
    }

    /// Calls the listener. Also fails if the session may have ended during a slow call.
    fn call_on_assign(&self, owned: &OwnedPartitions) -> Result<(), Error> {
        let set_assigning = |is_assigning| {
            for info in owned.infos() {
                info.update(|state| {
                    if let Some(first) = &mut state.first_start {
                        first.is_assigning = is_assigning;
                    }
                });
            }
        };
        set_assigning(true);
        let called = self.listener.assign(owned, &self.shutdown_begun);
        set_assigning(false);
        called?;
        if !self.is_leased(owned) {
            return Err(Error::SessionExpired);
        }
        Ok(())
    }

    /// Returns whether the member waits for a right on one of its topics.
    pub(crate) fn has_denial(&self) -> bool {
        let is_denied = |info: &Arc<PartitionTopicInfo>| {
            info.update(|state| matches!(state.failure.as_deref(), Some(Shortfall::Denied(_))))
        };
        self.topics.with(|it| !it.denied().is_empty()) || self.owned().infos().any(is_denied)
    }

    /// Stops the fetchers and drops queued messages, after `stop` was called for each partition.
    fn stop_fetching(&self, stop: impl Fn(&Arc<PartitionTopicInfo>)) {
        self.owned().infos().for_each(stop);
        self.fetchers.stop();
        report_skipped(self.owned().infos(), SkipOccasion::End, &self.context);
        self.queues().all().for_each(|queue| queue.clear());
    }

    /// Fails at a shutdown, which waits for the messages itself.
    fn drain_for_rebalance(&self, owned: &OwnedPartitions) -> Result<(), Error> {
        let timeout = self.context.config.rebalance_drain_timeout();
        if self.drain(owned, timeout, || self.shutdown_begun.is_stopped()) {
            self.report_late_messages(timeout);
        }
        if self.shutdown_begun.is_stopped() {
            return Err(Error::Closed);
        }
        Ok(())
    }

    /// Waits for the messages in flight, and longer for a running handler of `process_batch`.
    ///
    /// The process can be killed during that wait, so the returned thread commits the finished batches.
    fn drain_for_shutdown(&self, owned: &OwnedPartitions) -> Option<ShutdownableThread> {
        let (config, is_manual) = (&self.context.config, !self.commits_automatically());
        let timeout = config.drain_timeout();
        let rest = config.handler_timeout().saturating_sub(timeout);
        // A manual commit follows the handler, and needs its own time.
        let awaits_commit = is_manual && self.has_handler();
        let (mut is_late, mut committing) = (self.drain(owned, timeout, || false), None);
        if !rest.is_zero() && (awaits_commit || self.has_handler()) {
            let (committer, attempts) = (Arc::clone(&self.committer), config.commit_attempts());
            let commit = move |stop| _ = committer.commit_changed(attempts, &stop, |_| true);
            // Without the thread, the last commit still follows.
            committing =
                (!is_manual).then(|| ShutdownableThread::start("auto-commit", commit).ok());
            let last = if is_manual {
                timeout.min(rest)
            } else {
                Duration::from_millis(1)
            };
            is_late = self.drain(owned, rest, || !self.has_handler())
                || self.drain(owned, last, || false);
        }
        if is_late {
            self.report_late_messages(if self.has_handler() {
                timeout + rest
            } else {
                timeout
            });
        }
        committing.flatten()
    }

    /// Whether a shutdown would wait for a running handler of `process_batch`.
    pub(crate) fn has_handler(&self) -> bool {
        self.drain.has_handler(self.queues().all())
    }

    /// Waits until no message is in flight, `is_over`, or the session of `owned` is lost. Returns whether it timed out.
    fn drain(
        &self,
        owned: &OwnedPartitions,
        timeout: Duration,
        is_over: impl Fn() -> bool,
    ) -> bool {
        // No commit can cover the messages of partitions that are released already.
        let is_over = || is_over() || owned.partitions.is_empty() || !self.is_leased(owned);
        self.drain.wait(self.queues().all(), timeout, is_over)
    }

    /// Sends [`Event::DrainTimedOut`], and logs only the cures that the program can use.
    fn report_late_messages(&self, wait: Duration) {
        // A program that sets `consumed.on=next`, such as `kzc`, knows when its messages are consumed.
        let cure = match self.context.config.chosen_consumed_on() {
            _ if self.has_handler() => "",
            None => "; call MessageStream::commit when you stop reading",
            Some(ConsumedOn::Ack) => "; acknowledge each message when it is finished",
            Some(ConsumedOn::Next | ConsumedOn::Return) => "",
        };
        let text = late_messages(wait, self.context.config.max_poll_records());
        log::warn!(target: "kafka_zk_consumer::events", "{text}{cure}");
        self.context.events.send_unlogged(Event::DrainTimedOut);
    }

    /// Calls `on_revoke`, commits, and releases the partitions, in a rebalance and at the shutdown.
    ///
    /// Loses them instead, and fails, if other members may own them.
    fn commit_and_release(&self, before_commit: impl FnOnce()) -> Result<(), Error> {
        let owned = self.owned();
        if !self.is_leased(&owned) {
            // The release waits for a running commit.
            before_commit();
            self.lose();
            return Err(Error::SessionExpired);
        }
        // Seeks must fail from here on, because the last commit could miss them.
        owned.infos().for_each(|info| info.revoke());
        // The start of a shutdown must not cut these commits short, because it finds nothing left to commit.
        let stop = self.session.requests_cancelled();
        let is_ready = self.listener.revoke(&owned, &stop);
        before_commit();
        if !is_ready {
            discard_uncommitted(&owned);
        }
        if is_ready && self.commits_automatically() {
            let attempts = self.context.config.commit_attempts();
            self.committer
                .commit_and_withdraw(attempts, &stop, || self.cancel_reason());
            self.with_job(|job| job.on_release(&owned));
        } else {
            self.withdraw(&owned);
        }
        Ok(())
    }

    /// Releases all partitions without a commit, and calls `on_lost`.
    fn lose_partitions(&self) {
        let lost = self.owned();
        // All stop before the first is revoked, so that a refused pause applies to each partition that it names.
        lost.infos().for_each(PartitionTopicInfo::stop_delivery);
        self.stop_fetching(PartitionTopicInfo::revoke);
        lost.with_released()
            .for_each(|info| info.update(|state| state.commits.was_lost = true));
        self.withdraw(&lost);
        self.call_on_lost(&lost);
        *self.lost.lock() = Some(lost);
    }

    fn withdraw(&self, owned: &Arc<OwnedPartitions>) {
        // First, so that a commit of the application that finds no partitions knows of their loss.
        self.with_job(|job| job.on_release(owned));
        self.committer.withdraw();
    }

    /// Cancels all requests to ZooKeeper or the coordinator after [`SHUTDOWN_GRACE`] without progress.
    fn limit_requests(&self) {
        self.session.start_limit(sync::now() + SHUTDOWN_GRACE);
    }

    /// Names the service whose requests [`limit_requests`](Self::limit_requests) has cancelled.
    fn cancel_reason(&self) -> String {
        let config = &self.context.config;
        let service = if config.stores_offsets_in_kafka() && self.session.is_connected() {
            String::from("the group's coordinator")
        } else {
            let servers = config.zookeeper_connect().unwrap_or_default();
            format!("ZooKeeper {servers}")
        };
        format!("{service} did not respond within the time limit of the shutdown")
    }

    /// Closes the session, the events and the streams.
    fn close(&self) {
        if self.session.requests_cancelled().is_stopped() {
            let reason =
                self.cancel_reason() + "; the member can stay in its group until its session ends";
            let event = Event::ShutdownIncomplete { reason };
            self.context.events.send(event);
        }
        self.session.close();
        self.committer.disconnect();
        self.pauses.clear();
        self.state.set(ConnectorState::ShutDown);
        self.context.events.close();
        // Last, because a program can exit when its streams have ended.
        self.queues().all().for_each(|queue| queue.close());
        // The listener may hold a clone of the connector, and neither would ever be freed.
        self.listener.clear();
    }
}

/// Makes the uncommitted messages come again, after a listener may have discarded their results.
fn discard_uncommitted(owned: &OwnedPartitions) {
    owned
        .with_released()
        .for_each(|info| info.update(|state| state.commits.discard()));
}
