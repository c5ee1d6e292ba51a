//! A member of a broker-coordinated group, and one attempt to rebalance.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{TopicPartition, topic_names};
use crate::config::{AutoOffsetReset, PartitionAssignmentStrategy};
use crate::coordination::{
    Assignment, AssignmentContext, PartitionAssignor, RangeAssignor, RoundRobinAssignor,
    TopicCount, nearest_topic,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::broker_group::awaited_topics::AwaitedTopics;
use crate::group::broker_group::broker_session::BrokerSession;
use crate::group::broker_group::membership::MemberStatus;
use crate::group::broker_group::subscriptions::{Partitions, Subscriptions};
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::job_release::{JobRelease, unfinished};
use crate::group::reported_problems::{ReportedProblems, idle_threads};
use crate::group::topic_checks::find_begun_topics;
use crate::net::{CallEnd, Confirmation};
use crate::offsets::GroupSession;
use crate::sync;
use crate::thread::ShutdownableThread;
use crate::topics::{Sighting, Sightings, TopicChange, TopicHistory, TopicStamp, partition_lists};

/// After a longer join, the leaders from before it are requested again.
const LONG_JOIN: Duration = Duration::from_secs(1);

/// The duration of a slow join. By default, a coordinator delays members that start together for 6 s.
const SLOW_JOIN: Duration = Duration::from_secs(7);

/// The time that a live member may take to rejoin after its heartbeat, without a warning.
const REJOIN_TIME: Duration = Duration::from_secs(4);

/// A member with everything that a rebalance needs.
pub(super) struct BrokerMember {
    /// The id in the names of its threads. The coordinator assigns another one.
    pub(super) id: String,
    pub(super) topic_count: TopicCount,
    session: Arc<BrokerSession>,
    delivery: Arc<Delivery>,
    assignor: Box<dyn PartitionAssignor>,
    /// The coordinator's id for this member in the last JoinGroup.
    joined_as: String,
    /// The topics of the last JoinGroup, by name.
    subscribed: TopicCount,
    /// The topics of the whole group if this member is the leader, and otherwise its denied ones.
    assigned: Sightings,
    awaited: AwaitedTopics,
    pub(super) release: JobRelease,
    problems: ReportedProblems,
    /// The session and the partitions of an assignment that waits for an offset in an open transaction.
    unstarted: Option<(i64, Vec<ThreadPartition>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TopicCheck {
    Unchanged,
    /// A topic is missing, but not for long enough.
    Doubtful,
    /// With the reason for a rebalance.
    Changed(&'static str),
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
            session,
            delivery,
            joined_as: String::new(),
            subscribed: TopicCount::empty(),
            assigned: Sightings::new(),
            awaited: AwaitedTopics::default(),
            release: JobRelease::default(),
            problems: ReportedProblems::default(),
            unstarted: None,
        }
    }

    /// Makes one attempt to rebalance.
    pub(super) fn rebalance(&mut self) -> Result<(), Error> {
        // A JoinGroup for each request of a pending offset would stop the whole group.
        let is_stable = matches!(self.session.membership.status(), MemberStatus::Stable(_));
        let unstarted = self.unstarted.take().filter(|_| is_stable);
        // A member without partitions has never checked its cached leaders. A former leader that is cut off would
        // accept its fetches, and return no messages.
        let owned = self.delivery.owned();
        let was_spare = owned.generation > 0 && owned.partitions.is_empty();
        let began = sync::now();
        let joined = unstarted.map_or_else(|| self.join(), Ok);
        if was_spare || sync::now() - began > LONG_JOIN {
            self.session.metadata.request_refresh();
        }
        let (session_id, mine) = joined?;
        let started = self.delivery.start(&mine, Some(session_id));
        if started
            .as_ref()
            .is_err_and(|it| it.pending_offset().is_some())
        {
            self.unstarted = Some((session_id, mine));
        }
        started
    }

    /// Returns the next session and its partitions. Revokes first, because new owners start as soon as all have joined.
    fn join(&mut self) -> Result<(i64, Vec<ThreadPartition>), Error> {
        self.revoke()?;
        if let Some(rest) = unfinished(&self.delivery, &self.topic_count) {
            self.topic_count = rest;
        }
        let end = CallEnd::at(&self.delivery.shutdown_begun);
        let membership = Arc::clone(&self.session.membership);
        self.subscribed = self.resolve_filter(&end)?;
        let topics: Vec<String> = self.subscribed.topics().map(str::to_owned).collect();
        self.record_first_topics(&topics, &end)?;
        membership.prepare_join(&end.stop)?;
        let has_filter = self.topic_count.regex().is_some();
        find_begun_topics(&self.delivery, has_filter, || self.sightings(&topics, &end));
        let timer = self.start_join_timer();
        let joined = membership.join(&topics, &end.stop)?;
        if mem::replace(&mut self.joined_as, joined.member.clone()) != joined.member {
            // The coordinator has removed this member, so others may have had its partitions.
            self.delivery.pauses.clear();
        }
        // The coordinator selects one of the assignors that all members offer.
        if let Ok(strategy) = joined.protocol.parse() {
            self.assignor = assignor(strategy);
        }
        // Only the leader receives subscriptions, so the others request and assign nothing.
        self.release
            .on_join(&self.delivery, joined.members.len() != 1);
        let subscriptions = Subscriptions::of(&joined.members);
        self.assigned = self.sightings(&subscriptions.topics(), &end)?;
        let assignments =
            subscriptions.assign(&*self.assignor, &partition_lists(&self.assigned))?;
        let (session_id, partitions) = membership.sync(joined, assignments, &end.stop)?;
        drop(timer);
        // Other members get the other partitions even if this attempt fails.
        self.delivery.pauses.keep_only(&partitions);
        if !matches!(membership.status(), MemberStatus::Stable(_)) {
            membership.heartbeat(session_id, &end.stop)?;
        }
        let assignment = self.assign_to_streams(&partitions)?;
        let unread = self.look_up_unread(&partitions, &end);
        self.record_unread(&unread);
        self.report_problems(&assignment, unread);
        Ok((session_id, assignment.of_member(&self.id)))
    }

    /// Starts a thread that reports a slow join, unless it is dropped before. The join also works without it.
    fn start_join_timer(&self) -> Option<ShutdownableThread> {
        let context = self.delivery.context.clone();
        let usual = SLOW_JOIN.max(context.config.heartbeat_interval() + REJOIN_TIME);
        let membership = Arc::clone(&self.session.membership);
        let timer = ShutdownableThread::start("join-timer", move |stop| {
            // The coordinator sends an id at once. Without one, it is unreachable, and other members are not the cause.
            if stop.pause(usual) && membership.has_id() {
                context.events.send(Event::SlowJoin { owner: None });
            }
        });
        timer.ok()
    }

    /// Returns whether a job has finished topics that other members may need.
    pub(super) fn must_release(&self) -> bool {
        self.release.is_due(&self.delivery, &self.topic_count)
    }

    /// Records the partitions that exist before the first join. Only `largest` treats later ones differently.
    fn record_first_topics(&self, topics: &[String], end: &CallEnd) -> Result<(), Error> {
        let delivery = &self.delivery;
        let is_largest = delivery.context.config.auto_offset_reset() == AutoOffsetReset::Largest;
        if is_largest && !delivery.topics.with(|it| it.has_joined()) {
            self.report(&self.sightings(topics, end)?);
            delivery.topics.with(TopicHistory::on_join);
        }
        Ok(())
    }

    /// Checks whether other topics pass the filter, or the leader finds other partitions.
    pub(super) fn check_topics(&mut self) -> Result<TopicCheck, Error> {
        // A silent broker must not delay a rebalance or the end of the lease.
        let membership = Arc::clone(&self.session.membership);
        let end = CallEnd::unless(&self.delivery.shutdown_begun, move || {
            matches!(membership.status(), MemberStatus::Stable(_))
        });
        if self.check_surplus(&end)? {
            return Ok(TopicCheck::Changed("topics or partitions were added"));
        }
        self.check_awaited(&end)?;
        let subscribed = self.resolve_filter(&end)?;
        let unlisted = self
            .subscribed
            .topics()
            .filter(|it| subscribed.streams(it) == 0);
        let topics = BTreeSet::from_iter(
            self.assigned
                .keys()
                .cloned()
                .chain(unlisted.map(str::to_owned)),
        );
        let mut found = self.sightings(&Vec::from_iter(topics), &end)?;
        let has_changed = subscribed != self.subscribed
            || partition_lists(&found) != partition_lists(&self.assigned);
        found.retain(|topic, _| !is_missing(&self.assigned, topic));
        self.report(&found);
        let is_gone = |topic: &String| {
            let change = self
                .delivery
                .topics
                .with(|it| it.change_since(topic, TopicStamp::Unknown));
            change.is_some_and(|it| it.is_final() || it == TopicChange::Denied)
        };
        Ok(if found.keys().any(is_gone) {
            TopicCheck::Changed("a topic was deleted or denied")
        } else if !found.values().all(Sighting::exists) {
            TopicCheck::Doubtful
        } else if has_changed {
            TopicCheck::Changed("topics or partitions were added")
        } else {
            TopicCheck::Unchanged
        })
    }

    /// Records the awaited topics that exist, although the leader has started no rebalance for them.
    fn check_awaited(&mut self, end: &CallEnd) -> Result<(), Error> {
        let config = &self.delivery.context.config;
        // The leader notices a new topic with its next metadata, and a heartbeat then announces the rebalance.
        let delay = config.metadata_max_age() + config.session_timeout();
        let found = self.sightings(&self.awaited.names(), end)?;
        let accepted = self.awaited.accept(found, delay, sync::now());
        self.report(&accepted);
        Ok(())
    }

    /// Ends the own partitions that a recreated topic lacks. Returns whether the topic has got one of them back.
    ///
    /// Only the leader can start a rebalance, and it may never see the topic with fewer partitions.
    fn check_surplus(&self, end: &CallEnd) -> Result<bool, Error> {
        if self.delivery.context.config.stop_at_end() {
            return Ok(false);
        }
        let (view, owned) = (self.session.metadata.view(), self.delivery.owned());
        let ended = owned
            .infos()
            .filter(|it| it.with_state(|state| state.commits.is_deleted()));
        let ended = Vec::from_iter(ended.map(|it| it.topic_partition()));
        let surplus = owned
            .partitions
            .keys()
            .filter(|it| view.lacks(it.topic(), it.partition()));
        let mut found = self.sightings(&topic_names(surplus.chain(ended.clone())), end)?;
        found.retain(|_, it| it.exists());
        self.report(&found);
        let is_back = |partition: &TopicPartition| {
            found
                .get(partition.topic())
                .is_some_and(|it| !it.lacks(partition.partition()))
        };
        Ok(ended.into_iter().any(is_back))
    }

    /// Returns whether a topic or a partition is known to be missing. Sends no request.
    pub(super) fn lacks_topic(&self) -> bool {
        let view = self.session.metadata.view();
        let is_missing = |partition: &TopicPartition| {
            view.topic(partition.topic())
                .is_some_and(|it| it.error.is_some())
                || view.lacks(partition.topic(), partition.partition())
        };
        let is_incomplete = |(topic, it): (&String, &Sighting)| {
            !it.exists()
                || it
                    .partitions()
                    .last()
                    .is_some_and(|last| view.lacks(topic, *last))
        };
        self.assigned.iter().any(is_incomplete)
            || self.delivery.owned().partitions.keys().any(is_missing)
    }

    fn revoke(&self) -> Result<(), Error> {
        let delivery = &self.delivery;
        if delivery.context.config.stop_at_end() || self.lacks_topic() {
            self.mark_deleted_topics();
        }
        let owned = delivery.owned();
        delivery.revoke()?;
        // The coordinator does not wait for `on_revoke` beyond the rebalance timeout.
        if !owned.partitions.is_empty() && !delivery.is_leased(&owned) {
            delivery.context.stats.sessions_lost.increment();
            delivery.pauses.clear();
            delivery.call_on_lost(&owned);
        }
        Ok(())
    }

    /// Ends the partitions of missing topics at once, because the last commit cannot wait for a second check.
    fn mark_deleted_topics(&self) {
        let owned = self.delivery.owned();
        let topics = topic_names(owned.partitions.keys());
        let (session, session_id) = (Arc::clone(&self.session), owned.session);
        let end = CallEnd::unless(&self.delivery.shutdown_begun, move || {
            session_id.is_some_and(|session_id| session.is_leased(session_id))
        });
        // A failed request proves no deletion.
        let _ = self.check_surplus(&end);
        let mut found = self.sightings(&topics, &end).unwrap_or_default();
        found.retain(|_, it| !it.exists());
        self.delivery.report_topics(&found, Duration::ZERO);
    }

    fn sightings(&self, topics: &[String], end: &CallEnd) -> Result<Sightings, Error> {
        self.session
            .metadata
            .sightings(Some(topics), Confirmation::IfReachable, end)
    }

    /// A starting broker omits topics for a moment, so a deletion needs a second check.
    ///
    /// A job checks its topics itself, because one lagging broker must not end it with an old id.
    fn report(&self, sightings: &Sightings) {
        let patience = self.delivery.context.config.rebalance_backoff();
        self.delivery.topics.report(sightings, patience, None);
    }

    /// Returns the topics of this member by name.
    fn resolve_filter(&self, end: &CallEnd) -> Result<TopicCount, Error> {
        if self.topic_count.regex().is_none() {
            return Ok(self.topic_count.clone());
        }
        let all: Vec<String> = self
            .session
            .metadata
            .sightings(None, Confirmation::IfReachable, end)?
            .into_keys()
            .collect();
        let exclude_internal = self.delivery.context.config.exclude_internal_topics();
        self.topic_count
            .resolve_filter(&all, exclude_internal, &|| end.is_reached())
    }

    /// Distributes the member's partitions over its streams. Skips topics that it has not subscribed to.
    fn assign_to_streams(&self, partitions: &[TopicPartition]) -> Result<Assignment, Error> {
        let topics = self.subscribed.topics();
        let mut by_topic: Partitions = topics.map(|topic| (topic.to_owned(), Vec::new())).collect();
        for partition in partitions {
            if let Some(numbers) = by_topic.get_mut(partition.topic()) {
                numbers.push(partition.partition());
            }
        }
        let member = [(self.id.as_str(), &self.subscribed)];
        self.assignor
            .assign(&AssignmentContext::new(by_topic, member))
    }

    /// Returns the named topics of which this member has got no `partitions`: missing, denied, or read by others.
    ///
    /// The leader knows them from its assignment, and a follower requests them.
    fn look_up_unread(&mut self, partitions: &[TopicPartition], end: &CallEnd) -> Sightings {
        let read = BTreeSet::from_iter(partitions.iter().map(TopicPartition::topic));
        let (mut unread, mut unknown) = (Sightings::new(), Vec::new());
        for topic in self.topic_count.topics().filter(|it| !read.contains(it)) {
            match self.assigned.get(topic) {
                Some(sighting) => _ = unread.insert(topic.to_owned(), sighting.clone()),
                None => unknown.push(topic.to_owned()),
            }
        }
        // A failed request must not fail the join. Its topics are awaited like missing ones.
        unread.extend(self.sightings(&unknown, end).unwrap_or_default());
        let mut awaited = Vec::new();
        for topic in unknown {
            match unread.get(&topic) {
                None | Some(Sighting::Missing) => awaited.push(topic),
                // The leader can have other rights, so the follower must notice a grant itself.
                Some(Sighting::Denied) => _ = self.assigned.insert(topic, Sighting::Denied),
                Some(_) => {}
            }
        }
        self.awaited = AwaitedTopics::new(awaited);
        unread
    }

    /// Records in the history which of the `unread` topics are missing or denied, and which have appeared.
    fn record_unread(&self, unread: &Sightings) {
        let delivery = &self.delivery;
        delivery.topics.with(TopicHistory::take_denied);
        let (mut appeared, absent): (Sightings, Sightings) =
            unread.clone().into_iter().partition(|(_, it)| it.exists());
        // A lagging broker must not replace the id of a known topic by an old one.
        appeared.retain(|topic, _| !delivery.topics.with(|it| it.is_present(topic)));
        self.report(&appeared);
        delivery.report_topics(&absent, delivery.context.config.rebalance_backoff());
    }

    fn report_problems(&mut self, assignment: &Assignment, unread: Sightings) {
        let exists = |topic: &str| !is_missing(&unread, topic);
        let mut found = idle_threads(assignment, &self.id, &self.topic_count, exists);
        let mut missing = unread;
        missing.retain(|_, it| !it.exists());
        if !missing.is_empty() {
            let existing = self
                .session
                .topics(&self.delivery.shutdown_begun)
                .unwrap_or_default();
            found.extend(missing.into_iter().map(|(topic, sighting)| {
                let nearest = nearest_topic(&topic, &existing);
                match sighting {
                    Sighting::Denied => Event::TopicDenied { topic, nearest },
                    _ => Event::NoPartitions { topic, nearest },
                }
            }));
        }
        if let (Some(regex), None) = (self.topic_count.regex(), self.subscribed.topics().next()) {
            let regex = regex.to_owned();
            found.push(Event::NoTopics { regex });
        }
        self.problems.update(found, &self.delivery.context);
    }
}

/// Returns whether `topic` was requested and does not exist.
fn is_missing(sightings: &Sightings, topic: &str) -> bool {
    sightings.get(topic).is_some_and(|it| !it.exists())
}

fn assignor(strategy: PartitionAssignmentStrategy) -> Box<dyn PartitionAssignor> {
    match strategy {
        PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
        PartitionAssignmentStrategy::RoundRobin => Box::new(RoundRobinAssignor::in_order()),
    }
}
