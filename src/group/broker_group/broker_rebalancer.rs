//! Decides when a member of a broker-coordinated group rebalances, and retries until it succeeds.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::select;

use crate::config::ConsumerConfig;
use crate::context::Context;
use crate::coordination::{GroupRegistry, TopicCount};
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::group::attempts::Attempts;
use crate::group::broker_group::broker_member::{BrokerMember, Rebalanced};
use crate::group::broker_group::broker_session::BrokerSession;
use crate::group::broker_group::member_topics::TopicCheck;
use crate::group::broker_group::membership::{MemberStatus, Membership, code_of};
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::Delivery;
use crate::group::handover::LEAVING_PAUSE;
use crate::group::job_release::STREAMS_ENDED;
use crate::group::rebalance_schedule::{Retry, SHORTEST_BACKOFF};
use crate::group::rebalancer::Rebalancer;
use crate::sync;
use crate::thread::StopSignal;
use crate::zk::{ZkClient, ZkConfig};

/// Turns the results of heartbeats and changes of topics into rebalances.
pub(crate) struct BrokerRebalancer {
    member: BrokerMember,
    membership: Arc<Membership>,
    attempts: Attempts,
    context: Context,
    delivery: Arc<Delivery>,
}

/// The kind of a rebalance, which decides how long it is retried.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JoinKind {
    FirstOfJob,
    Other,
}

impl JoinKind {
    /// Returns how long a join is retried at least after `error`.
    pub(super) fn least_retry_time(self, error: &Error, config: &ConsumerConfig) -> Duration {
        // Brokers that respond with a code are creating or loading the offsets topic, which can take longer.
        let mut at_least = match code_of(error) {
            Some(_) => config.session_timeout(),
            None => Duration::ZERO,
        };
        if lacks_coordinator(error) {
            at_least = at_least.max(self.coordinator_wait(config));
        }
        at_least
    }

    /// Returns how long a join waits for its coordinator, if that is longer than the usual retries.
    ///
    /// The brokers name a crashed coordinator until its session has expired. A starting job waits for it as for any
    /// other broker, unless the application has limited its waits with `consumer.timeout.ms`.
    fn coordinator_wait(self, config: &ConsumerConfig) -> Duration {
        if self == Self::FirstOfJob && config.consumer_timeout().is_none() {
            config.stop_wait()
        } else {
            Duration::ZERO
        }
    }
}

impl Rebalancer for BrokerRebalancer {
    fn first(&mut self) -> Result<(), Error> {
        await_zookeeper_members(&self.context, &self.delivery.shutdown_begun)?;
        self.begin("streams were created");
        let kind = match self.delivery.job() {
            Some(_) => JoinKind::FirstOfJob,
            None => JoinKind::Other,
        };
        let result = self.retry(kind);
        if result.is_err() {
            self.leave();
        }
        result
    }

    /// In Kafka 4.4: `ClassicKafkaConsumer.updateAssignmentMetadataIfNeeded`, which runs within `poll`.
    #[doc(alias = "ClassicKafkaConsumer.updateAssignmentMetadataIfNeeded")]
    fn run(mut self: Box<Self>) {
        while let Some(trigger) = self.await_trigger() {
            if self.delivery.release_after_job() {
                return self.leave();
            }
            self.begin(trigger);
            while self.retry(JoinKind::Other).is_err() && !self.delivery.shutdown_begun.is_stopped()
            {
                if self.delivery.release_after_job() {
                    return self.leave();
                }
                self.attempts.report_repeated_failure();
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
            attempts: Attempts::new(Arc::clone(&delivery)),
            context: delivery.context.clone(),
            member: BrokerMember::new(id, topic_count, session, Arc::clone(&delivery)),
            delivery,
        }
    }

    /// Waits for the reason of the next rebalance. `None` at the shutdown.
    fn await_trigger(&mut self) -> Option<&'static str> {
        let (config, stop) = (&self.context.config, &self.delivery.shutdown_begun);
        let usual_pause = config
            .metadata_max_age()
            .max(config.refresh_leader_backoff());
        // A starting broker omits topics for a moment, so a rebalance needs a second check.
        let (mut checked, mut is_settled) = (sync::now(), false);
        let mut has_filter_failed = false;
        while !stop.is_stopped() {
            let lease_ends = match self.membership.status() {
                MemberStatus::Stable(lease_ends) => lease_ends,
                MemberStatus::Rebalancing => return Some("the group is rebalancing"),
                MemberStatus::Out => {
                    self.delivery.lose();
                    return Some("the generation has ended");
                }
                MemberStatus::LeaseEnded => {
                    self.delivery.lose();
                    self.context.events.send(Event::LeaseEnded);
                    return Some(
                        "the coordinator did not respond, or no other broker confirmed it",
                    );
                }
            };
            if self.member.must_release() {
                return Some(STREAMS_ENDED);
            }
            self.show_consuming();
            let mut next_check = checked + usual_pause;
            if !is_settled || self.member.topics.lacks_topic() {
                next_check = next_check.min(checked + config.rebalance_backoff());
            }
            // A backoff of 0 must not flood the brokers with requests.
            next_check = next_check.max(checked + SHORTEST_BACKOFF);
            if next_check <= sync::now() {
                match self.member.topics.check(&self.member.topic_count) {
                    Ok(TopicCheck::Changed(reason)) => return Some(reason),
                    // Only a rebalance lets the member count as caught up again.
                    Ok(_) if has_filter_failed => return Some("the filter works again"),
                    // The filter fails for a new topic, and so hides all later ones. A rebalance would fail too,
                    // after it has stopped the partitions that we can still read.
                    Err(error @ Error::InvalidArgument { .. }) if !has_filter_failed => {
                        has_filter_failed = true;
                        self.delivery.settled.clear();
                        warn!("cannot check the topics for changes: {}", error.chain());
                    }
                    found => is_settled = found.is_ok_and(|it| it == TopicCheck::Unchanged),
                }
                checked = sync::now();
            }
            let next_check = self.member.release.next_check(&self.delivery, next_check);
            let until = lease_ends.min(next_check);
            let _ = sync::receive_or_stop(&self.membership.changes, &[stop.receiver()], until);
        }
        None
    }

    fn leave(&self) {
        self.membership.leave();
        self.delivery.state.set(ConnectorState::Created);
    }

    fn begin(&mut self, trigger: &str) {
        self.attempts.show_pending(self.membership.is_connected());
        self.attempts.trigger(trigger, Duration::ZERO);
    }

    /// Repeats attempts until one succeeds, or the application needs to know of the failure.
    fn retry(&mut self, kind: JoinKind) -> Result<(), Error> {
        while let Some(due) = self.attempts.schedule.next_attempt()
            && self.delivery.shutdown_begun.wait_until(due)
        {
            match self.member.rebalance() {
                Ok(Rebalanced::Waiting) => {
                    self.attempts.schedule.postpone(sync::now(), LEAVING_PAUSE)
                }
                Ok(Rebalanced::Done) => {
                    self.show_consuming();
                    self.attempts.succeeded(&self.member.topic_count);
                    return Ok(());
                }
                Err(_) if self.delivery.shutdown_begun.is_stopped() => break,
                Err(error) if is_superseded(&error) => {
                    self.attempts.schedule.on_refusal(sync::now());
                    if kind == JoinKind::FirstOfJob {
                        self.check_refusals(error)?;
                    }
                }
                Err(error) => {
                    let is_connected = self.membership.is_connected();
                    self.attempts
                        .failed(&error, retry_after(&error), is_connected);
                    if !error.is_retriable() || self.is_exhausted(&error, kind) {
                        return Err(self.attempts.final_error(&self.member.id, error));
                    }
                }
            }
        }
        Err(Error::Closed)
    }

    /// Fails the first join of a job if the coordinator has refused each attempt for too long.
    ///
    /// Refusals are usual while workers start together, and a crashed member can prolong them by its session. But a
    /// coordinator that cannot replicate the assignment can respond in the same way, and the job would never end.
    fn check_refusals(&self, last: Error) -> Result<(), Error> {
        let config = &self.context.config;
        let limit = config.stop_wait().max(config.session_timeout());
        match self.attempts.schedule.lasting_refusals(sync::now(), limit) {
            None => Ok(()),
            Some(attempts) => Err(Error::RebalanceFailed {
                member: self.member.id.clone(),
                attempts,
                source: Box::new(last),
            }),
        }
    }

    fn is_exhausted(&self, error: &Error, kind: JoinKind) -> bool {
        let at_least = kind.least_retry_time(error, &self.context.config);
        self.attempts.is_exhausted(error, at_least)
    }

    fn show_consuming(&self) {
        self.delivery.state.set(if self.membership.is_connected() {
            self.delivery.consuming_state()
        } else {
            ConnectorState::Disconnected
        });
    }
}

/// Waits until the group has no members in ZooKeeper. Returns at once without `zookeeper.connect`.
///
/// Otherwise the group would consume through ZooKeeper and a broker at the same time.
fn await_zookeeper_members(context: &Context, stop: &StopSignal) -> Result<(), Error> {
    let config = &context.config;
    if config.zookeeper_connect().is_none() {
        return Ok(());
    }
    let (zk, changes) = ZkClient::connect(ZkConfig::of(config))?;
    let group = GroupRegistry::new(zk.observing(stop), config.group_id());
    let mut reported = Vec::new();
    loop {
        match group.watch_members() {
            Ok(members) if members.is_empty() => return Ok(()),
            Ok(members) if members == reported => {}
            Ok(members) => {
                reported.clone_from(&members);
                context
                    .events
                    .send(Event::WaitingForZooKeeperMembers { members });
            }
            Err(error) if error.is_retriable() => {
                warn!("cannot read the members, retrying: {}", error.chain());
            }
            Err(error) => return Err(error),
        }
        select! {
            recv(changes) -> _ => {}
            recv(stop.receiver()) -> _ => return Err(Error::Closed),
            default(config.rebalance_backoff()) => {}
        }
    }
}

fn retry_after(error: &Error) -> Retry {
    // The whole group waits for this member, and the next coordinator is usually ready soon.
    if error.is_retriable() && !matches!(error, Error::Listener { .. }) {
        Retry::Early
    } else {
        Retry::AfterBackoff
    }
}

/// Returns whether a retriable `error` means that the coordinator is unreachable, or moves to another broker.
fn lacks_coordinator(error: &Error) -> bool {
    use ErrorCode::{CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator};
    match error {
        Error::Broker { .. } | Error::Coordinator { .. } => true,
        // A join also requests metadata, which can fail first if the crashed broker is one of few.
        Error::Bootstrap { .. } | Error::Metadata { .. } => true,
        Error::Refused { code, .. } | Error::Partition { code, .. } => matches!(
            code,
            CoordinatorLoadInProgress | CoordinatorNotAvailable | NotCoordinator
        ),
        _ => false,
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
