//! Finds, checks and writes new offsets of a group.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::group_description::{GroupDescription, GroupPartition};
use crate::admin::topic_selection::TopicSelection;
use crate::admin::zookeeper_groups::ZooKeeperGroups;
use crate::cluster::{LogOrigin, TopicPartition};
use crate::config::OffsetsStorage;
use crate::coordination::unknown_topic;
use crate::error::{ArgumentFault, Error};
use crate::net::{CallEnd, OffsetChannel};
use crate::offsets::Offsets;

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
    ///
    /// A group of the brokers can only copy from ZooKeeper, and needs `zookeeper.connect` for it. That works after a
    /// move to KRaft too. Added partitions start at their first message, and
    /// [recreated topics](ResetPlan::recreated_topics) are omitted.
    Stored(OffsetsStorage),
    /// An offset for each partition. With this target, each plan can create a group.
    Offsets(BTreeMap<TopicPartition, i64>),
    /// The current offset, even outside the log. A selected partition without one gets the end of its log.
    Current,
}

/// Checked offsets that [`GroupAdmin::reset`](crate::admin::GroupAdmin::reset) can write.
#[derive(Clone, Debug)]
pub struct ResetPlan {
    /// The name of the group.
    pub group: String,
    /// The change of each partition.
    pub changes: BTreeMap<TopicPartition, OffsetChange>,
    /// One line for each offset that is moved, inexact, skipped or in a transaction, and for unknown members.
    pub notes: Vec<String>,
    /// The topics that a copy from ZooKeeper to a group of the brokers omits, because they were created again.
    pub recreated_topics: Vec<String>,
    writes_to_kafka: bool,
    pub(super) is_forced: bool,
    /// The number of partitions of each topic. The commit stores it, so that a member recognises later ones.
    pub(super) counts: BTreeMap<String, i32>,
}

/// The offsets of a partition before and after a reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetChange {
    /// The stored offset. `None` if there is none.
    pub current: Option<i64>,
    /// The offset to store.
    pub new: i64,
}

impl ResetPlan {
    /// Creates a plan without changes.
    pub(super) fn new(group: &GroupDescription, writes_to_kafka: bool, is_forced: bool) -> Self {
        Self {
            group: group.name.clone(),
            changes: BTreeMap::new(),
            notes: Vec::new(),
            recreated_topics: Vec::new(),
            writes_to_kafka,
            is_forced,
            counts: BTreeMap::new(),
        }
    }

    /// Returns origins only where the group has this crate's text. Kafka Streams 2.4 to 3.1 crashes on it.
    fn origins(
        &self,
        channel: &OffsetChannel,
        end: &CallEnd,
    ) -> Result<HashMap<TopicPartition, LogOrigin>, Error> {
        let topics = topics_of(self.changes.keys());
        let all = Vec::from_iter(topics.iter().flat_map(|topic| {
            let count = self.counts.get(topic).copied().unwrap_or(0);
            (0..count).map(move |number| TopicPartition::new(topic.as_str(), number))
        }));
        // For each topic with this crate's text, the number of partitions that the group has started.
        let (mut started, mut foreign) = (HashMap::new(), BTreeSet::new());
        for (partition, stored) in all
            .iter()
            .zip(channel.fetch_with_origins(&all, false, end)?)
        {
            match stored {
                Ok(Some((_, origin))) if origin.metadata(None).is_empty() => {
                    foreign.insert(partition);
                }
                Ok(Some((_, origin))) => {
                    let count = origin.partitions.unwrap_or(i32::MAX);
                    let least = started.entry(partition.topic()).or_insert(count);
                    *least = count.min(*least);
                }
                // Kafka 0.8.2 responds so for a partition without an offset.
                Err(error) if error.is_unknown_partition() => {}
                Err(error) if error.is_retriable() => return Err(error),
                // The commit reports other errors for each partition.
                Ok(None) | Err(_) => {}
            }
        }
        // An added partition that the reset omits must still count as added, or its first messages could be skipped.
        let mut counts = self.counts.clone();
        for partition in all.iter().filter(|it| !self.changes.contains_key(it)) {
            if let Some(&count) = started
                .get(partition.topic())
                .filter(|it| partition.partition() >= **it)
            {
                counts.insert(partition.topic().to_owned(), count);
            }
        }
        let origin = |partition: &TopicPartition| LogOrigin {
            partitions: counts.get(partition.topic()).copied(),
            ..LogOrigin::default()
        };
        let own = self.changes.keys();
        let own = own.filter(|partition| {
            started.contains_key(partition.topic()) && !foreign.contains(partition)
        });
        Ok(own
            .map(|partition| (partition.clone(), origin(partition)))
            .collect())
    }

    /// Adds a note for each offset that an open transaction holds.
    pub(super) fn note_pending_offsets(&mut self, brokers: &Brokers) {
        let partitions: Vec<_> = self.changes.keys().cloned().collect();
        // Without a coordinator, the write fails and reports that.
        let pending = brokers.pending_offsets(&self.group, &partitions);
        self.notes.extend(pending.iter().flatten().map(|name| {
            format!(
                "{name}: an open transaction holds an offset; check the group when it has ended"
            )
        }));
    }

    /// Stores the new offsets. `zookeeper` is `None` if brokers coordinate the group.
    pub(super) fn write(
        &self,
        brokers: &Brokers,
        zookeeper: Option<&ZooKeeperGroups>,
    ) -> Result<(), Error> {
        let mut committed: Offsets = self
            .changes
            .iter()
            .map(|(name, it)| (name.clone(), it.new))
            .collect();
        let mut failed = Vec::new();
        // Write to Kafka first, so that a rejection by the coordinator changes nothing.
        if self.writes_to_kafka && !committed.is_empty() {
            let result = brokers.with_coordinator(&self.group, "READ", |channel, end| {
                let (origins, mut failed) = (self.origins(channel, end)?, Vec::new());
                let committed = succeeded(
                    &committed,
                    channel.commit(&committed, &origins, &HashMap::new(), None, end)?,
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
        if let Some(zookeeper) = zookeeper {
            let results = zookeeper.registry(&self.group)?.offsets.store(&committed);
            committed = succeeded(&committed, results, &mut failed);
        }
        outcome(committed, failed)
    }

    pub(super) fn check_stopped<'a>(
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

    /// `found` has the offsets at the time of the target, or the former offsets in ZooKeeper.
    pub(super) fn add_changes(
        &mut self,
        group: &GroupDescription,
        topology: &Topology,
        target: &ResetTarget,
        found: &BTreeMap<TopicPartition, i64>,
        brokers_keep_old_offsets: bool,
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
                ResetTarget::Current => current.or(Some(end)),
                ResetTarget::Time(_) => found.get(name).copied(),
                ResetTarget::Offset(offset) => Some(*offset),
                ResetTarget::Shift(by) => current.map(|it| it.saturating_add(*by)),
                ResetTarget::Stored(OffsetsStorage::ZooKeeper) => found
                    .get(name)
                    .copied()
                    .or_else(|| stored?.zookeeper_offset),
                ResetTarget::Stored(OffsetsStorage::Kafka) => stored.and_then(|it| it.kafka_offset),
                ResetTarget::Offsets(offsets) => offsets.get(name).copied(),
            };
            let Some(wanted) = wanted else {
                self.notes
                    .push(format!("{name}: skipped, because no offset is stored"));
                continue;
            };
            let may_skip = match target {
                ResetTarget::Current | ResetTarget::Shift(_) => true,
                // `is_outdated` describes only the znode, and these brokers delete their offsets with the topic.
                ResetTarget::Stored(OffsetsStorage::Kafka) if !brokers_keep_old_offsets => {
                    stored.is_some_and(|it| it.zookeeper_offset == Some(wanted))
                }
                ResetTarget::Stored(_) => wanted > 0,
                _ => false,
            };
            if may_skip && stored.is_some_and(|it| it.is_outdated) {
                self.notes.push(format!(
                    "{name}: the offset is older than its topic; if that was created again, \
                     this reset skips its first messages, so reset to the earliest offset instead"
                ));
            }
            let new = match target {
                ResetTarget::Current => wanted,
                _ => wanted.max(start).min(end),
            };
            if new != wanted {
                self.notes.push(format!(
                    "{name}: offset {wanted} is outside the log; using {new}"
                ));
            }
            self.changes
                .insert(name.clone(), OffsetChange { current, new });
        }
        if self.changes.is_empty() && self.recreated_topics.is_empty() {
            return Err(invalid("no selected partition has an offset to start from"));
        }
        Ok(())
    }
}

/// Returns the partitions that the caller has named. All of them must exist.
pub(super) fn select(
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
        Some(it) => Err(invalid(&format!(
            "partition {}",
            ArgumentFault::MissingPartition(it)
        ))),
        None => Ok(selected),
    }
}

/// Returns the partitions of a group that a reset without topics changes.
pub(super) fn select_all(
    group: &GroupDescription,
    target: &ResetTarget,
    topology: &Topology,
) -> Vec<TopicPartition> {
    let topics = topics_of(group.partitions.keys());
    let all = topics.iter().flat_map(|it| topology.partitions(it));
    let has_offset = |name: &TopicPartition| {
        let partition = group.partitions.get(name);
        partition.and_then(GroupPartition::offset).is_some()
    };
    match target {
        // The end of the log would skip the messages of a partition that the group has never read.
        ResetTarget::Current => all.filter(has_offset).collect(),
        _ => all.collect(),
    }
}

pub(super) fn topics_of<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> BTreeSet<String> {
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

pub(super) fn invalid(reason: &str) -> Error {
    Error::invalid_argument("reset", reason.to_owned())
}
