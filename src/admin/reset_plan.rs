//! Finds, checks and writes new offsets of a group.

use std::collections::{BTreeMap, BTreeSet};

use crate::admin::broker_groups::BrokerGroups;
use crate::admin::brokers::Topology;
use crate::admin::group_admin::GroupAdmin;
use crate::admin::group_description::{GroupDescription, GroupPartition};
use crate::admin::topic_selection::TopicSelection;
use crate::cluster::TopicPartition;
use crate::config::OffsetsStorage;
use crate::coordination::unknown_topic;
use crate::error::Error;
use crate::offsets::Offsets;

const UNKNOWN_MEMBERS: &str = "members are unknown, because the group uses group.protocol=consumer; \
                               the coordinator rejects the reset unless all have stopped";

/// The new offsets of a reset. An offset outside the log moves to its nearer end.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResetTarget {
    /// The start of each log.
    Earliest,
    /// The end of each log.
    Latest,
    /// The first message at or after a time, in milliseconds since 1970.
    Time(i64),
    /// The same offset in each partition.
    Offset(i64),
    /// The current offset plus this number.
    Shift(i64),
    /// The offset in this storage, which the reset copies to the other.
    Stored(OffsetsStorage),
    /// An offset for each partition. Only this target can create a group.
    Offsets(BTreeMap<TopicPartition, i64>),
}

/// Checked offsets that [`GroupAdmin::reset`] can write.
#[derive(Clone, Debug)]
pub struct ResetPlan {
    /// The name of the group.
    pub group: String,
    /// The change of each partition.
    pub changes: BTreeMap<TopicPartition, OffsetChange>,
    /// One line for each offset that is moved, inexact or skipped, and for unknown members.
    pub notes: Vec<String>,
    writes_to_kafka: bool,
    is_forced: bool,
}

/// The offsets of a partition before and after a reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetChange {
    /// The stored offset. `None` if there is none.
    pub current: Option<i64>,
    /// The offset to store.
    pub new: i64,
}

impl GroupAdmin {
    /// Finds and checks new offsets, and changes nothing.
    ///
    /// Without `topics`, selects all topics of the group. `force` accepts running members in ZooKeeper.
    ///
    /// # Errors
    ///
    /// [`Error::GroupRunning`], [`Error::UnknownGroup`], [`Error::UnknownTopic`], [`Error::TopicDenied`],
    /// [`Error::NoLeader`], and [`Error::InvalidArgument`] if a partition does not exist or has no offset to start from.
    pub fn plan_reset(
        &self,
        group: &str,
        topics: &[TopicSelection],
        target: &ResetTarget,
        force: bool,
    ) -> Result<ResetPlan, Error> {
        let is_copy = matches!(target, ResetTarget::Stored(_));
        if is_copy && self.zookeeper.is_none() {
            return Err(invalid("a group without ZooKeeper has only one storage"));
        }
        let mut topology = self.brokers.topology()?;
        let mut selected =
            select(topics, target, &topology).map_err(|it| self.brokers.or_denied(it))?;
        let group = self.read_for_reset(group, &selected, target, &topology)?;
        if topics.is_empty() && !matches!(target, ResetTarget::Offsets(_)) {
            selected.extend(
                topics_of(group.partitions.keys())
                    .iter()
                    .flat_map(|it| topology.partitions(it)),
            );
        }
        let mut plan = ResetPlan {
            group: group.name.clone(),
            changes: BTreeMap::new(),
            notes: Vec::from_iter(group.hides_members.then(|| UNKNOWN_MEMBERS.into())),
            // Members with dual commit would ignore a rewind in only one storage.
            writes_to_kafka: is_copy
                || self.zookeeper.is_none()
                || self.brokers.config.offsets_storage() == OffsetsStorage::Kafka
                || group
                    .partitions
                    .values()
                    .any(|it| it.kafka_offset.is_some()),
            is_forced: force,
        };
        match self.zookeeper {
            Some(_) => plan.check_stopped(&group, selected.iter())?,
            None => group.check_stopped(None)?,
        }
        if !force {
            self.check_migration(&group.name)?;
        }
        topology.logs.retain(|name, _| selected.contains(name));
        let mut at_time = BTreeMap::new();
        if let ResetTarget::Time(time) = *target {
            at_time = self.brokers.offsets_at(time.max(0), &topology)?;
            if topology.lacks_timestamps() {
                plan.notes.push(
                    "the log has no timestamps, so offsets can be a whole segment too early".into(),
                );
            }
        }
        topology.request_ends().pop().map_or(Ok(()), Err)?;
        plan.add_changes(&group, &topology, target, &at_time)?;
        Ok(plan)
    }

    /// Writes the offsets of a plan. A failed call can be repeated.
    ///
    /// A group in ZooKeeper also gets them in Kafka if it has offsets there, or with `offsets.storage=kafka`.
    ///
    /// # Errors
    ///
    /// [`Error::CommitFailed`] with the result of each partition. [`Error::GroupRunning`] if a member has joined
    /// since the plan, because it may have read the old offsets.
    pub fn reset(&self, plan: &ResetPlan) -> Result<(), Error> {
        let mut committed: Offsets = plan
            .changes
            .iter()
            .map(|(name, it)| (name.clone(), it.new))
            .collect();
        let mut failed = Vec::new();
        self.check_members(plan)?;
        // Write to Kafka first, so that a rejection by the coordinator changes nothing.
        if plan.writes_to_kafka {
            let result = self.brokers.with_coordinator(&plan.group, |channel, end| {
                let mut failed = Vec::new();
                let committed = succeeded(
                    &committed,
                    channel.commit(&committed, None, end)?,
                    &mut failed,
                );
                outcome(committed, failed)
            });
            match result {
                Err(Error::CommitFailed {
                    committed: stored,
                    failed: rejected,
                }) => (committed, failed) = (stored, rejected),
                result => result?,
            }
        }
        if let Some(zookeeper) = &self.zookeeper {
            let results = zookeeper.registry(&plan.group)?.store_offsets(&committed);
            committed = succeeded(&committed, results, &mut failed);
        }
        outcome(committed, failed)?;
        self.check_members(plan)
    }

    /// Checks the members in ZooKeeper. A coordinator checks its own members with each commit.
    fn check_members(&self, plan: &ResetPlan) -> Result<(), Error> {
        match &self.zookeeper {
            Some(it) => plan.check_stopped(&it.members(&plan.group)?, plan.changes.keys()),
            None if plan.is_forced => Ok(()),
            None => self.check_migration(&plan.group),
        }
    }

    fn read_for_reset(
        &self,
        name: &str,
        selected: &BTreeSet<TopicPartition>,
        target: &ResetTarget,
        topology: &Topology,
    ) -> Result<GroupDescription, Error> {
        let may_create = matches!(target, ResetTarget::Offsets(_));
        let group = match &self.zookeeper {
            Some(zookeeper) if !may_create && !zookeeper.exists(name)? => None,
            Some(zookeeper) => {
                Some(zookeeper.read(name, topics_of(selected.iter()), &self.brokers)?)
            }
            None => BrokerGroups(&self.brokers).read(name, topology)?,
        };
        match group {
            Some(GroupDescription {
                name: group,
                kafka_failure: Some(reason),
                ..
            }) => Err(Error::Coordinator {
                group,
                reason,
                code: None,
                source: None,
            }),
            Some(group) => Ok(group),
            None if may_create => Ok(GroupDescription::new(name)),
            None => Err(self.unknown_group(name)),
        }
    }
}

impl ResetPlan {
    fn check_stopped<'a>(
        &self,
        group: &GroupDescription,
        partitions: impl Iterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        if self.is_forced {
            return Ok(());
        }
        topics_of(partitions)
            .iter()
            .try_for_each(|topic| group.check_stopped(Some(topic)))
    }

    fn add_changes(
        &mut self,
        group: &GroupDescription,
        topology: &Topology,
        target: &ResetTarget,
        at_time: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Error> {
        for (name, log) in &topology.logs {
            let (start, end) = log.start.zip(log.end).ok_or_else(|| Error::NoLeader {
                topic_partition: name.clone(),
            })?;
            let stored = group.partitions.get(name);
            let current = stored.and_then(GroupPartition::offset);
            let wanted = match target {
                ResetTarget::Earliest => Some(start),
                ResetTarget::Latest => Some(end),
                ResetTarget::Time(_) => at_time.get(name).copied(),
                ResetTarget::Offset(offset) => Some(*offset),
                ResetTarget::Shift(by) => current.map(|it| it.saturating_add(*by)),
                ResetTarget::Stored(OffsetsStorage::ZooKeeper) => {
                    stored.and_then(|it| it.zookeeper_offset)
                }
                ResetTarget::Stored(OffsetsStorage::Kafka) => stored.and_then(|it| it.kafka_offset),
                ResetTarget::Offsets(offsets) => offsets.get(name).copied(),
            };
            let Some(wanted) = wanted else {
                self.notes
                    .push(format!("{name}: skipped, because no offset is stored"));
                continue;
            };
            let new = wanted.max(start).min(end);
            if new != wanted {
                self.notes.push(format!(
                    "{name}: offset {wanted} is outside the log; using {new}"
                ));
            }
            self.changes
                .insert(name.clone(), OffsetChange { current, new });
        }
        if self.changes.is_empty() {
            return Err(invalid("no selected partition has an offset to start from"));
        }
        Ok(())
    }
}

/// Returns the partitions that the caller has named. All of them must exist.
fn select(
    topics: &[TopicSelection],
    target: &ResetTarget,
    topology: &Topology,
) -> Result<BTreeSet<TopicPartition>, Error> {
    let mut selected = BTreeSet::new();
    if let ResetTarget::Offsets(offsets) = target {
        selected.extend(
            offsets
                .keys()
                .filter(|it| TopicSelection::contains(topics, it))
                .cloned(),
        );
    } else {
        for TopicSelection { topic, partitions } in topics {
            selected.extend(
                partitions
                    .iter()
                    .map(|it| TopicPartition::new(topic.as_str(), *it)),
            );
            if partitions.is_empty() {
                // Every topic has this partition, so its absence reveals an unknown topic.
                selected.insert(TopicPartition::new(topic.as_str(), 0));
                selected.extend(topology.partitions(topic));
            }
        }
    }
    match selected.iter().find(|it| !topology.logs.contains_key(it)) {
        Some(it) if topology.partitions(it.topic()).is_empty() => {
            Err(unknown_topic(it.topic(), &topology.topics()))
        }
        Some(it) => Err(invalid(&format!("partition {it} does not exist"))),
        None => Ok(selected),
    }
}

fn topics_of<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> BTreeSet<String> {
    partitions.map(|it| it.topic().to_owned()).collect()
}

/// Returns the offsets whose write succeeded, and adds the others to `failed`.
fn succeeded<T>(
    offsets: &Offsets,
    results: Vec<Result<T, Error>>,
    failed: &mut Vec<(TopicPartition, Error)>,
) -> Offsets {
    let mut stored = Vec::new();
    for ((name, offset), result) in offsets.iter().cloned().zip(results) {
        match result {
            Ok(_) => stored.push((name, offset)),
            Err(error) => failed.push((name, error)),
        }
    }
    stored
}

fn outcome(committed: Offsets, failed: Vec<(TopicPartition, Error)>) -> Result<(), Error> {
    failed
        .is_empty()
        .then_some(())
        .ok_or(Error::CommitFailed { committed, failed })
}

fn invalid(reason: &str) -> Error {
    Error::InvalidArgument {
        name: "reset",
        reason: reason.to_owned(),
    }
}
