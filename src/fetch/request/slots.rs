//! The partitions of a fetcher, each in one [`SlotState`].

use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};

use crate::cluster::TopicPartition;
use crate::fetch::fetch_failure::Failures;
use crate::fetch::request::id_timer::LastSeen;
use crate::fetch::request::request_builder::RequestedPartition;
use crate::fetch::request::slot_state::{PartitionResult, ResponseKind, SlotState};
use crate::net::FetchSession;
use crate::queue::{PartitionTopicInfo, QueueId};

/// One slot for each partition of a fetcher.
///
/// The other collections are indexes of the states, so that a cycle need not visit all partitions.
#[derive(Default)]
pub(super) struct Slots {
    slots: IndexMap<TopicPartition, Slot>,
    /// The due and the requested partitions, which the next cycle visits. May also have removed and failed ones.
    due: IndexSet<TopicPartition>,
    lines: Lines,
    idle: IdlePartitions,
    /// In the order of their failures. May also have removed ones.
    failed: Vec<TopicPartition>,
    /// The highest rank so far.
    last_rank: u64,
}

pub(super) struct Slot {
    pub(super) info: Arc<PartitionTopicInfo>,
    state: SlotState,
    /// Orders its line and a request, the lowest first. It outlasts a pause or a seek, so the partition is then first.
    rank: u64,
    /// Whether the partition has not been requested since it was added.
    pub(super) is_new: bool,
    pub(super) seen: LastSeen,
    /// Whether it had a known backlog at its last request.
    pub(super) was_behind: bool,
    /// Whether it was the first partition of that request.
    pub(super) was_first: bool,
    /// Whether the response has passed it over nevertheless, so that the broker's session may have another order.
    pub(super) needs_full_request: bool,
}

impl Slots {
    /// Moves a partition to another state, unless it was removed. No other function moves one.
    pub(super) fn move_to(&mut self, partition: &TopicPartition, state: SlotState) {
        let Some(slot) = self.slots.get_mut(partition) else {
            return;
        };
        debug_assert!(slot.state.leads_to(&state), "{partition} skips a state");
        match slot.state {
            SlotState::InLine => self.lines.leave(&slot.info, slot.rank),
            SlotState::Idle { .. } => self.idle.remove(&slot.info),
            SlotState::Due
            | SlotState::Requested { .. }
            | SlotState::Parked
            | SlotState::Failed(_) => {}
        }
        match state {
            SlotState::InLine => self.lines.join(&slot.info, slot.rank),
            SlotState::Idle { .. } => self.idle.add(&slot.info),
            SlotState::Parked => {}
            SlotState::Due | SlotState::Requested { .. } => _ = self.due.insert(partition.clone()),
            SlotState::Failed(_) => self.failed.push(partition.clone()),
        }
        slot.state = state;
    }

    /// Adds a due partition after all others. Replaces an earlier slot.
    pub(super) fn insert(&mut self, info: Arc<PartitionTopicInfo>, seen: LastSeen) {
        let partition = info.topic_partition().clone();
        self.remove(&partition);
        self.last_rank += 1;
        let slot = Slot {
            info,
            state: SlotState::Due,
            rank: self.last_rank,
            is_new: true,
            was_behind: false,
            was_first: false,
            needs_full_request: false,
            seen,
        };
        self.slots.insert(partition.clone(), slot);
        self.due.insert(partition);
    }

    pub(super) fn remove(&mut self, partition: &TopicPartition) {
        self.move_to(partition, SlotState::Due);
        self.slots.swap_remove(partition);
    }

    /// Ranks the requested partitions after all others. Those with messages come later, and a broken one last.
    ///
    /// A backlog that got nothing while others got messages keeps its rank and its turn. So do all partitions of a
    /// response that a quota has emptied, or the same ones could meet each such response.
    ///
    /// In Kafka 4.4: `SubscriptionState.movePartitionToEnd`.
    #[doc(alias = "SubscriptionState.movePartitionToEnd")]
    pub(super) fn rank_requested(&mut self, response: ResponseKind) {
        let requested = self.due.iter().filter_map(|partition| {
            let (index, _, slot) = self.slots.get_full(partition)?;
            let class = match slot.state.result()? {
                PartitionResult::Nothing | PartitionResult::OutOfRange(_) => 0,
                PartitionResult::Delivered => 1,
                PartitionResult::Broken => 2,
            };
            Some((class, slot.rank, index))
        });
        let mut order: Vec<_> = requested.collect();
        order.sort_unstable();
        for (_, _, index) in order {
            let Some((partition, slot)) = self.slots.get_index_mut(index) else {
                continue;
            };
            let has_nothing = slot.state.result() == Some(PartitionResult::Nothing);
            let is_passed_over = response == ResponseKind::Data && slot.was_behind && has_nothing;
            slot.needs_full_request = is_passed_over && slot.was_first;
            if is_passed_over || response == ResponseKind::EmptiedByQuota {
                slot.info.queue().return_turn(partition);
            } else {
                self.last_rank += 1;
                slot.rank = self.last_rank;
            }
        }
    }

    /// Visits the partitions of the last request, except for idle and failed ones.
    pub(super) fn for_each_requested(&mut self, visit: impl Fn(&mut Slot)) {
        for partition in &self.due {
            let slot = self.slots.get_mut(partition);
            if let Some(slot) = slot.filter(|it| it.state.result().is_some()) {
                visit(slot);
            }
        }
    }

    /// Returns the due partitions. The caller must move or remove each one.
    pub(super) fn take_due(&mut self) -> IndexSet<TopicPartition> {
        mem::take(&mut self.due)
    }

    /// Takes the requests that have no response yet.
    pub(super) fn take_requests(&mut self) -> impl Iterator<Item = RequestedPartition> {
        let due = self.due.iter();
        due.filter_map(|partition| self.slots.get_mut(partition)?.take_request())
    }

    /// Removes the partitions that have failed.
    pub(super) fn take_failed(&mut self) -> Failures {
        let mut failed = Vec::new();
        for partition in mem::take(&mut self.failed) {
            if let Some(slot) = self.slots.get(&partition)
                && let SlotState::Failed(failure) = &slot.state
            {
                failed.push((Arc::clone(&slot.info), failure.clone()));
                self.remove(&partition);
            }
        }
        failed
    }

    /// Removes the partitions that have stopped being idle from `session`.
    pub(super) fn update_session(&mut self, session: &mut FetchSession) {
        self.idle.release_removed(session);
    }

    pub(super) fn get(&self, partition: &TopicPartition) -> Option<&Slot> {
        self.slots.get(partition)
    }

    pub(super) fn get_mut(&mut self, partition: &TopicPartition) -> Option<&mut Slot> {
        self.slots.get_mut(partition)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Slot> {
        self.slots.values()
    }

    pub(super) fn all_mut(&mut self) -> impl Iterator<Item = &mut Slot> {
        self.slots.values_mut()
    }

    pub(super) fn due(&self) -> impl Iterator<Item = &Slot> {
        self.due.iter().filter_map(|it| self.slots.get(it))
    }

    pub(super) fn all_idle(&self) -> impl Iterator<Item = &Slot> {
        self.idle.names().filter_map(|it| self.slots.get(it))
    }

    pub(super) fn lines(&self) -> &Lines {
        &self.lines
    }

    pub(super) fn idle(&self) -> &IdlePartitions {
        &self.idle
    }
}

impl Slot {
    pub(super) fn state(&self) -> &SlotState {
        &self.state
    }

    pub(super) fn rank(&self) -> u64 {
        self.rank
    }

    /// Returns the request of a partition that has no response yet.
    pub(super) fn request(&mut self) -> Option<&mut RequestedPartition> {
        match &mut self.state {
            SlotState::Requested { request, .. } => request.as_mut(),
            _ => None,
        }
    }

    pub(super) fn take_request(&mut self) -> Option<RequestedPartition> {
        match &mut self.state {
            SlotState::Requested { request, .. } => request.take(),
            _ => None,
        }
    }

    /// Records the result of a requested partition.
    pub(super) fn set_result(&mut self, new: PartitionResult) {
        if let SlotState::Requested { result, .. } = &mut self.state {
            *result = new;
        }
    }

    /// Records that response `number` ends the log at `end`. Returns whether the partition is idle there.
    pub(super) fn confirm_idle(&mut self, number: u64, end: i64) -> bool {
        match &mut self.state {
            SlotState::Idle {
                ticket, confirmed, ..
            } if ticket.offset == end => *confirmed = number,
            _ => return false,
        }
        true
    }
}

/// The lines of a fetcher, each sorted by rank. None of them is empty.
#[derive(Default)]
pub(super) struct Lines(IndexMap<QueueId, BTreeMap<u64, TopicPartition>>);

impl Lines {
    fn join(&mut self, info: &PartitionTopicInfo, rank: u64) {
        let line = self.0.entry(info.queue().id()).or_default();
        let other = line.insert(rank, info.topic_partition().clone());
        debug_assert_eq!(other, None, "two partitions have the same rank");
    }

    fn leave(&mut self, info: &PartitionTopicInfo, rank: u64) {
        let queue = info.queue().id();
        let removed = self.0.get_mut(&queue).and_then(|line| line.remove(&rank));
        debug_assert_eq!(removed.as_ref(), Some(info.topic_partition()));
        if self.length(queue) == 0 {
            self.0.swap_remove(&queue);
        }
    }

    /// Returns the queues for which partitions wait.
    pub(super) fn queues(&self) -> Vec<QueueId> {
        self.0.keys().copied().collect()
    }

    /// Returns the first partition of a line whose rank is at least `rank`, with its rank.
    pub(super) fn first_from(&self, queue: QueueId, rank: u64) -> Option<(u64, TopicPartition)> {
        let (rank, partition) = self.0.get(&queue)?.range(rank..).next()?;
        Some((*rank, partition.clone()))
    }

    pub(super) fn length(&self, queue: QueueId) -> usize {
        self.0.get(&queue).map_or(0, BTreeMap::len)
    }
}

/// The partitions that are part of each request, through the [`FetchSession`], without any work for them.
#[derive(Default)]
pub(super) struct IdlePartitions {
    partitions: IndexSet<TopicPartition>,
    counts: HashMap<QueueId, usize>,
    /// The partitions that are not idle any more, but are still kept by the session.
    removed: Vec<TopicPartition>,
}

impl IdlePartitions {
    fn add(&mut self, info: &PartitionTopicInfo) {
        self.partitions.insert(info.topic_partition().clone());
        *self.counts.entry(info.queue().id()).or_default() += 1;
    }

    fn remove(&mut self, info: &PartitionTopicInfo) {
        let removed = self.partitions.swap_take(info.topic_partition());
        debug_assert!(removed.is_some(), "the partition is not idle");
        self.counts
            .entry(info.queue().id())
            .and_modify(|it| *it -= 1);
        self.removed.extend(removed);
    }

    /// Passes the removals on to `session`, which other threads cannot use.
    fn release_removed(&mut self, session: &mut FetchSession) {
        self.removed.drain(..).for_each(|it| session.release(it));
    }

    fn names(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    /// Returns the number of idle partitions that belong to none of these `queues`.
    pub(super) fn count_except(&self, queues: &[QueueId]) -> usize {
        let excluded: usize = queues.iter().filter_map(|it| self.counts.get(it)).sum();
        self.partitions.len() - excluded
    }
}
