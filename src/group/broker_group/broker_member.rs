//! A member of a broker-coordinated group, and one attempt to rebalance.
//!
//! Each member gives up its partitions, and sends its topics in JoinGroup. The coordinator responds when all have
//! joined, and makes one of them the group's *leader*; the others are *followers*. Then all send SyncGroup. The
//! leader's request carries the assignment, and each response has the partitions of one member.
//!
//! Suppose A and B read a topic with 4 partitions, and A leads. A assigns 0 and 1 to itself, and 2 and 3 to B. If B
//! has two streams, it then uses the same assignor to give one partition to each.
//!
//! Read `join` and `join_and_sync` first. [`MemberTopics`] handles topics that are missing or change.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::PartitionAssignmentStrategy;
use crate::coordination::{
    Assignment, AssignmentContext, PartitionAssignor, RangeAssignor, RoundRobinAssignor, TopicCount,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::broker_group::broker_session::BrokerSession;
use crate::group::broker_group::member_topics::{MemberTopics, is_absent};
use crate::group::broker_group::membership::MemberStatus;
use crate::group::broker_group::subscriptions::{Partitions, Subscriptions};
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::job_release::{JobRebalanceTrigger, unfinished};
use crate::group::reported_problems::{ReportedProblems, absence_events, idle_threads};
use crate::net::CallEnd;
use crate::offsets::GroupSession;
use crate::sync;
use crate::thread::ShutdownableThread;
use crate::topics::Sightings;

/// After a longer join, the cached leaders of the partitions may be outdated, so we request them again.
const LONG_JOIN: Duration = Duration::from_secs(1);

/// We report only joins that take longer. By default, a coordinator delays members that start together for 6 s.
const SLOW_JOIN: Duration = Duration::from_secs(7);

/// The time that a live member may take to rejoin after its heartbeat, without a warning.
const REJOIN_TIME: Duration = Duration::from_secs(4);

/// A member with everything that a rebalance needs.
pub(super) struct BrokerMember {
    /// The id in the names of its threads. The coordinator assigns another one.
    pub(super) id: String,
    /// The topics or the filter of the application, with the number of streams.
    pub(super) topic_count: TopicCount,
    pub(super) topics: MemberTopics,
    session: Arc<BrokerSession>,
    delivery: Arc<Delivery>,
    assignor: Box<dyn PartitionAssignor>,
    /// The coordinator's id for this member in the last JoinGroup.
    joined_as: String,
    /// Decides when a batch job must rebalance for the sake of other members.
    pub(super) release: JobRebalanceTrigger,
    problems: ReportedProblems,
    /// The result of the last join, if it could not start because a stored offset is part of an open transaction.
    unstarted: Option<JoinOutcome>,
}

/// The partitions of this member in one generation of the group.
struct JoinOutcome {
    /// Our own number for that generation.
    session_id: i64,
    partitions: Vec<ThreadPartition>,
}

impl BrokerMember {
    pub(super) fn new(
        id: String,
        topic_count: TopicCount,
        session: Arc<BrokerSession>,
        delivery: Arc<Delivery>,
    ) -> Self {
        Self {
            assignor: assignor(delivery.context.config.partition_assignment_strategy()),
            id,
            topic_count,
            topics: MemberTopics::new(Arc::clone(&session), Arc::clone(&delivery)),
            session,
            delivery,
            joined_as: String::new(),
            release: JobRebalanceTrigger::default(),
            problems: ReportedProblems::default(),
            unstarted: None,
        }
    }

    /// Makes one attempt to rebalance.
    pub(super) fn rebalance(&mut self) -> Result<(), Error> {
        let is_stable = self.is_stable();
        let owned = self.delivery.owned();
        // A *spare* member got no partitions in its last rebalance.
        let was_spare = owned.generation > 0 && owned.partitions.is_empty();
        let began = sync::now();
        let joined = match self.unstarted.take() {
            // The last join is still valid. Another JoinGroup for each retry of its start would stop the whole group.
            Some(unstarted) if is_stable => Ok(unstarted),
            Some(_) | None => self.join(),
        };
        // A spare member has sent no fetches, which would have shown that a partition has moved. A broker that is cut
        // off from the cluster would still accept fetches for its former partitions, and return no messages.
        if was_spare || sync::now() - began > LONG_JOIN {
            self.session.metadata.request_refresh();
        }
        let joined = joined?;
        let started = self
            .delivery
            .start(&joined.partitions, Some(joined.session_id));
        if let Err(error) = &started
            && error.pending_offset().is_some()
        {
            self.unstarted = Some(joined);
        }
        started
    }

    /// Gives up the old partitions, and joins the next generation.
    fn join(&mut self) -> Result<JoinOutcome, Error> {
        // Revoke first, because the new owners start as soon as all members have joined.
        self.revoke()?;

        // Choose the topics, and find the coordinator. A batch job omits the topics that it has finished.
        if let Some(rest) = unfinished(&self.delivery, &self.topic_count) {
            self.topic_count = rest;
        }
        let end = CallEnd::at(&self.delivery.shutdown_begun);
        let names = self.topics.subscribe(&self.topic_count, &end)?;
        self.topics.record_first_partitions(&names, &end)?;
        self.session.membership.prepare_join(&end.stop)?;
        self.topics
            .record_topics_with_offsets(&self.topic_count, &names, &end);

        let (session_id, partitions) = self.join_and_sync(&names, &end)?;
        // Forget the application's pauses of all other partitions, which have new owners even if this attempt fails.
        self.delivery.pauses.keep_only(&partitions);
        // A slow SyncGroup does not count as a heartbeat, and we may deliver messages only after one.
        if !self.is_stable() {
            self.session.membership.heartbeat(session_id, &end.stop)?;
        }

        let assignment = self.assign_to_streams(&partitions)?;
        let unread = self
            .topics
            .track_unread(&self.topic_count, &partitions, &end);
        self.report_problems(&assignment, unread);
        Ok(JoinOutcome {
            session_id,
            partitions: assignment.of_member(&self.id),
        })
    }

    /// Sends JoinGroup and SyncGroup. Returns the new session id, and the partitions of this member.
    fn join_and_sync(
        &mut self,
        topics: &[String],
        end: &CallEnd,
    ) -> Result<(i64, Vec<TopicPartition>), Error> {
        let _timer = self.start_join_timer();
        let joined = self.session.membership.join(topics, &end.stop)?;
        if self.joined_as != joined.member {
            // A new id means that the coordinator had removed this member, so others may have had its partitions.
            self.joined_as.clone_from(&joined.member);
            self.delivery.pauses.clear();
        }
        // The coordinator selects one of the assignors that all members offer.
        if let Ok(strategy) = joined.protocol.parse() {
            self.assignor = assignor(strategy);
        }
        // Only the leader receives the list of members. A follower's list is empty, so it assigns nothing.
        // Thus a length of 1 means a leader that is alone, while a follower always has the leader as its peer.
        let has_peers = joined.members.len() != 1;
        self.release.on_join(&self.delivery, has_peers);
        let subscriptions = Subscriptions::of(&joined.members);
        let partitions = self
            .topics
            .look_up_group_topics(&subscriptions.topics(), end)?;
        let assignments = subscriptions.assign(&*self.assignor, &partitions)?;
        self.session.membership.sync(joined, assignments, &end.stop)
    }

    fn is_stable(&self) -> bool {
        matches!(self.session.membership.status(), MemberStatus::Stable(_))
    }

    /// Stops the fetchers, calls the application's listener, and commits.
    fn revoke(&self) -> Result<(), Error> {
        let delivery = &self.delivery;
        if delivery.context.config.stop_at_end() || self.topics.lacks_topic() {
            self.topics.stop_deleted();
        }
        let owned = delivery.owned();
        delivery.revoke()?;
        // The coordinator removes a member whose `on_revoke` exceeds the rebalance timeout. Others may then have read
        // the partitions already, so the application must learn that they were lost.
        if !owned.partitions.is_empty() && !delivery.is_leased(&owned) {
            delivery.context.stats.sessions_lost.increment();
            delivery.pauses.clear();
            delivery.call_on_lost(&owned);
        }
        Ok(())
    }

    /// Starts a thread that reports a slow join, unless it is dropped before. The join also works without it.
    fn start_join_timer(&self) -> Option<ShutdownableThread> {
        let context = self.delivery.context.clone();
        let usual = SLOW_JOIN.max(context.config.heartbeat_interval() + REJOIN_TIME);
        let membership = Arc::clone(&self.session.membership);
        let timer = ShutdownableThread::start("join-timer", move |stop| {
            // The coordinator sends an id at once. Without one, it is unreachable, and other members are not the cause.
            if stop.wait(usual) && membership.has_id() {
                context.events.send(Event::SlowJoin { owner: None });
            }
        });
        timer.ok()
    }

    /// Returns whether a job has finished topics that other members may need.
    ///
    /// A named topic that an ACL hid at the start counts too, because the job has no ends there.
    pub(super) fn must_release(&self) -> bool {
        self.release.is_due(&self.delivery, &self.topic_count)
    }

    /// Distributes the member's partitions over its streams. Skips topics that it has not subscribed to.
    fn assign_to_streams(&self, partitions: &[TopicPartition]) -> Result<Assignment, Error> {
        let topics = self.topics.subscribed().topics();
        let mut by_topic: Partitions = topics.map(|topic| (topic.to_owned(), Vec::new())).collect();
        for partition in partitions {
            if let Some(numbers) = by_topic.get_mut(partition.topic()) {
                numbers.push(partition.partition());
            }
        }
        let member = [(self.id.as_str(), self.topics.subscribed())];
        self.assignor
            .assign(&AssignmentContext::new(by_topic, member))
    }

    /// Reports idle streams, a filter without topics, and those `unread` topics that are missing or denied.
    fn report_problems(&mut self, assignment: &Assignment, unread: Sightings) {
        let exists = |topic: &str| !is_absent(&unread, topic);
        let mut found = idle_threads(assignment, &self.id, &self.topic_count, exists);
        let has_match = self.topics.subscribed().topics().next().is_some();
        let all = || self.session.topics(&self.delivery.shutdown_begun);
        found.extend(absence_events(&self.topic_count, has_match, &unread, all));
        self.problems.update(found, &self.delivery.context);
    }
}

fn assignor(strategy: PartitionAssignmentStrategy) -> Box<dyn PartitionAssignor> {
    match strategy {
        PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
        PartitionAssignmentStrategy::RoundRobin => Box::new(RoundRobinAssignor::in_order()),
    }
}
