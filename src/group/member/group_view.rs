//! Computes the assignment from the state in ZooKeeper.

use std::collections::BTreeSet;

use crate::config::PartitionAssignmentStrategy;
use crate::context::Context;
use crate::coordination::{
    Assignment, AssignmentContext, GroupRegistry, PartitionAssignor, RangeAssignor,
    RegisteredMember, RoundRobinAssignor, TopicCount, TopicRegistry, nearest_topic,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::reported_problems::{ReportedProblems, idle_threads};
use crate::thread::StopSignal;
use crate::topics::{Sighting, Sightings, partition_lists};

/// Reads members and topics, and remembers what the last assignment was based on.
pub(crate) struct GroupView {
    id: String,
    pub(in crate::group) topic_count: TopicCount,
    topics: TopicRegistry,
    assignor: Box<dyn PartitionAssignor>,
    context: Context,
    stop: StopSignal,
    /// The topics of this member, in order. With a filter, the topics that passed it.
    subscribed_topics: Vec<String>,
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
            subscribed_topics: Vec::new(),
            unusable_topics: Vec::new(),
            problems: ReportedProblems::default(),
        }
    }

    /// Returns the assignment of the group, and watches its topics.
    ///
    /// If filters matter, also watches the list of all topics.
    ///
    /// `watched` are the members when the watch was set. `report` gets the topics of this member.
    pub(super) fn assign(
        &mut self,
        group: &GroupRegistry,
        watched: &[String],
        report: impl Fn(&Sightings),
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
        let other_filters_matter = !self.assignor.is_by_topic() && members.iter().any(has_filter);
        let all_topics = if self.has_filter() || other_filters_matter {
            self.topics.watch_topics()?
        } else {
            Vec::new()
        };
        let mine = self.own_topics(&all_topics)?;
        let before = std::mem::replace(&mut self.subscribed_topics, names(&mine));
        if self.has_filter() {
            let gone = before.into_iter().filter(|it| mine.streams(it) == 0);
            report(&gone.map(|it| (it, Sighting::Missing)).collect());
        }
        let judged = if self.assignor.is_by_topic() {
            &self.subscribed_topics
        } else {
            &all_topics
        };
        let exclude_internal = self.context.config.exclude_internal_topics();
        let members: Vec<RegisteredMember> = members
            .into_iter()
            .map(|member| {
                member.resolve_filter(judged, exclude_internal, &|| self.stop.is_stopped())
            })
            .collect::<Result<_, _>>()?;
        let mut found = unusable_members(group, &members);
        let assignment = self.assign_partitions(&members, &mut found, report)?;
        let owned: BTreeSet<&str> = assignment
            .owners
            .keys()
            .map(|partition| partition.topic())
            .collect();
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
    pub(super) fn own_partitions(&self) -> Result<Sightings, Error> {
        self.topics.partitions(&self.topic_names()?)
    }

    /// Returns the topics of this member. Sets no watch.
    pub(super) fn topic_names(&self) -> Result<Vec<String>, Error> {
        let all_topics = if self.has_filter() {
            self.topics.topics()?
        } else {
            Vec::new()
        };
        Ok(names(&self.own_topics(&all_topics)?))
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
        let found = self.topics.partitions(&self.unusable_topics)?;
        Ok(found
            .values()
            .any(|it| !matches!(it, Sighting::Unreadable { .. })))
    }

    /// Returns whether a change in the list of all topics may change the assignment. Watches the list again.
    pub(crate) fn is_concerned_by_topics(&self) -> Result<bool, Error> {
        // The filters of other members matter, too.
        if !self.assignor.is_by_topic() {
            return Ok(true);
        }
        let all_topics = self.topics.watch_topics()?;
        Ok(names(&self.own_topics(&all_topics)?) != self.subscribed_topics)
    }

    /// Returns the topics of this member, by name. Unlike filters of other members, its own must not fail.
    fn own_topics(&self, all_topics: &[String]) -> Result<TopicCount, Error> {
        let exclude_internal = self.context.config.exclude_internal_topics();
        self.topic_count
            .resolve_filter(all_topics, exclude_internal, &|| self.stop.is_stopped())
    }

    /// Reads the partitions and assigns them. Adds problems with topics to `found`.
    fn assign_partitions(
        &mut self,
        members: &[RegisteredMember],
        found: &mut Vec<Event>,
        report: impl Fn(&Sightings),
    ) -> Result<Assignment, Error> {
        let topics = if self.assignor.is_by_topic() {
            self.subscribed_topics.clone()
        } else {
            let topics = members
                .iter()
                .flat_map(|member| member.topic_count.topics());
            let topics: BTreeSet<&str> = topics.collect();
            topics.into_iter().map(str::to_owned).collect()
        };
        let read = self.topics.watch_partitions(&topics)?;
        let mut own = read.clone();
        own.retain(|topic, _| self.subscribed_topics.binary_search(topic).is_ok());
        report(&own);
        // A job would skip such a topic and succeed.
        let is_empty = |it: &Sighting| it.exists() && it.partitions().is_empty();
        let empty = own
            .iter()
            .find(|(_, it)| is_empty(it) && self.context.config.stop_at_end());
        let failure = empty.map(|(topic, _)| TopicRegistry::without_partitions(topic));
        found.extend(self.missing_topics(own)?);
        self.unusable_topics.clear();
        for (topic, sighting) in &read {
            if let Sighting::Unreadable { reason, .. } = sighting {
                let (path, reason) = (TopicRegistry::path_of(topic), reason.clone());
                found.push(Event::UnusableZnode { path, reason });
                self.unusable_topics.push(topic.clone());
            }
        }
        if let Some(error) = failure {
            self.problems.update(std::mem::take(found), &self.context);
            return Err(error);
        }
        let counts = members
            .iter()
            .map(|member| (member.id.as_str(), &member.topic_count));
        self.assignor
            .assign(&AssignmentContext::new(partition_lists(&read), counts))
    }

    /// Returns an event for each of the member's `own` topics that does not exist.
    fn missing_topics(&self, mut own: Sightings) -> Result<Vec<Event>, Error> {
        if let Some(regex) = self.topic_count.regex() {
            // With a filter, a missing topic was deleted just after the list was read.
            let regex = regex.to_owned();
            return Ok(Vec::from_iter(
                own.is_empty().then_some(Event::NoTopics { regex }),
            ));
        }
        own.retain(|_, it| !it.exists());
        if own.is_empty() {
            return Ok(Vec::new());
        }
        let existing = self.topics.topics()?;
        let event = |topic: String| Event::NoPartitions {
            nearest: nearest_topic(&topic, &existing),
            topic,
        };
        Ok(own.into_keys().map(event).collect())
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

#[cfg(all(test, feature = "embedded"))]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::support::ZooKeeperShell;
    use crate::thread::Stopper;
    use crate::zk::tests::servers::ServerKind;
    use crate::zk::{ZkClient, ZkConfig};

    #[test]
    fn a_shutdown_makes_no_topic_of_a_filter_missing() {
        let server = ServerKind::Embedded.start();
        let (connect, limit) = (server.connect_string(), Duration::from_secs(20));
        let shell = ZooKeeperShell::connect(&connect);
        let node = r#"{"version":1,"partitions":{"0":[0]}}"#;
        shell.put("/brokers/topics/t", node).unwrap();
        let config = ZkConfig {
            connect,
            session_timeout: limit,
            connection_timeout: limit,
            security: Default::default(),
        };
        let (zk, _events) = ZkClient::connect(config).unwrap();
        let filter = r#"{"subscription":{".*":1},"pattern":"white_list"}"#;
        let (group, stopper) = (GroupRegistry::new(Arc::clone(&zk), "g"), Stopper::new());
        group.register("g_m", filter, &stopper.signal()).unwrap();
        // The requests ignore the stop, as if it came just after their responses.
        let mut view = GroupView::new(
            String::from("g_m"),
            TopicCount::parse(filter.as_bytes()).unwrap(),
            TopicRegistry::new(zk),
            Context::with(&[]).0,
            stopper.signal(),
        );
        let report = |it: &Sightings| assert!(it.values().all(Sighting::exists), "{it:?}");
        let mut assign = || view.assign(&group, &[String::from("g_m")], report);
        assert_eq!(assign().unwrap().owners.len(), 1);
        stopper.stop();
        assert!(matches!(assign(), Err(Error::Closed)));
    }
}
