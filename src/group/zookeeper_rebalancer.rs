//! Decides when to rebalance, and retries until it succeeds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};

use crate::context::Context;
use crate::coordination::{BrokerRegistry, TopicRegistry};
use crate::error::Error;
use crate::events::Event;
use crate::group::attempts::Attempts;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::job_release::STREAMS_ENDED;
use crate::group::member::{Member, Rebalanced};
use crate::group::rebalance_schedule::{Retry, SHORTEST_BACKOFF};
use crate::group::rebalancer::Rebalancer;
use crate::sync;
use crate::thread::StopSignal;
use crate::topics::Sighting;
use crate::zk::{SessionEvent, ZkClient, ZkEvent};

/// Pause after a change of the topics that a filter reads, so that one rebalance covers many changes.
const TOPICS_PAUSE: Duration = Duration::from_millis(200);

/// Minimum pause between rebalances for changed topics: a multiple of the last rebalance's duration, and a maximum.
///
/// Otherwise a member with thousands of partitions would rebalance all the time while topics change.
const TOPICS_REST: (u32, Duration) = (4, Duration::from_secs(2));

/// Pause between two requests for the offsets of a topic that an ACL hides.
const RIGHTS_PAUSE: Duration = Duration::from_secs(2);

/// The duration of a slow join. With the default session timeout, the join has succeeded or failed before.
const SLOW_JOIN: Duration = Duration::from_secs(10);

/// Two ends of a lease within this many session timeouts probably have a lasting cause.
const REPEAT_TIMEOUTS: u32 = 20;

/// The usual cause of such ends.
const FULL_LINK: &str = "the lease has ended repeatedly; if ZooKeeper is up, and fetches fill the link and delay \
    its responses, lower socket.receive.buffer.bytes or raise zookeeper.session.timeout.ms";

/// Turns ZooKeeper events into rebalances. Events that arrive together cause one rebalance.
pub(crate) struct ZooKeeperRebalancer {
    member: Member,
    context: Context,
    delivery: Arc<Delivery>,
    zk: Arc<ZkClient>,
    shutdown_begun: StopSignal,
    zk_events: Receiver<ZkEvent>,
    attempts: Attempts,
    /// The list of topics has changed, which may not affect this member.
    topics_changed: bool,
    /// Earliest time for a rebalance that only changed topics have caused.
    topics_rest_ends: Instant,
    next_check: Instant,
    /// When the lease of this session has last ended, and whether [`FULL_LINK`] was reported.
    lease_ended: Option<(Instant, bool)>,
}

impl Rebalancer for ZooKeeperRebalancer {
    /// Fails after `rebalance.max.retries` attempts that took at least as many times `rebalance.backoff.ms`, and leaves
    /// the group. If an owner node blocks it, it also waits until the nodes of a crashed member would be deleted.
    fn first(&mut self) -> Result<(), Error> {
        let mut at_least = Duration::ZERO;
        let mut is_reported = false;
        self.trigger("streams were created");
        loop {
            self.wait();
            let outcome = self.step();
            if !self.is_pending() {
                return Ok(());
            }
            if self.shutdown_begun.is_stopped() {
                return Err(Error::Closed);
            }
            let mut owner = None;
            if let Err(Error::OwnershipConflict { owner: thread, .. }) = &outcome {
                at_least = at_least.max(self.member.group.crashed_member_lasts());
                owner = Some(thread.clone());
            }
            if let Some(error) = self.final_error(outcome, at_least) {
                self.leave();
                return Err(error);
            }
            if owner.is_some() && !is_reported && self.attempts.schedule.has_lasted(SLOW_JOIN) {
                is_reported = true;
                self.context.events.send(Event::SlowJoin { owner });
            }
        }
    }

    fn run(mut self: Box<Self>) {
        while !self.shutdown_begun.is_stopped() {
            self.wait();
            if !self.is_pending() && self.member.must_release() {
                self.trigger(STREAMS_ENDED);
            }
            if !self.is_pending() && self.zk.is_connected() && self.member.has_new_right() {
                self.trigger("a right on a topic was granted");
            }
            if self.is_pending() && self.delivery.release_after_job() {
                return self.leave_after_job();
            }
            if self.step().is_err() {
                self.attempts.report_repeated_failure();
            }
        }
    }
}

impl ZooKeeperRebalancer {
    pub(crate) fn new(member: Member, zk_events: Receiver<ZkEvent>) -> Self {
        Self {
            context: member.delivery.context.clone(),
            delivery: Arc::clone(&member.delivery),
            zk: Arc::clone(&member.zk),
            shutdown_begun: member.delivery.shutdown_begun.clone(),
            attempts: Attempts::new(Arc::clone(&member.delivery)),
            member,
            zk_events,
            topics_changed: false,
            topics_rest_ends: sync::now(),
            next_check: sync::now(),
            lease_ended: None,
        }
    }

    fn is_pending(&self) -> bool {
        self.attempts.schedule.next_attempt().is_some()
    }

    /// Returns the error that ends the first rebalance, once it has taken `at_least`. `None` to continue.
    fn final_error(&self, outcome: Result<(), Error>, at_least: Duration) -> Option<Error> {
        let (schedule, now) = (&self.attempts.schedule, sync::now());
        match outcome {
            Err(error) if !error.is_retriable() || self.attempts.is_exhausted(&error, at_least) => {
                Some(self.attempts.final_error(&self.member.id, error))
            }
            Ok(()) if schedule.is_overdue(now, at_least) && !self.zk.is_connected() => {
                Some(Error::ZooKeeper {
                    doing: String::from("the first rebalance"),
                    source: "disconnected".into(),
                })
            }
            Ok(()) | Err(_) => None,
        }
    }

    /// Leaves the group after a failed start or a job, so that other members get its partitions.
    ///
    /// Returns `false` if nodes may remain.
    fn leave(&mut self) -> bool {
        let left = self.delete_nodes();
        // A shutdown cancels the requests, and deletes the nodes by closing the session.
        if let Err(error) = &left
            && !self.shutdown_begun.is_stopped()
        {
            log::warn!(
                "member {} could not leave: {}",
                self.member.id,
                error.chain()
            );
        }
        self.delivery.state.set(ConnectorState::Created);
        left.is_ok()
    }

    /// Leaves, and retries until the shutdown. A remaining node would block the group as long as the session lasts.
    fn leave_after_job(&mut self) {
        let backoff = self.context.config.rebalance_backoff();
        let mut has_left = self.leave();
        while !has_left && self.shutdown_begun.pause(backoff.max(SHORTEST_BACKOFF)) {
            has_left = self.delete_nodes().is_ok();
        }
    }

    fn delete_nodes(&mut self) -> Result<(), Error> {
        self.member.release_claimed()?;
        self.member.group.unregister(&self.member.id)
    }

    /// Does what is due after a wait. Fails if an attempt to rebalance fails.
    fn step(&mut self) -> Result<(), Error> {
        if self.shutdown_begun.is_stopped() {
            return Ok(());
        }
        let now = sync::now();
        if !self.zk.is_connected() {
            self.lose_partitions_after_lease(now);
            return Ok(());
        }
        if std::mem::take(&mut self.topics_changed) {
            self.check_topics();
        }
        match self.attempts.schedule.next_attempt() {
            Some(due) if due <= now => return self.attempt(),
            None if self.next_check <= now => self.check(),
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Waits until an attempt or a check is due, the lease ends, or an event arrives.
    fn wait(&mut self) {
        let zk = &self.zk;
        let next_attempt = self.attempts.schedule.next_attempt();
        let mut until = next_attempt.unwrap_or(self.next_check);
        until = self.member.release.next_check(&self.delivery, until);
        if self.member.lacks_right() {
            until = until.min(sync::now() + RIGHTS_PAUSE);
        }
        if !zk.is_connected() {
            until = until
                .max(sync::now() + SHORTEST_BACKOFF)
                .min(self.lease_end());
        }
        match sync::receive_or_stop(&self.zk_events, &[self.shutdown_begun.receiver()], until) {
            Ok(event) => self.handle(event),
            // A closed client must not cause a busy loop.
            Err(RecvTimeoutError::Disconnected) => _ = self.shutdown_begun.pause_until(until),
            Err(RecvTimeoutError::Timeout) => {}
        }
        while let Ok(event) = self.zk_events.try_recv() {
            self.handle(event);
        }
    }

    /// Returns when the delivery must stop. Without partitions, returns a later time.
    fn lease_end(&self) -> Instant {
        if self.delivery.owned().partitions.is_empty() {
            return sync::now() + self.zk.session_timeout();
        }
        self.zk.lease_ends()
    }

    fn handle(&mut self, event: ZkEvent) {
        match event {
            ZkEvent::Session(event) => self.handle_session(&event),
            ZkEvent::NodeDeleted(path) => {
                // Fetching continues while a rebalance reads the group, and would reach the next topic of that name.
                if let (Some(topic), Some(_)) =
                    (TopicRegistry::topic_of(&path), self.delivery.job())
                {
                    let missing = [(topic.to_owned(), Sighting::Missing)];
                    self.delivery.report_topics(&missing.into(), Duration::ZERO);
                }
                self.handle_node(&path);
            }
            ZkEvent::NodeCreated(path)
            | ZkEvent::DataChanged(path)
            | ZkEvent::ChildrenChanged(path) => self.handle_node(&path),
        }
    }

    fn handle_node(&mut self, path: &str) {
        if path == self.member.group.members_path() {
            self.trigger("members changed");
        } else if path == BrokerRegistry::PATH {
            // Watched only while there was no broker.
            self.trigger("brokers changed");
        } else if path == TopicRegistry::PATH {
            self.topics_changed = true;
        } else if let Some(topic) = TopicRegistry::topic_of(path) {
            // A job must not read the next topic of that name during a pause.
            let pause = if self.member.view.has_filter() && self.delivery.job().is_none() {
                self.topics_pause()
            } else {
                Duration::ZERO
            };
            self.attempts
                .trigger(&format!("topic {topic} changed"), pause);
        } else if let Some(member) = self.member.group.member_of(path)
            && self.member.view.problems.is_unusable(path)
        {
            // Some clients create the node before they write the registration.
            self.trigger(&format!("the registration of {member} changed"));
        } else if self.attempts.schedule.is_blocked_by(path) {
            self.trigger("the owner of a partition changed");
        }
    }

    /// Changes the state before it sends the event, because the application may read the state next.
    fn handle_session(&mut self, event: &SessionEvent) {
        match event {
            SessionEvent::Disconnected => {
                if !self.delivery.owned().partitions.is_empty() {
                    self.delivery.state.set(ConnectorState::Disconnected);
                }
                self.context.stats.zookeeper_disconnects.increment();
                self.context.events.send(event.into());
            }
            // Keep `claimed`: a running attempt may have created nodes in the next session.
            SessionEvent::Expired => {
                self.lease_ended = None;
                self.delivery.lose();
                self.context.events.send(event.into());
            }
            SessionEvent::LoginFailed { .. } => self.context.events.send(event.into()),
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                self.context.events.send(event.into());
                self.trigger("zookeeper is connected again");
            }
        }
    }

    fn lose_partitions_after_lease(&mut self, now: Instant) {
        let owns = !self.delivery.owned().partitions.is_empty();
        if owns && self.zk.lease_ends() <= now {
            self.delivery.lose();
            self.context.events.send(Event::LeaseEnded);
            let span = self.zk.session_timeout().saturating_mul(REPEAT_TIMEOUTS);
            let earlier = self
                .lease_ended
                .filter(|(time, _)| now.saturating_duration_since(*time) < span);
            self.lease_ended = Some((now, earlier.is_some()));
            if let Some((_, false)) = earlier {
                log::warn!("{FULL_LINK}");
            }
            self.trigger(earlier.map_or("zookeeper was out of reach", |_| FULL_LINK));
        }
    }

    /// Triggers a rebalance if the topics of this member may have changed. A pending one reads them anyway.
    fn check_topics(&mut self) {
        if !self.is_pending() && !matches!(self.member.view.is_concerned_by_topics(), Ok(false)) {
            self.attempts
                .trigger("topics came or went", self.topics_pause());
        }
    }

    /// Returns the pause before a rebalance that only changed topics have caused.
    fn topics_pause(&self) -> Duration {
        let rest = self.topics_rest_ends;
        rest.saturating_duration_since(sync::now())
            .max(TOPICS_PAUSE)
    }

    /// Requests a rebalance, or an earlier retry of a failed one.
    fn trigger(&mut self, reason: &str) {
        self.attempts.trigger(reason, Duration::ZERO);
    }

    fn attempt(&mut self) -> Result<(), Error> {
        self.attempts.show_pending(self.zk.is_connected());
        let (started, members) = (sync::now(), self.member.members.clone());
        match self.member.rebalance() {
            Ok(outcome) => {
                let (times, longest) = TOPICS_REST;
                let rest = sync::now()
                    .duration_since(started)
                    .saturating_mul(times)
                    .min(longest);
                self.topics_rest_ends = sync::now() + rest;
                self.succeeded(outcome);
                Ok(())
            }
            Err(_) if self.shutdown_begun.is_stopped() => Err(Error::Closed),
            Err(error) => {
                let retry = match error {
                    // While members join faster than an attempt takes, each one meets another change.
                    Error::GroupChanged if members != self.member.members => Retry::AtOnce,
                    _ => self.prepare_retry(&error),
                };
                self.attempts.failed(&error, retry, self.zk.is_connected());
                Err(error)
            }
        }
    }

    fn succeeded(&mut self, outcome: Rebalanced) {
        self.schedule_check();
        match outcome {
            Rebalanced::NoBrokers => {
                self.attempts.schedule.on_success(sync::now());
                self.delivery.state.set(ConnectorState::WaitingForBrokers);
                self.member.view.report_no_brokers();
            }
            Rebalanced::Done => {
                let newcomers = &self.delivery.newcomers;
                newcomers.on_rebalanced(&self.member.members, &self.zk, &self.zk_events);
                self.delivery.state.set(self.delivery.consuming_state());
                self.attempts.succeeded(&self.member.view.topic_count);
                // Sets the watches that spare the checks their requests. The next check reports a lost node.
                let _ = self.member.first_missing_node();
            }
        }
    }

    /// Chooses when to retry. Watches an owner node that blocks the rebalance, so that its deletion triggers a retry.
    fn prepare_retry(&self, error: &Error) -> Retry {
        let Error::OwnershipConflict { path, owner } = error else {
            return Retry::AfterBackoff;
        };
        let group = &self.member.group;
        match group.owners.watch(path) {
            Ok(true) => Retry::AfterChangeOf {
                path: path.clone(),
                expiry: self
                    .member
                    .is_in_group(owner)
                    .then(|| group.crashed_member_lasts()),
            },
            Ok(false) => Retry::AtOnce,
            Err(_) => Retry::AfterBackoff,
        }
    }

    fn schedule_check(&mut self) {
        let mut pause = self.zk.session_timeout();
        if self.member.view.has_unusable_topics() {
            pause = pause.min(self.context.config.rebalance_backoff());
        }
        self.next_check = sync::now() + pause;
    }

    /// Checks that the member's nodes still exist, because another process may have deleted them.
    fn check(&mut self) {
        self.schedule_check();
        match self.member.first_missing_node() {
            Ok(None) => {}
            Ok(Some(path)) => {
                self.context.stats.nodes_lost.increment();
                self.trigger(&format!("{path} is gone or taken"));
                self.context.events.send(Event::NodesLost { path });
            }
            Err(error) => log::debug!("nodes not checked: {}", error.chain()),
        }
        if let Ok(true) = self.member.view.is_topic_usable_again() {
            self.trigger("the node of a topic is usable again");
        }
    }
}
