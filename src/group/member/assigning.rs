//! Computes the assignment from the state in ZooKeeper.

use std::collections::{BTreeMap, BTreeSet};

use crate::coordination::{
    Assignment, AssignmentContext, RegisteredMember, TopicCount, TopicRegistry, invalid_filter,
    nearest_topic,
};
use crate::error::Error;
use crate::events::Event;
use crate::group::idle_threads::idle_threads;
use crate::group::member::Member;

impl Member {
    /// Returns the assignment of the group, and watches its topics.
    ///
    /// If filters matter, also watches the list of all topics.
    ///
    /// `watched` are the members when the watch was set.
    pub(super) fn assign(&mut self, watched: &[String]) -> Result<Assignment, Error> {
        let mut members = self.group.watch_registrations()?;
        if !members.iter().map(|member| &member.id).eq(watched) {
            return Err(Error::GroupChanged);
        }
        let me = members.iter_mut().find(|member| member.id == self.id);
        // Do not read the subscription of this member from the response, which may be damaged.
        *me.ok_or(Error::GroupChanged)? = RegisteredMember {
            id: self.id.clone(),
            topic_count: self.topic_count.clone(),
            problem: None,
        };
        let has_filter = |member: &RegisteredMember| member.topic_count.regex().is_some();
        let others_count = !self.assignor.is_by_topic() && members.iter().any(has_filter);
        let all_topics = if self.topic_count.regex().is_some() || others_count {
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
        let mut found = self.unusable_members(&members);
        let assignment = self.assign_partitions(&members, &mut found)?;
        let owned: BTreeSet<&str> = assignment.owners().keys().map(|of| of.topic()).collect();
        let exists = |topic: &str| owned.contains(topic);
        found.extend(idle_threads(
            &assignment,
            &self.id,
            &self.topic_count,
            exists,
        ));
        self.report(found);
        Ok(assignment)
    }

    /// Returns whether the node of a topic that was unusable at the last assignment can be used now.
    pub(crate) fn is_topic_usable_again(&self) -> Result<bool, Error> {
        let topics: Vec<String> = self.unusable_topics().map(str::to_owned).collect();
        let unusable = self.topics.partitions(&topics)?.unusable;
        Ok(unusable.len() < topics.len())
    }

    /// Returns the topics whose nodes were unusable at the last assignment.
    pub(crate) fn unusable_topics(&self) -> impl Iterator<Item = &str> {
        self.found.iter().filter_map(|event| match event {
            Event::UnusableZnode { path, .. } => TopicRegistry::topic_of(path),
            _ => None,
        })
    }

    /// Reports problems that the last assignment did not find.
    pub(crate) fn report(&mut self, found: Vec<Event>) {
        for event in found.iter().filter(|event| !self.found.contains(event)) {
            if matches!(event, Event::UnusableZnode { .. }) {
                self.context.stats.unusable_znodes.increment();
            }
            self.context.events.send(event.clone());
        }
        self.found = found;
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
    pub(super) fn own_topics(&self, all_topics: &[String]) -> Result<TopicCount, Error> {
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
        self.record_created(read.created);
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
    fn record_created(&mut self, created: BTreeMap<String, i64>) {
        let before = std::mem::replace(&mut self.created, created);
        let is_renewed = |(topic, id): &(String, i64)| self.created.get(topic) != Some(id);
        let renewed = before.into_iter().filter(is_renewed);
        self.renewed.extend(renewed.map(|(topic, _)| topic));
    }

    fn unusable_members(&self, members: &[RegisteredMember]) -> Vec<Event> {
        let unusable = |member: &RegisteredMember| {
            let path = format!("{}/{}", self.group.members_path(), member.id);
            let reason = member.problem.clone()?;
            Some(Event::UnusableZnode { path, reason })
        };
        members.iter().filter_map(unusable).collect()
    }
}

fn names(topic_count: &TopicCount) -> Vec<String> {
    topic_count.topics().map(str::to_owned).collect()
}
