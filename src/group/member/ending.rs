//! Prevents the end of a job with `stop.at.end` while partitions may have no reader.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::cluster::TopicPartition;
use crate::coordination::{Assignment, TopicRegistry};
use crate::error::Error;
use crate::group::delivery::ThreadPartition;
use crate::group::member::Member;
use crate::sync;

/// The members that were registered when this one joined. They may have crashed.
pub(crate) struct EarlierMembers {
    ids: Vec<String>,
    /// When ZooKeeper has deleted the nodes of crashed members.
    expiry: Instant,
}

impl Member {
    /// Records the other members at the first attempt to rebalance.
    pub(super) fn record_earlier_members(&mut self, members: &[String]) {
        if self.earlier.is_none() && self.context.config.stop_at_end() {
            let others = members.iter().filter(|id| **id != self.id);
            self.earlier = Some(EarlierMembers {
                ids: others.cloned().collect(),
                expiry: sync::now() + self.group.crashed_member_lasts(),
            });
        }
    }

    /// Awaits all partitions, so that a shutdown before the first assignment reports them as incomplete.
    pub(super) fn await_first_assignment(&self) -> Result<(), Error> {
        if !self.context.config.stop_at_end() || self.delivery.owned().generation > 0 {
            return Ok(());
        }
        let mine = self.own_topics(&self.topics.topics()?)?;
        let topics: Vec<String> = mine.topics().map(str::to_owned).collect();
        let mut awaited = Vec::new();
        for (topic, numbers) in self.topics.partitions(&topics)?.partitions {
            awaited.extend(numbers.iter().map(|it| TopicPartition::new(&*topic, *it)));
        }
        self.delivery.queues().set_awaited(&awaited);
        Ok(())
    }

    /// Keeps the streams open for partitions that are `starting` or belong to earlier members.
    pub(super) fn await_partitions(&self, assignment: &Assignment, starting: &[ThreadPartition]) {
        let Some(earlier) = &self.earlier else {
            return;
        };
        let shares = earlier.ids.iter().flat_map(|id| assignment.of_member(id));
        let awaited: Vec<TopicPartition> = shares
            .chain(starting.iter().cloned())
            .map(|(partition, _)| partition)
            .filter(|partition| self.passing.iter().any(|topic| topic == partition.topic()))
            .collect();
        self.delivery.queues().set_awaited(&awaited);
    }

    /// Returns when the wait for earlier members ends. `None` if there are none.
    pub(crate) fn earlier_members_expiry(&self) -> Option<Instant> {
        let earlier = self.earlier.as_ref()?;
        (!earlier.ids.is_empty()).then_some(earlier.expiry)
    }

    /// Lets the streams end once the earlier members have outlasted a crashed one.
    pub(crate) fn trust_earlier_members(&mut self) {
        if let Some(earlier) = &mut self.earlier
            && earlier.expiry <= sync::now()
        {
            earlier.ids.clear();
            // Without an assignment, the streams also await the partitions of this member.
            if self.delivery.owned().session.is_some() {
                self.delivery.queues().set_awaited(&[]);
            }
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
        match self.passing.iter().find(is_unusable) {
            None => Ok(()),
            Some(topic) => Err(Error::ZooKeeper {
                doing: format!("reading {}", TopicRegistry::path_of(topic)),
                source: "the znode has no usable list of partitions; restore its content".into(),
            }),
        }
    }
}
