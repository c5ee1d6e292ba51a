//! Decides when a member of a broker-coordinated group rebalances, and retries until it succeeds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::select;

use crate::context::Context;
use crate::coordination::TopicCount;
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::group::broker_group::broker_member::{BrokerMember, TopicChange};
use crate::group::broker_group::broker_session::BrokerSession;
use crate::group::broker_group::membership::{MemberStatus, Membership, code_of};
use crate::group::broker_group::migration_guard::await_zookeeper_members;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::pending_rebalance::{PendingRebalance, SHORTEST_BACKOFF};
use crate::group::rebalancer::Rebalancer;

/// Turns the results of heartbeats and changes of topics into rebalances.
pub(crate) struct BrokerRebalancer {
    member: BrokerMember,
    membership: Arc<Membership>,
    context: Context,
    delivery: Arc<Delivery>,
}

impl Rebalancer for BrokerRebalancer {
    fn first(&mut self) -> Result<(), Error> {
        await_zookeeper_members(&self.context, &self.delivery.stop)?;
        let mut pending = self.begin("streams were created");
        let Err(error) = self.retry(&mut pending) else {
            return Ok(());
        };
        self.membership.leave();
        self.delivery.state.set(ConnectorState::Created);
        if !error.is_retriable() {
            return Err(error);
        }
        Err(Error::RebalanceFailed {
            member: self.member.id.clone(),
            attempts: pending.failed_attempts,
            source: Box::new(error),
        })
    }

    fn run(mut self: Box<Self>) {
        while let Some(trigger) = self.await_trigger() {
            let mut pending = self.begin(trigger);
            while self.retry(&mut pending).is_err() && !self.delivery.stop.is_stopped() {
                let retries = self.context.config.rebalance_max_retries();
                if let Some(event) = pending.failure_to_report(retries) {
                    self.context.events.send(event);
                }
            }
        }
    }
}

impl BrokerRebalancer {
    pub(crate) fn new(
        id: String,
        topic_count: TopicCount,
        session: Arc<BrokerSession>,
        delivery: Arc<Delivery>,
    ) -> Self {
        Self {
            membership: Arc::clone(&session.membership),
            context: delivery.context.clone(),
            member: BrokerMember::new(id, topic_count, session, Arc::clone(&delivery)),
            delivery,
        }
    }

    /// Waits for the reason of the next rebalance. `None` at the shutdown.
    fn await_trigger(&mut self) -> Option<&'static str> {
        let (config, stop) = (&self.context.config, &self.delivery.stop);
        let usual_pause = config
            .metadata_max_age()
            .max(config.refresh_leader_backoff());
        // A starting broker omits topics for a moment, so rebalances and deletions need a second check.
        let (mut checked, mut is_settled, mut deleted_since) = (Instant::now(), false, None);
        while !stop.is_stopped() {
            let lease_ends = match self.membership.status() {
                MemberStatus::Stable(lease_ends) => lease_ends,
                MemberStatus::Rebalancing => return Some("the group is rebalancing"),
                status => return Some(self.lose_partitions(status)),
            };
            self.member.trust_followers(lease_ends);
            self.show_consuming();
            let mut next_check = checked + usual_pause;
            if !is_settled || self.member.lacks_topic() {
                next_check = next_check.min(checked + config.rebalance_backoff());
            }
            // A backoff of 0 must not flood the brokers with requests.
            next_check = next_check.max(checked + SHORTEST_BACKOFF);
            if next_check <= Instant::now() {
                let change = self.member.check_topics();
                checked = Instant::now();
                is_settled = matches!(change, Ok(None));
                match change {
                    Ok(Some(TopicChange::Added)) => return Some("topics or partitions were added"),
                    Ok(Some(TopicChange::Deleted)) => {
                        if deleted_since.get_or_insert(checked).elapsed()
                            >= config.rebalance_backoff()
                        {
                            self.member.mark_deleted_topics();
                            return Some("a topic was deleted");
                        }
                    }
                    Ok(None) | Err(_) => deleted_since = None,
                }
            }
            select! {
                recv(self.membership.changes) -> _ => {}
                recv(stop.receiver()) -> _ => {}
                recv(crossbeam_channel::at(lease_ends.min(next_check))) -> _ => {}
            }
        }
        None
    }

    /// Stops the delivery without a commit. Returns the reason for the next rebalance.
    fn lose_partitions(&self, status: MemberStatus) -> &'static str {
        self.delivery.lose();
        if status != MemberStatus::LeaseEnded {
            return "the generation has ended";
        }
        self.context.events.send(Event::LeaseEnded);
        "the coordinator did not respond"
    }

    fn begin(&self, trigger: &str) -> PendingRebalance {
        let pending = PendingRebalance::after(Duration::ZERO);
        self.show_pending(&pending);
        let trigger = trigger.to_owned();
        self.context
            .events
            .send(Event::RebalanceStarted { trigger });
        pending
    }

    /// Repeats attempts until one succeeds, or the application needs to know of the failure.
    fn retry(&mut self, pending: &mut PendingRebalance) -> Result<(), Error> {
        while self.delivery.stop.pause_until(pending.next_attempt) {
            match self.member.rebalance() {
                Ok(()) => {
                    self.show_consuming();
                    self.delivery.report_rebalance(pending.since.elapsed());
                    return Ok(());
                }
                Err(_) if self.delivery.stop.is_stopped() => break,
                Err(error) if is_superseded(&error) => {
                    pending.next_attempt = Instant::now() + SHORTEST_BACKOFF;
                }
                Err(error) => {
                    self.failed(pending, &error);
                    if !error.is_retriable() || self.is_overdue(pending, &error) {
                        return Err(error);
                    }
                }
            }
        }
        Err(Error::Closed)
    }

    fn is_overdue(&self, pending: &PendingRebalance, error: &Error) -> bool {
        let config = &self.context.config;
        let retries = config.rebalance_max_retries();
        let mut limit = config.rebalance_backoff().saturating_mul(retries);
        // Brokers that respond with a code are creating or loading the offsets topic, which can take longer.
        if code_of(error).is_some() {
            limit = limit.max(config.session_timeout());
        }
        pending.failed_attempts >= retries && pending.since.elapsed() >= limit
    }

    fn failed(&self, pending: &mut PendingRebalance, error: &Error) {
        self.context.stats.rebalance_failures.increment();
        let backoff = self.context.config.rebalance_backoff();
        let event = pending.retry_after(error, None, backoff);
        // The whole group waits for this member, and the next coordinator is usually ready soon.
        if error.is_retriable() && !matches!(error, Error::Listener { .. }) {
            pending.hurry(Duration::ZERO, backoff);
        }
        self.show_pending(pending);
        if let Some(event) = event {
            self.context.events.send(event);
        }
    }

    fn show_pending(&self, pending: &PendingRebalance) {
        if self.membership.is_connected()
            || self.delivery.state.get() != ConnectorState::SessionLost
        {
            self.delivery.state.set(pending.state());
        }
    }

    fn show_consuming(&self) {
        self.delivery.state.set(if self.membership.is_connected() {
            self.delivery.consuming_state()
        } else {
            ConnectorState::Disconnected
        });
    }
}

/// Returns whether the group has started another generation, which is no failure of this member.
fn is_superseded(error: &Error) -> bool {
    use ErrorCode::{IllegalGeneration, RebalanceInProgress, UnknownMemberId};
    matches!(
        code_of(error),
        Some(IllegalGeneration | UnknownMemberId | RebalanceInProgress)
    )
}
