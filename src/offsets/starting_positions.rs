//! Creates the partitions of an assignment at their starts.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::cluster::{LogOrigin, TopicPartition};
use crate::config::AutoOffsetReset::{self, Largest, Smallest};
use crate::config::GroupCoordination;
use crate::context::Context;
use crate::coordination::ConsumerThreadId;
use crate::events::Event;
use crate::offsets::owned_partitions::{OwnedPartition, OwnedPartitions};
use crate::offsets::start::{Keeping, KeptPosition, Start, StartFacts};
use crate::offsets::stored_offsets::{StartOffset, StoredOffsets};
use crate::partition::{FirstStart, PartitionState, SkipReport};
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
    pub(crate) keeping: Keeping,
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
        let with_offsets = BTreeSet::from_iter(stored.offsets.keys().map(TopicPartition::topic));
        for (partition, thread, queue) in shares {
            let state = self.state_of(&partition, stored, &with_offsets);
            let info = PartitionTopicInfo::new(partition.clone(), queue, state);
            owned
                .partitions
                .insert(partition, OwnedPartition { info, thread });
        }
        let is_left = |it: &&Arc<PartitionTopicInfo>| owned.info(it.topic_partition()).is_none();
        report_unstored(self.before.former.values().filter(is_left), self.context);
        let is_away = |it: &&Arc<PartitionTopicInfo>| match owned.info(it.topic_partition()) {
            Some(next) => {
                !Arc::ptr_eq(next.queue(), it.queue())
                    && next.update(|it| !it.commits.covers(it.committable()))
            }
            None => self.is_job,
        };
        for info in Vec::from_iter(self.before.released().filter(is_away)) {
            info.update(|state| state.commits.was_lost = true);
            owned
                .away
                .insert(info.topic_partition().clone(), Arc::clone(info));
        }
        report_jumps(owned.infos(), self.context);
        owned
    }

    /// Creates the state of a partition at its [`Start`]. `with_offsets` are the topics of the stored offsets.
    fn state_of(
        &self,
        of: &TopicPartition,
        stored: &StoredOffsets,
        with_offsets: &BTreeSet<&str>,
    ) -> PartitionState {
        let (stamp, is_added) = (self.topics.stamp(of.topic()), stored.added.contains(of));
        let earlier = self
            .before
            .last(of)
            .and_then(|it| Unstored::of(it, self.keeping));
        // The fetchers of other partitions can have followed the topic already.
        let is_behind = earlier.is_some_and(|it| TopicStamp::differ(it.stamp, stamp));
        let earlier = earlier.filter(|_| !is_behind).unwrap_or_default();
        let facts = StartFacts {
            stored: stored.offsets.get(of).copied(),
            kept: earlier.kept,
            chosen: earlier.first.and_then(|it| it.chosen()),
            keeping: self.keeping,
            // With a current offset, another member has already read a part of the new topic.
            is_recreated: (is_behind || self.topics.is_recreated(of.topic()))
                && !stored.current.contains(of),
            is_added: is_added || self.topics.is_new(of),
        };
        let (start, offset) = (facts.start(), facts.stored.and_then(StartOffset::number));
        let origin = stored.origins.get(of).copied().unwrap_or_default();
        let at = |offset, rule| PartitionState::new(offset).with_origin(origin, rule);
        // The partition must know these rules, because `largest` applies even during a pause.
        let is_largest = self.context.config.auto_offset_reset() == Largest;
        let mut state = match start {
            Start::Stored(offset) => at(Some(offset), None),
            Start::Kept(position) => {
                let leader_epoch = earlier.leader_epoch;
                let origin = LogOrigin {
                    leader_epoch,
                    ..origin
                };
                PartitionState::new(offset)
                    .at(Some(position))
                    .with_origin(origin, None)
            }
            Start::Chosen(first) => at(None, None).at(Some(first)),
            Start::NewTopic => {
                let mut state = at(None, Some(Smallest));
                state.on_recreated(offset);
                state
            }
            Start::AddedPartition => {
                let mut state = at(None, is_largest.then_some(Smallest));
                state.reset.needs_all = is_added;
                state
            }
            Start::Reset => at(None, is_largest.then_some(Largest)),
            Start::Unusable => at(None, Some(AutoOffsetReset::None)),
        };
        // Outside a job, only the store knows whether an id is still current.
        if self.is_job || stamp.id().is_none() {
            state.identity.expect(stamp);
        }
        if facts.stored.is_none() && !is_added {
            let first = earlier.first.filter(|_| start != Start::NewTopic);
            let report = self.skip_report(of.topic(), with_offsets);
            state.first_start.insert(first.unwrap_or_default()).report =
                report.filter(|_| is_largest && start == Start::Reset);
        }
        state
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
}

/// Reports the first starts of `released` partitions that the member gives up, if their next owner would skip messages.
pub(crate) fn report_unstored<'a>(
    released: impl Iterator<Item = &'a Arc<PartitionTopicInfo>>,
    context: &Context,
) {
    let offsets = Vec::from_iter(released.filter_map(|info| {
        let first = Unstored::of(info, Keeping::Nothing)?.first?;
        Some((info.topic_partition().clone(), first.unstored()?))
    }));
    if context.config.auto_offset_reset() == Largest && !offsets.is_empty() {
        context.events.send(Event::StartNotStored { offsets });
    }
}

/// What a released partition knows beyond the stored offset.
#[derive(Clone, Copy, Default)]
struct Unstored {
    stamp: TopicStamp,
    /// `None` once an offset is stored.
    first: Option<FirstStart>,
    kept: Option<KeptPosition>,
    /// The leader epoch of the message before that position.
    leader_epoch: Option<i32>,
}

impl Unstored {
    /// Returns `None` if the position is stored, or the topic was deleted.
    fn of(released: &Arc<PartitionTopicInfo>, keeping: Keeping) -> Option<Self> {
        released.update(|state| {
            let position = match keeping {
                // The commits of a job treat the messages in flight at the release as lost.
                Keeping::SeekBack | Keeping::Uncommitted => state.released_at,
                _ => state.committable(),
            };
            let commits = &state.commits;
            let has_offset = commits.stored().is_some();
            let is_stored = has_offset && commits.covers(position);
            (!is_stored && !commits.is_deleted()).then(|| Self {
                stamp: state.identity.stamp(),
                first: state.first_start.filter(|_| !has_offset),
                kept: position.and_then(|it| KeptPosition::of(commits, it)),
                leader_epoch: position.and_then(|it| state.origin(it).leader_epoch),
            })
        })
    }
}
