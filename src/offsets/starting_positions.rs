//! Finds where newly assigned partitions start.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::config::{AutoOffsetReset, GroupCoordination};
use crate::context::Context;
use crate::coordination::ConsumerThreadId;
use crate::offsets::owned_partitions::{OwnedPartition, OwnedPartitions};
use crate::offsets::stored_offsets::{StartOffset, StoredOffsets};
use crate::offsets::unstored_starts::{Unstored, UnstoredStarts};
use crate::partition::{PartitionState, SkipReport};
use crate::queue::{ChunkQueue, PartitionTopicInfo, report_jumps};
use crate::topics::{TopicHistory, TopicStamp};

/// A partition, the thread that it is for, and that thread's queue.
pub(crate) type Share = (TopicPartition, ConsumerThreadId, Arc<ChunkQueue>);

/// Creates assignments from stored offsets.
pub(crate) struct StartingPositions<'a> {
    pub(crate) context: &'a Context,
    /// The previous assignment, after its release.
    pub(crate) before: &'a OwnedPartitions,
    /// The session under which the member owns the partitions. `None` outside the group.
    pub(crate) session: Option<i64>,
    pub(crate) topics: &'a TopicHistory,
    pub(crate) is_job: bool,
    pub(crate) has_listener: bool,
    /// Whether this is the previous assignment again, whose partitions no other member has owned in between.
    pub(crate) is_recovered: bool,
}

impl StartingPositions<'_> {
    /// Creates the partitions of the next assignment, which start at the `stored` offsets.
    pub(crate) fn create_partitions(
        &self,
        shares: Vec<Share>,
        stored: &StoredOffsets,
    ) -> OwnedPartitions {
        let mut owned = OwnedPartitions {
            generation: self.before.generation.saturating_add(1),
            session: self.session,
            ..OwnedPartitions::default()
        };
        let mut unstored = UnstoredStarts::of(self.before, self.context);
        let with_offsets = BTreeSet::from_iter(stored.offsets.keys().map(TopicPartition::topic));
        for (partition, thread, queue) in shares {
            let state = self.state_of(&partition, unstored.take(&partition), stored, &with_offsets);
            let info = PartitionTopicInfo::new(partition.clone(), queue, state);
            owned
                .partitions
                .insert(partition, OwnedPartition { info, thread });
        }
        unstored.report(self.context);
        report_jumps(owned.infos(), self.context);
        owned
    }

    /// `earlier` is the last assignment of a kept partition. `with_offsets` are the topics of the stored offsets.
    fn state_of(
        &self,
        partition: &TopicPartition,
        earlier: Option<Unstored>,
        stored: &StoredOffsets,
        with_offsets: &BTreeSet<&str>,
    ) -> PartitionState {
        let stamp = self.topics.stamp(partition.topic());
        // The fetchers of other partitions can have followed the topic already.
        let is_behind = earlier
            .as_ref()
            .is_some_and(|it| TopicStamp::differ(it.stamp, stamp));
        // With a current offset, another member has already read a part of the new topic.
        let is_recreated = (is_behind || self.topics.is_recreated(partition.topic()))
            && !stored.current.contains(partition);
        let start = stored.offsets.get(partition).copied();
        let chosen = is_recreated.then_some(StartOffset::First).or(start);
        let (offset, rule) = match chosen {
            Some(StartOffset::At(offset)) => (Some(offset), None),
            Some(StartOffset::First) => (None, Some(AutoOffsetReset::Smallest)),
            Some(StartOffset::Unusable) => (None, Some(AutoOffsetReset::None)),
            None => (None, self.rule_without_offset(partition, stored)),
        };
        let earlier = earlier.filter(|_| !is_recreated && !is_behind);
        let earlier = earlier.unwrap_or_default();
        let mut origin = stored.origins.get(partition).copied().unwrap_or_default();
        let mut state = PartitionState::new(offset);
        if self.continues(&earlier, start) {
            (state, origin.leader_epoch) = (state.at(earlier.position), earlier.leader_epoch);
        }
        let mut state = state.with_origin(origin, rule);
        // Outside a job, only the store knows whether an id is still current.
        if self.is_job || stamp.id().is_none() {
            state.identity.expect(stamp);
        }
        state.reset.needs_all = stored.added.contains(partition);
        if chosen == Some(StartOffset::First) {
            state.on_recreated(start.and_then(StartOffset::number));
        }
        if start.is_none() && !stored.added.contains(partition) {
            let report = self.skip_report(partition.topic(), with_offsets);
            let first = state.first_start.insert(earlier.first.unwrap_or_default());
            first.report = report.filter(|_| rule == Some(AutoOffsetReset::Largest));
        }
        state
    }

    /// Returns whether a kept partition continues at its `earlier` position instead of the stored `start`.
    fn continues(&self, earlier: &Unstored, start: Option<StartOffset>) -> bool {
        let is_unstored = start.is_none() && !earlier.has_offset;
        // A job has its own rule, and a listener can have discarded the results of uncommitted messages.
        let is_kept = is_unstored && !self.is_job && !self.has_listener;
        // After `First`, the position may belong to a deleted topic.
        earlier.position.is_some()
            && (is_kept || (self.is_recovered && start != Some(StartOffset::First)))
    }

    /// Returns when to report a start at the end of a log. `with_offsets` are the topics of the stored offsets.
    fn skip_report(&self, topic: &str, with_offsets: &BTreeSet<&str>) -> Option<SkipReport> {
        let config = &self.context.config;
        if config.reset_duration().is_some() {
            return None;
        }
        let stores_starts = config.auto_commit_enable() && self.session.is_some();
        if self.is_job && !stores_starts {
            return Some(SkipReport::AtEnd);
        }
        // Without ZooKeeper, a group whose offsets have expired looks like a new one.
        let may_be_old =
            config.group_coordination() == GroupCoordination::Kafka || !with_offsets.is_empty();
        if (self.is_job && may_be_old) || self.topics.formerly_owned.contains(topic) {
            return Some(SkipReport::AsLoss);
        }
        let has_begun = match &self.topics.begun {
            Some(begun) if begun.contains(topic) || self.topics.has_begun_filter => true,
            // In a new group, one member stores its starts before another has found its own.
            Some(_) if stores_starts => false,
            _ => with_offsets.contains(topic),
        };
        (self.is_job || has_begun).then_some(SkipReport::Soon)
    }

    /// `largest` is for a group that is new to a topic. It must not skip the first messages of a new partition.
    fn rule_without_offset(
        &self,
        of: &TopicPartition,
        stored: &StoredOffsets,
    ) -> Option<AutoOffsetReset> {
        if self.context.config.auto_offset_reset() != AutoOffsetReset::Largest {
            return None;
        }
        if stored.added.contains(of) || self.topics.is_new(of) {
            return Some(AutoOffsetReset::Smallest);
        }
        // The partition must know this rule, because it applies even during a pause.
        Some(AutoOffsetReset::Largest)
    }
}
