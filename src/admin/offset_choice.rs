//! Chooses the new offset of each partition of a reset. Sends no request.
//!
//! With offset 70 stored, `Shift(-30)` wants 40. If the log has the range 50..100, the new offset is 50, and a note
//! reports that to the user.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::admin::brokers::Topology;
use crate::admin::group_description::{GroupDescription, GroupPartition};
use crate::admin::reset_plan::{OffsetChange, ResetTarget, invalid};
use crate::cluster::TopicPartition;
use crate::config::OffsetsStorage;
use crate::error::Error;

/// A target, and the offsets to which it can refer.
pub(super) struct OffsetChoice<'a> {
    pub(super) target: &'a ResetTarget,
    pub(super) group: &'a GroupDescription,
    /// The offsets at the time of [`ResetTarget::Time`]. Empty for other targets.
    pub(super) at_time: &'a BTreeMap<TopicPartition, i64>,
    /// The offsets that a broker group copies from ZooKeeper. Empty for other resets.
    pub(super) former: &'a BTreeMap<TopicPartition, i64>,
    /// Whether the offsets in Kafka outlast the deletion of their topic, as znodes do.
    pub(super) brokers_keep_old_offsets: bool,
}

/// The result of an [`OffsetChoice`].
#[derive(Default)]
pub(super) struct ChosenOffsets {
    pub(super) changes: BTreeMap<TopicPartition, OffsetChange>,
    /// See `ResetPlan::past_log_end`.
    pub(super) past_log_end: Vec<TopicPartition>,
}

impl OffsetChoice<'_> {
    /// Returns the changes of the `selected` partitions, and adds the warnings about them to `notes`.
    pub(super) fn changes(
        &self,
        selected: &Topology,
        notes: &mut Vec<String>,
    ) -> Result<ChosenOffsets, Error> {
        let mut chosen = ChosenOffsets::default();
        for (name, log) in &selected.logs {
            let (start, end) = log.start.zip(log.end).ok_or_else(|| Error::NoLeader {
                topic_partition: name.clone(),
            })?;
            let stored = self.group.partitions.get(name);
            if let Some(conflict) = self.describe_conflict(name) {
                return Err(invalid(&conflict));
            }
            let invalid_node = describe_invalid_node(self.group, self.target, name);
            let Some(wanted) = self.wanted_offset(name, start, end) else {
                let reason = invalid_node.as_deref().unwrap_or("no offset is stored");
                notes.push(format!("{name}: skipped, because {reason}"));
                continue;
            };
            if let Some(reason) = self.describe_skip(name, wanted, start..end) {
                return Err(invalid(&format!(
                    "{name} would skip messages, because {reason}; \
                     first reset it with --topic {}:{} and --to-earliest or --to-latest",
                    name.topic(),
                    name.partition()
                )));
            }
            if self.copies_past_end(wanted, start..end) {
                notes.push(format!(
                    "{name}: skipped, because offset {wanted} is after the log end {end}"
                ));
                chosen.past_log_end.push(name.clone());
                continue;
            }
            let new = match self.target {
                ResetTarget::Current => wanted,
                _ => wanted.max(start).min(end),
            };
            if let Some(reason) = invalid_node {
                notes.push(format!("{name}: {reason}; using {new}"));
            }
            if new != wanted {
                notes.push(format!(
                    "{name}: offset {wanted} is outside the log; using {new}"
                ));
            }
            let current = stored.and_then(GroupPartition::offset);
            let change = OffsetChange { current, new };
            chosen.changes.insert(name.clone(), change);
        }
        Ok(chosen)
    }

    /// Resolves the target for the log `start..end`. Returns `None` if it refers to an offset that is not stored.
    fn wanted_offset(&self, partition: &TopicPartition, start: i64, end: i64) -> Option<i64> {
        let stored = self.group.partitions.get(partition);
        let current = stored.and_then(GroupPartition::offset);
        match self.target {
            ResetTarget::Earliest => Some(start),
            ResetTarget::Latest => Some(end),
            ResetTarget::Current => current.or(Some(end)),
            ResetTarget::Time(_) => self.at_time.get(partition).copied(),
            ResetTarget::Offset(offset) => Some(*offset),
            ResetTarget::Shift(by) => current.map(|it| it.saturating_add(*by)),
            ResetTarget::Stored(OffsetsStorage::ZooKeeper) => match self.former.get(partition) {
                Some(former) => Some(*former),
                None => stored?.zookeeper_offset,
            },
            ResetTarget::Stored(OffsetsStorage::Kafka) => stored?.kafka_offset,
            ResetTarget::Offsets(offsets) => offsets.get(partition).copied(),
        }
    }

    /// Describes two offsets of `name`, if the target refers to the current one, and that is unknown.
    fn describe_conflict(&self, name: &TopicPartition) -> Option<String> {
        match self.target {
            ResetTarget::Current | ResetTarget::Shift(_) => {
                self.group.partitions.get(name)?.describe_conflict(name)
            }
            _ => None,
        }
    }

    /// Returns why `wanted` passes over messages that the group would read without this reset.
    fn describe_skip(&self, name: &TopicPartition, wanted: i64, log: Range<i64>) -> Option<String> {
        let stored = self.group.partitions.get(name);
        if stored.is_some_and(|it| self.may_skip_recreated_topic(it, wanted)) {
            return Some(
                "its offset is older than its topic, which may have been created again".into(),
            );
        }
        if log.is_empty() {
            return None;
        }
        match (self.target, stored.and_then(GroupPartition::offset)) {
            (ResetTarget::Current, None) => Some(
                describe_invalid_node(self.group, self.target, name)
                    .unwrap_or_else(|| "no offset is stored".into()),
            ),
            // Not every recreated topic is recognised. The nearer end of its log would skip all its messages.
            (ResetTarget::Shift(_), Some(current)) if current.min(wanted) > log.end => {
                Some(format!(
                    "its offset {current} is after the log end {}, as in a recreated topic",
                    log.end
                ))
            }
            _ => None,
        }
    }

    /// Returns whether `wanted` is the position of a group in messages that the `log` has lost.
    ///
    /// Newer messages may have replaced the lost ones, and the nearer end of the log would skip them.
    fn copies_past_end(&self, wanted: i64, log: Range<i64>) -> bool {
        let is_copy = matches!(
            self.target,
            ResetTarget::Stored(_) | ResetTarget::Offsets(_)
        );
        is_copy && wanted > log.end && !log.is_empty()
    }

    /// Returns whether `wanted` may derive from an offset of an earlier topic with the same name.
    ///
    /// Once the reset has written such an offset, it looks new, so the next member skips the messages before it.
    fn may_skip_recreated_topic(&self, stored: &GroupPartition, wanted: i64) -> bool {
        if !stored.is_outdated {
            return false;
        }
        match self.target {
            ResetTarget::Current | ResetTarget::Shift(_) => stored.uses_outdated_offset(),
            // Here `is_outdated` describes only the znode. These brokers delete their offsets with the topic, so we
            // suspect theirs only if it equals the old one.
            ResetTarget::Stored(OffsetsStorage::Kafka) if !self.brokers_keep_old_offsets => {
                stored.zookeeper_offset == Some(wanted)
            }
            ResetTarget::Stored(_) => wanted > 0,
            _ => false,
        }
    }
}

/// Describes the offset node of `partition`, if its content is invalid and `target` refers to it.
pub(super) fn describe_invalid_node(
    group: &GroupDescription,
    target: &ResetTarget,
    partition: &TopicPartition,
) -> Option<String> {
    let content = group.invalid_offsets.get(partition)?;
    match target {
        ResetTarget::Current
        | ResetTarget::Shift(_)
        | ResetTarget::Stored(OffsetsStorage::ZooKeeper) => Some(format!("its znode {content}")),
        _ => None,
    }
}
