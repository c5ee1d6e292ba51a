//! Decides when to rebalance, and retries until it succeeds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, select};

use crate::context::Context;
use crate::coordination::{BrokerRegistry, TopicRegistry};
use crate::error::Error;
use crate::events::Event;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::member::{Member, Rebalanced};
use crate::group::pending_rebalance::{Obstacle, PendingRebalance, SHORTEST_BACKOFF};
use crate::group::rebalancer::Rebalancer;
use crate::thread::StopSignal;
use crate::zk::{SessionEvent, ZkClient, ZkEvent};

/// Pause after a change of the topics that a filter reads, so that one rebalance covers many changes.
const TOPICS_PAUSE: Duration = Duration::from_millis(200);

/// Minimum pause between rebalances for changed topics: a multiple of the last rebalance's duration, and a maximum.
///
/// Otherwise a member with thousands of partitions would rebalance all the time while topics change.
const TOPICS_REST: (u32, Duration) = (4, Duration::from_secs(2));

/// Pause between checks while the streams wait for other members to claim partitions.
const CLAIMS_PAUSE: Duration = Duration::from_millis(100);

/// Turns ZooKeeper events into rebalances. Events that arrive together cause one rebalance.
pub(crate) struct ZooKeeperRebalancer {
    member: Member,
    context: Context,
    delivery: Arc<Delivery>,
    zk: Arc<ZkClient>,
    stop: StopSignal,
    zk_events: Receiver<ZkEvent>,
    pending: Option<PendingRebalance>,
    /// The list of topics has changed, which may not affect this member.
    topics_changed: bool,
    /// Earliest time for a rebalance that only changed topics have caused.
    topics_rest_ends: Instant,
    next_check: Instant,
}

impl Rebalancer for ZooKeeperRebalancer {
    /// Fails after `rebalance.max.retries` attempts that took at least as many times `rebalance.backoff.ms`, and leaves
    /// the group. If an owner node blocks it, it also waits until the nodes of a crashed member would be deleted.
    fn first(&mut self) -> Result<(), Error> {
        let started = Instant::now();
        let config = &self.context.config;
        let retries = config.rebalance_max_retries();
        let mut patience = config.rebalance_backoff().saturating_mul(retries);
        self.trigger("streams were created");
        loop {
            let outcome = self.turn();
            if self.pending.is_none() {
                return Ok(());
            }
            if self.stop.is_stopped() {
                return Err(Error::Closed);
            }
            if matches!(outcome, Err(Error::OwnershipConflict { .. })) {
                patience = patience.max(self.member.group.crashed_member_lasts());
            }
            if let Some(error) = self.final_error(outcome, started.elapsed() < patience) {
                self.leave();
                return Err(error);
            }
        }
    }

    fn run(mut self: Box<Self>) {
        while !self.stop.is_stopped() {
            if self.turn().is_err() {
                self.report_failed();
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
            stop: member.delivery.stop.clone(),
            member,
            zk_events,
            pending: None,
            topics_changed: false,
            topics_rest_ends: Instant::now(),
            next_check: Instant::now(),
        }
    }

    /// Returns the error that ends the first rebalance. `None` to continue.
    fn final_error(&self, outcome: Result<(), Error>, is_patient: bool) -> Option<Error> {
        let attempts = self
            .pending
            .as_ref()
            .map_or(0, |pending| pending.failed_attempts);
        match outcome {
            Err(error) if !error.is_retriable() => Some(error),
            Err(error)
                if !is_patient && attempts >= self.context.config.rebalance_max_retries() =>
            {
                Some(Error::RebalanceFailed {
                    member: self.member.id.clone(),
                    attempts,
                    source: Box::new(error),
                })
            }
            Ok(()) if !is_patient && !self.zk.is_connected() => Some(Error::ZooKeeper {
                doing: String::from("the first rebalance"),
                source: "disconnected".into(),
            }),
            Ok(()) | Err(_) => None,
        }
    }

    /// Reports a rebalance that has failed `rebalance.max.retries` times or more, once for each reason.
    fn report_failed(&mut self) {
        let retries = self.context.config.rebalance_max_retries();
        let pending = self.pending.as_mut();
        if let Some(event) = pending.and_then(|pending| pending.failure_to_report(retries)) {
            self.context.events.send(event);
        }
    }

    /// Leaves the group after a failed start, so that other members get its partitions.
    fn leave(&mut self) {
        let left = self
            .member
            .release_claimed()
            .and_then(|()| self.member.group.unregister(&self.member.id));
        if let Err(error) = left {
            log::warn!(
                "member {} could not leave: {}",
                self.member.id,
                error.chain()
            );
        }
        self.delivery.state.set(ConnectorState::Created);
    }

    /// Waits for the next event or deadline, and handles it. Fails if an attempt to rebalance fails.
    fn turn(&mut self) -> Result<(), Error> {
        self.wait();
        if self.stop.is_stopped() {
            return Ok(());
        }
        let now = Instant::now();
        if !self.zk.is_connected() {
            self.lose_partitions_after_lease(now);
            return Ok(());
        }
        if std::mem::take(&mut self.topics_changed) {
            self.check_topics();
        }
        if self
            .pending
            .as_ref()
            .is_some_and(|pending| pending.next_attempt <= now)
        {
            return self.attempt();
        }
        if self.pending.is_none() && self.next_check <= now {
            self.check();
        }
        Ok(())
    }

    /// Waits until an attempt or a check is due, the lease ends, or an event arrives.
    fn wait(&mut self) {
        let zk = &self.zk;
        let mut until = self.next_check;
        if let Some(pending) = &self.pending {
            until = pending.next_attempt;
        }
        if !zk.is_connected() {
            until = until
                .max(Instant::now() + SHORTEST_BACKOFF)
                .min(self.lease_end());
        }
        let timer = crossbeam_channel::at(until);
        let event = select! {
            recv(self.zk_events) -> event => event.map_err(|_| self.stop.pause_until(until)).ok(),
            recv(self.stop.receiver()) -> _ => None,
            recv(timer) -> _ => None,
        };
        event.into_iter().for_each(|event| self.handle(event));
        while let Ok(event) = self.zk_events.try_recv() {
            self.handle(event);
        }
    }

    /// Returns when the delivery must stop. Without partitions, returns a later time.
    fn lease_end(&self) -> Instant {
        if self.delivery.owned().partitions.is_empty() {
            return Instant::now() + self.zk.session_timeout();
        }
        self.zk.lease_ends()
    }

    fn handle(&mut self, event: ZkEvent) {
        match event {
            ZkEvent::Session(event) => self.handle_session(&event),
            ZkEvent::NodeCreated(path)
            | ZkEvent::NodeDeleted(path)
            | ZkEvent::DataChanged(path)
            | ZkEvent::ChildrenChanged(path) => self.handle_node(&path),
        }
    }

    fn handle_node(&mut self, path: &str) {
        let is_obstacle = |pending: &PendingRebalance| pending.is_blocked_by(path);
        if path == self.member.group.members_path() {
            self.trigger("members changed");
        } else if path == BrokerRegistry::PATH {
            // Watched only while there was no broker.
            self.trigger("brokers changed");
        } else if path == TopicRegistry::PATH {
            self.topics_changed = true;
        } else if let Some(topic) = TopicRegistry::topic_of(path) {
            let pause = if self.member.view.has_filter() {
                self.topics_pause()
            } else {
                Duration::ZERO
            };
            self.trigger_after(&format!("topic {topic} changed"), pause);
        } else if let Some(member) = self.member.group.member_of(path) {
            self.trigger(&format!("the registration of {member} changed"));
        } else if self.pending.as_ref().is_some_and(is_obstacle) {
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
            SessionEvent::Expired => self.lose_partitions(event.into()),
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
            self.lose_partitions(Event::LeaseEnded);
            self.trigger("zookeeper was out of reach");
        }
    }

    fn lose_partitions(&mut self, why: Event) {
        self.delivery.lose();
        self.context.events.send(why);
    }

    /// Triggers a rebalance if the topics of this member may have changed. A pending one reads them anyway.
    fn check_topics(&mut self) {
        if self.pending.is_none() && !matches!(self.member.view.is_concerned_by_topics(), Ok(false))
        {
            self.trigger_after("topics came or went", self.topics_pause());
        }
    }

    /// Returns the pause before a rebalance that only changed topics have caused.
    fn topics_pause(&self) -> Duration {
        let rest = self.topics_rest_ends;
        rest.saturating_duration_since(Instant::now())
            .max(TOPICS_PAUSE)
    }

    /// Requests a rebalance, or an earlier retry of a failed one.
    fn trigger(&mut self, reason: &str) {
        self.trigger_after(reason, Duration::ZERO);
    }

    /// As [`trigger`](Self::trigger), after a pause.
    fn trigger_after(&mut self, reason: &str, pause: Duration) {
        match &mut self.pending {
            Some(pending) => pending.hurry(pause, self.context.config.rebalance_backoff()),
            None => {
                let trigger = reason.to_owned();
                self.context
                    .events
                    .send(Event::RebalanceStarted { trigger });
                self.pending = Some(PendingRebalance::after(pause));
            }
        }
    }

    fn attempt(&mut self) -> Result<(), Error> {
        self.show_pending();
        let started = Instant::now();
        match self.member.rebalance() {
            Ok(outcome) => {
                let (times, longest) = TOPICS_REST;
                let rest = started.elapsed().saturating_mul(times).min(longest);
                self.topics_rest_ends = Instant::now() + rest;
                self.succeeded(outcome);
                Ok(())
            }
            Err(_) if self.stop.is_stopped() => Err(Error::Closed),
            Err(error) => {
                self.failed(&error);
                Err(error)
            }
        }
    }

    fn show_pending(&self) {
        if let Some(pending) = &self.pending {
            self.delivery.state.set(pending.state());
        }
    }

    fn succeeded(&mut self, outcome: Rebalanced) {
        let since = self.pending.take().map(|pending| pending.since);
        self.schedule_check();
        match outcome {
            Rebalanced::NoBrokers => {
                self.delivery.state.set(ConnectorState::WaitingForBrokers);
                self.member.view.report_no_brokers();
            }
            Rebalanced::Changed | Rebalanced::Unchanged => {
                self.delivery.state.set(self.delivery.consuming_state());
                let took = since.map(|since| since.elapsed()).unwrap_or_default();
                self.delivery.report_rebalance(took);
            }
        }
    }

    fn failed(&mut self, error: &Error) {
        self.context.stats.rebalance_failures.increment();
        let obstacle = self.watch_obstacle(error);
        let backoff = self.context.config.rebalance_backoff();
        let pending = self.pending.as_mut();
        let event = pending.and_then(|pending| pending.retry_after(error, obstacle, backoff));
        self.show_pending();
        if let Some(event) = event {
            self.context.events.send(event);
        }
    }

    /// Watches the owner node that blocks the rebalance, so that its deletion triggers a retry.
    fn watch_obstacle(&self, error: &Error) -> Option<Obstacle> {
        let Error::OwnershipConflict { path, .. } = error else {
            return None;
        };
        match self.member.group.watch_owner(path) {
            Ok(true) => Some(Obstacle::At(path.clone())),
            Ok(false) => Some(Obstacle::Gone),
            Err(_) => None,
        }
    }

    fn schedule_check(&mut self) {
        let mut pause = self.zk.session_timeout();
        if self.member.view.has_unusable_topics() {
            pause = pause.min(self.context.config.rebalance_backoff());
        }
        if self.member.awaits_claims() {
            pause = pause.min(CLAIMS_PAUSE);
        }
        let next = Instant::now() + pause;
        let expiry = self.member.earlier_members_expiry();
        self.next_check = expiry.map_or(next, |expiry| expiry.min(next));
    }

    /// Checks that the member's nodes still exist, because another process may have deleted them.
    fn check(&mut self) {
        self.member.trust_earlier_members();
        self.member.check_claims();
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
