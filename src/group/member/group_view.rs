//! Computes the assignment from the state in ZooKeeper.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::PartitionAssignmentStrategy;
use crate::context::Context;
use crate::coordination::{
    Assignment, AssignmentContext, GroupRegistry, PartitionAssignor, RangeAssignor,
    RegisteredMember, RoundRobinAssignor, TopicCount, TopicPartitions, TopicRegistry,
    invalid_filter, nearest_topic,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::idle_threads::idle_threads;
use crate::group::reported_problems::ReportedProblems;
use crate::job::TopicStamp;
use crate::partition::Successor;
use crate::thread::StopSignal;

/// Maximum number of deleted topics to remember. Any number of them can pass a filter over time.
const MAX_MISSING_TOPICS: usize = 10_000;

/// Reads members and topics, and remembers what the last assignment was based on.
pub(crate) struct GroupView {
    id: String,
    topic_count: TopicCount,
    topics: TopicRegistry,
    assignor: Box<dyn PartitionAssignor>,
    context: Context,
    stop: StopSignal,
    /// The topics of this member, in order. With a filter, the topics that passed it.
    passing: Vec<String>,
    /// The ZooKeeper transactions that created the topics, with their times.
    created: BTreeMap<String, (i64, Option<i64>)>,
    /// Topics that were deleted since the last assignment, and may exist again. Their stored offsets are invalid.
    renewed: BTreeSet<String>,
    /// Topics whose nodes were unusable.
    unusable_topics: Vec<String>,
    pub(in crate::group) problems: ReportedProblems,
}

impl GroupView {
    pub(super) fn new(
        id: String,
        topic_count: TopicCount,
        topics: TopicRegistry,
        context: Context,
        stop: StopSignal,
    ) -> Self {
        let config = &context.config;
        Self {
            id,
            topic_count,
            topics,
            assignor: match config.partition_assignment_strategy() {
                PartitionAssignmentStrategy::Range => Box::new(RangeAssignor),
                PartitionAssignmentStrategy::RoundRobin => {
                    Box::new(RoundRobinAssignor::new(config.round_robin_version()))
                }
            },
            context,
            stop,
            passing: Vec::new(),
            created: BTreeMap::new(),
            renewed: BTreeSet::new(),
            unusable_topics: Vec::new(),
            problems: ReportedProblems::default(),
        }
    }

    /// Returns the assignment of the group, and watches its topics.
    ///
    /// If filters matter, also watches the list of all topics.
    ///
    /// `watched` are the members when the watch was set.
    pub(super) fn assign(
        &mut self,
        group: &GroupRegistry,
        watched: &[String],
    ) -> Result<Assignment, Error> {
        let mut members = group.watch_registrations()?;
        if !members.iter().map(|member| &member.id).eq(watched) {
            return Err(Error::GroupChanged);
        }
        let me = members.iter_mut().find(|member| member.id == self.id);
        // Do not read the subscription of this member from the response, which may be damaged.
        *me.ok_or(Error::GroupChanged)? = RegisteredMember {
            id: self.id.clone(),
            topic_count: self.topic_count.clone(),
            problem: None,
            client: None,
        };
        let has_filter = |member: &RegisteredMember| member.topic_count.regex().is_some();
        let others_count = !self.assignor.is_by_topic() && members.iter().any(has_filter);
        let all_topics = if self.has_filter() || others_count {
            self.topics.watch_topics()?
        } else {
            Vec::new()
        };
        let mine = self.own_topics(&all_topics)?;
        self.passing = names(&mine);
        let judged = if self.assignor.is_by_topic() {
            &self.passing
        } else {
            &all_topics
        };
        let exclude_internal = self.context.config.exclude_internal_topics();
        let members: Vec<RegisteredMember> = members
            .into_iter()
            .map(|member| {
                member.resolve_filter(judged, exclude_internal, &|| self.stop.is_stopped())
            })
            .collect();
        if self.stop.is_stopped() {
            return Err(Error::Closed);
        }
        let mut found = unusable_members(group, &members);
        let assignment = self.assign_partitions(&members, &mut found)?;
        let owned: BTreeSet<&str> = assignment.owners().keys().map(|of| of.topic()).collect();
        let exists = |topic: &str| owned.contains(topic);
        found.extend(idle_threads(
            &assignment,
            &self.id,
            &self.topic_count,
            exists,
        ));
        self.problems.update(found, &self.context);
        Ok(assignment)
    }

    /// Returns the partitions of this member's topics. Sets no watch.
    pub(super) fn own_partitions(&self) -> Result<BTreeMap<String, Vec<i32>>, Error> {
        let all_topics = if self.has_filter() {
            self.topics.topics()?
        } else {
            Vec::new()
        };
        let topics = names(&self.own_topics(&all_topics)?);
        Ok(self.topics.partitions(&topics)?.partitions)
    }

    pub(super) fn topic_count(&self) -> &TopicCount {
        &self.topic_count
    }

    /// Replaces the subscription by one with fewer topics.
    pub(super) fn reduce_topics(&mut self, rest: TopicCount) {
        // Otherwise the other topics would count as deleted.
        self.created.retain(|topic, _| rest.streams(topic) > 0);
        self.topic_count = rest;
    }

    /// Returns the topics that were deleted since the last assignment.
    pub(super) fn renewed(&self) -> &BTreeSet<String> {
        &self.renewed
    }

    /// Returns the topics of the last assignment, which can be newer than the ends of a job.
    pub(super) fn stamps(&self) -> impl Iterator<Item = (&str, TopicStamp)> {
        let all = self.created.iter();
        all.map(|(topic, &(created, time))| (topic.as_str(), TopicStamp::Created(created, time)))
    }

    /// Returns what has replaced a topic. `None` unless it was deleted since the last assignment.
    pub(super) fn successor(&self, topic: &str) -> Option<Successor> {
        let successor = if self.created.contains_key(topic) {
            Successor::Exists
        } else {
            Successor::Missing
        };
        self.renewed.contains(topic).then_some(successor)
    }

    /// Forgets the renewed topics after an assignment.
    ///
    /// Keeps missing topics, because they may be created again.
    pub(super) fn settle_renewed(&mut self) {
        self.renewed
            .retain(|topic| !self.created.contains_key(topic));
        while self.renewed.len() > MAX_MISSING_TOPICS {
            self.renewed.pop_first();
        }
    }

    /// Fails if a topic of a job exists without known partitions. The job would skip it and succeed.
    pub(super) fn check_partitions(&self, assignment: &Assignment) -> Result<(), Error> {
        if !self.context.config.stop_at_end() {
            return Ok(());
        }
        let assigned: BTreeSet<&str> = assignment.owners().keys().map(|of| of.topic()).collect();
        let is_unusable = |topic: &&String| {
            self.created.contains_key(*topic) && !assigned.contains(topic.as_str())
        };
        let unusable = self.passing.iter().find(is_unusable);
        unusable.map_or(Ok(()), |topic| {
            Err(TopicRegistry::without_partitions(topic))
        })
    }

    /// Reports that no broker is registered, instead of the problems of an assignment.
    pub(crate) fn report_no_brokers(&mut self) {
        self.unusable_topics.clear();
        self.problems.update(vec![Event::NoBrokers], &self.context);
    }

    pub(crate) fn has_filter(&self) -> bool {
        self.topic_count.regex().is_some()
    }

    pub(crate) fn has_unusable_topics(&self) -> bool {
        !self.unusable_topics.is_empty()
    }

    /// Returns whether the node of a topic that was unusable at the last assignment can be used now.
    pub(crate) fn is_topic_usable_again(&self) -> Result<bool, Error> {
        let unusable = self.topics.partitions(&self.unusable_topics)?.unusable;
        Ok(unusable.len() < self.unusable_topics.len())
    }

    /// Returns whether a change in the list of all topics may change the assignment. Watches the list again.
    pub(crate) fn is_concerned_by_topics(&self) -> Result<bool, Error> {
        // The filters of other members matter, too.
        if !self.assignor.is_by_topic() {
            return Ok(true);
        }
        let all_topics = self.topics.watch_topics()?;
        Ok(names(&self.own_topics(&all_topics)?) != self.passing)
    }

    /// Returns the topics of this member, by name. Unlike filters of other members, its own must not fail.
    fn own_topics(&self, all_topics: &[String]) -> Result<TopicCount, Error> {
        let exclude_internal = self.context.config.exclude_internal_topics();
        self.topic_count
            .resolve_filter(all_topics, exclude_internal, &|| self.stop.is_stopped())
            .map_err(invalid_filter)
    }

    /// Reads the partitions and assigns them. Adds problems with topics to `found`.
    fn assign_partitions(
        &mut self,
        members: &[RegisteredMember],
        found: &mut Vec<Event>,
    ) -> Result<Assignment, Error> {
        let topics = if self.assignor.is_by_topic() {
            self.passing.clone()
        } else {
            let topics = members
                .iter()
                .flat_map(|member| member.topic_count.topics());
            let topics: BTreeSet<&str> = topics.collect();
            topics.into_iter().map(str::to_owned).collect()
        };
        let read = self.topics.watch_partitions(&topics)?;
        self.record_created(&read);
        match self.topic_count.regex() {
            // With a filter, a missing topic was deleted just after the list was read.
            Some(regex) if self.passing.is_empty() => {
                let regex = regex.to_owned();
                found.push(Event::NoTopics { regex });
            }
            Some(_) => {}
            None => {
                let mut mine = read.missing;
                mine.retain(|topic| self.passing.contains(topic));
                if !mine.is_empty() {
                    let existing = self.topics.topics()?;
                    found.extend(mine.into_iter().map(|topic| Event::NoPartitions {
                        nearest: nearest_topic(&topic, &existing),
                        topic,
                    }));
                }
            }
        }
        self.unusable_topics = read.unusable.iter().map(|(it, _)| it.clone()).collect();
        found.extend(read.unusable.into_iter().map(|(topic, reason)| {
            let path = TopicRegistry::path_of(&topic);
            Event::UnusableZnode { path, reason }
        }));
        let counts = members
            .iter()
            .map(|member| (member.id.as_str(), &member.topic_count));
        self.assignor
            .assign(&AssignmentContext::new(read.partitions, counts))
    }

    /// Finds topics that were deleted or created again since the last assignment.
    fn record_created(&mut self, read: &TopicPartitions) {
        let time = |topic| read.created_at.get(topic).copied();
        let created = read.created.iter();
        let created = created
            .map(|(topic, id)| (topic.clone(), (*id, time(topic))))
            .collect();
        let before = std::mem::replace(&mut self.created, created);
        let is_renewed = |(topic, id): &(String, _)| self.created.get(topic) != Some(id);
        let renewed = before.into_iter().filter(is_renewed);
        self.renewed.extend(renewed.map(|(topic, _)| topic));
    }
}

fn unusable_members(group: &GroupRegistry, members: &[RegisteredMember]) -> Vec<Event> {
    let unusable = |member: &RegisteredMember| {
        let path = group.member_path(&member.id);
        let reason = member.problem_among(members)?;
        Some(Event::UnusableZnode { path, reason })
    };
    members.iter().filter_map(unusable).collect()
}

fn names(topic_count: &TopicCount) -> Vec<String> {
    topic_count.topics().map(str::to_owned).collect()
}
