//! The partitions of a fetcher, from one request to its response.
//!
//! ```text
//!            +------------- the response ---------------+
//!            v                                          |
//!  new ---> due ---> line of its queue --- room ---> requested
//!           ^ |              |
//!           | v              v
//!           | paused        idle
//!           | or ended       |
//!           +-+-- a change --+
//! ```
//!
//! A round visits only the due partitions and the front of each line. So its cost depends on the partitions that have
//! changed, not on the number of all partitions.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use indexmap::{IndexMap, IndexSet};

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::fetch::checks::{Lookup, Wanted};
use crate::fetch::leaders::{Failures, FetchFailure};
use crate::fetch::request::idle_partitions::{IdlePartition, IdlePartitions, PartitionKey};
use crate::fetch::request::lines::Lines;
use crate::fetch::request::request_builder::{FetchNeeds, RequestBuilder, RequestedPartition};
use crate::net::FetchSession;
use crate::partition::{LookupTicket, Next, Ticket, UnverifiedPosition};
use crate::protocol::FetchRequest;
use crate::queue::{Changes, PartitionTopicInfo};
use crate::sync;

/// The time without a request after which a topic may have been created again without an error.
const UNSEEN: Duration = Duration::from_millis(200);

/// The time without a request that makes a check of topic ids cheap, in multiples of the duration of a check.
const UNSEEN_PER_CHECK: u32 = 100;

/// The number of partitions without room after which a round skips the rest of a line.
///
/// More than one, because a later partition can need less room, or have the next turn.
const MOST_REFUSALS: usize = 64;

/// One slot for each partition of a fetcher, with its part of the current request and its result.
///
/// The leader finder can remove a partition during a request. That releases its room, which a silent broker would keep
/// until the request times out.
pub(crate) struct FetchRound {
    slots: IndexMap<TopicPartition, Slot>,
    /// The partitions whose next step is unknown.
    due: IndexSet<TopicPartition>,
    lines: Lines,
    idle: IdlePartitions,
    /// The partitions of the current request. Has an idle one only if the response has changed it.
    requested: Vec<TopicPartition>,
    failed: Vec<TopicPartition>,
    changes: Arc<Changes>,
    /// How long the last check of topic ids took.
    check_time: Duration,
}

struct Slot {
    info: Arc<PartitionTopicInfo>,
    /// Its place in its line and in a request. The lowest is first.
    place: u64,
    /// Whether the partition has not been requested since it was added.
    is_new: bool,
    /// When it was last requested, or its topic id was checked. `None` if it has no id.
    seen: Option<Instant>,
    /// Until the response has reached the partition.
    request: Option<RequestedPartition>,
    result: PartitionResult,
}

/// What the last request has done for a partition.
pub(crate) enum PartitionResult {
    Omitted,
    Requested,
    /// Messages are in the queue.
    Delivered,
    OutOfRange(Ticket),
    Failed(FetchFailure),
}

/// The next request of a fetcher.
pub(crate) enum Plan {
    /// With the pause after an empty response, if the broker does not delay that itself.
    Fetch(FetchRequest, Option<Duration>),
    LookUp(Lookup),
    /// No partition can be requested.
    Wait,
}

/// The parts of a plan, while a round visits its partitions.
struct Draft<'a> {
    request: RequestBuilder<'a>,
    session: &'a mut FetchSession,
    starts: Wanted<LookupTicket>,
    unverified: Wanted<UnverifiedPosition>,
    needs_ids: bool,
    /// The time without a request after which a partition needs its topic id.
    unseen: Duration,
}

impl FetchRound {
    /// `wake` receives a token when there may be more to request.
    pub(crate) fn new(wake: Sender<()>) -> Self {
        Self {
            slots: IndexMap::new(),
            due: IndexSet::new(),
            lines: Lines::default(),
            idle: IdlePartitions::new(sync::now()),
            requested: Vec::new(),
            failed: Vec::new(),
            changes: Changes::new(wake),
            check_time: Duration::ZERO,
        }
    }

    /// Plans the next request: missing offsets first, then a fetch of each partition with room in its queue.
    ///
    /// The request lacks the idle partitions, which `session` keeps.
    pub(crate) fn plan(&mut self, config: &ConsumerConfig, session: &mut FetchSession) -> Plan {
        let wake = self.changes.wake.clone();
        let mut draft = Draft {
            request: RequestBuilder::new(config, &wake),
            session,
            starts: Vec::new(),
            unverified: Vec::new(),
            needs_ids: false,
            unseen: config.fetch_wait_max() + UNSEEN.max(self.check_time * UNSEEN_PER_CHECK),
        };
        self.requested.clear();
        self.line_up(&mut draft);
        self.idle.release_removed(draft.session);
        // A reservation uses up the turn of a partition, even if a lookup then replaces the request.
        let looks_up = draft.needs_ids || !draft.starts.is_empty() || !draft.unverified.is_empty();
        let idle = if looks_up {
            0
        } else {
            self.serve_lines(&mut draft)
        };
        let now = draft.request.now;
        let fetch = draft.request.build(idle);
        if fetch.is_some() && self.idle.record_request(now) > draft.unseen {
            let has_id = |of| self.slots.get(of).is_some_and(|slot| slot.seen.is_some());
            draft.needs_ids |= self.idle.names().any(has_id);
        }
        let ids = draft.needs_ids.then(|| Lookup::Ids(self.positions()));
        let Some(lookup) = ids.or_else(|| Lookup::first_of(draft.starts, draft.unverified)) else {
            return fetch.map_or(Plan::Wait, |(request, pause)| Plan::Fetch(request, pause));
        };
        drop(self.take_missing());
        Plan::LookUp(lookup)
    }

    /// Puts the due partitions that can be fetched into the lines of their queues.
    fn line_up(&mut self, draft: &mut Draft) {
        self.due.extend(self.changes.take());
        for of in mem::take(&mut self.due) {
            self.end_idleness(&of);
            if let Some(slot) = self.slots.get(&of) {
                self.lines.leave(&slot.info, slot.place);
            }
            if self.next_fetch(&of, draft).is_some()
                && let Some(slot) = self.slots.get(&of)
            {
                self.lines.join(&slot.info, slot.place);
            }
        }
    }

    /// Adds the front of each line to the request. Returns the number of idle partitions that need a request.
    ///
    /// Those of a full queue need none. The fetcher waits for room instead, which a long poll would not notice.
    fn serve_lines(&mut self, draft: &mut Draft) -> usize {
        let mut blocked = 0;
        for (queue, mut line) in self.lines.take() {
            let mut refused = Vec::new();
            while refused.len() < MOST_REFUSALS
                && let Some((place, of)) = line.pop_first()
            {
                if !self.serve(&of, draft) {
                    refused.push((place, of));
                }
            }
            if !refused.is_empty() {
                blocked += self.idle.count_of(queue);
                draft.request.skip(line.len());
                line.extend(refused);
                self.lines.put_back(queue, line);
            }
        }
        self.idle.count() - blocked
    }

    /// Takes the next step for a partition of a line. Returns `false` if it must wait for room.
    fn serve(&mut self, of: &TopicPartition, draft: &mut Draft) -> bool {
        let (Some(needs), Some(slot)) = (self.next_fetch(of, draft), self.slots.get_mut(of)) else {
            return true;
        };
        if needs.is_idle && !slot.is_new {
            let partition = draft.request.partition(of, needs);
            self.idle
                .insert(&slot.info, needs.ticket, partition.max_bytes);
            draft.session.keep(partition);
        } else {
            slot.request = draft.request.add(&slot.info, slot.place, needs);
            if slot.request.is_none() {
                return false;
            }
            slot.result = PartitionResult::Requested;
            self.requested.push(of.clone());
            self.due.insert(of.clone());
        }
        if let Some(seen) = &mut slot.seen {
            let now = draft.request.now;
            draft.needs_ids |= now.duration_since(mem::replace(seen, now)) > draft.unseen;
        }
        if mem::take(&mut slot.is_new) {
            draft.session.restart_for(of);
        }
        true
    }

    /// Returns what a fetch of the partition needs. If its next step is no fetch, takes that step instead.
    fn next_fetch(&mut self, of: &TopicPartition, draft: &mut Draft) -> Option<FetchNeeds> {
        let info = &self.slots.get(of)?.info;
        let (next, needs) = info.update(|state| {
            let next = state.next();
            let needs = FetchNeeds::of(next, state);
            if matches!(next, Next::Wait | Next::AtEnd) || needs.is_some_and(|it| it.is_idle) {
                // Under the lock, so that no resume or seek can come in between.
                info.watcher.set(Some(Arc::clone(&self.changes)));
            }
            (next, needs)
        });
        match next {
            Next::Fetch(_) | Next::Wait => {}
            Next::Identify => draft.needs_ids = true,
            Next::FindStart(ticket) => draft.starts.push((Arc::clone(info), ticket)),
            Next::Verify(position) => draft.unverified.push((Arc::clone(info), position)),
            // This may have been the last partition for which the stream waits.
            Next::AtEnd => info.queue().nudge(),
            Next::Leave => self.remove(of),
        }
        if matches!(next, Next::Identify | Next::FindStart(_) | Next::Verify(_)) {
            self.due.insert(of.clone());
        }
        needs
    }

    /// Removes a partition from the idle ones. Returns its slot and its request, if it was idle.
    fn end_idleness(&mut self, of: &TopicPartition) -> Option<(&mut Slot, IdlePartition)> {
        let idle = self.idle.remove(of)?;
        let slot = self.slots.get_mut(of)?;
        slot.seen = slot.seen.and(Some(self.idle.seen()));
        slot.info.watcher.set(None);
        Some((slot, idle))
    }

    /// Makes an idle partition an ordinary one of the current request, with an empty reservation.
    fn activate(&mut self, of: TopicPartition) {
        if let Some((slot, idle)) = self.end_idleness(&of) {
            slot.result = PartitionResult::Requested;
            slot.request = Some(RequestedPartition {
                info: Arc::clone(&slot.info),
                ticket: idle.ticket,
                fetch_size: idle.fetch_size,
                charge: slot.info.queue().empty_reservation(),
            });
            self.requested.push(of.clone());
            self.due.insert(of);
        }
    }

    /// Records that a check of all topic ids has ended, which `took` this long.
    pub(crate) fn record_ids(&mut self, took: Duration) {
        // A check that has waited for a connection or a quota must not suspend the next ones for long.
        self.check_time = took.min(Duration::from_millis(100));
        let now = sync::now();
        self.idle.record_request(now);
        self.slots
            .values_mut()
            .for_each(|slot| slot.seen = slot.seen.and(Some(now)));
    }

    fn positions(&self) -> Wanted<LookupTicket> {
        let position = |slot: &Slot| (Arc::clone(&slot.info), slot.info.update(|it| it.ticket()));
        self.slots.values().map(position).collect()
    }

    /// Records that a log still ends at `end`. Returns whether its partition is idle there, and so needs nothing.
    pub(crate) fn confirm_idle(&mut self, topic: &str, partition: i32, end: i64) -> bool {
        self.idle.confirm(&PartitionKey(topic, partition), end)
    }

    /// Returns the request of a partition that has no response yet. `None` also if the partition has moved.
    pub(crate) fn request(
        &mut self,
        topic: &str,
        partition: i32,
    ) -> Option<&mut RequestedPartition> {
        self.slot_in_response(topic, partition)?.request.as_mut()
    }

    pub(crate) fn take_request(
        &mut self,
        topic: &str,
        partition: i32,
    ) -> Option<RequestedPartition> {
        self.slot_in_response(topic, partition)?.request.take()
    }

    fn slot_in_response(&mut self, topic: &str, partition: i32) -> Option<&mut Slot> {
        let key = PartitionKey(topic, partition);
        if let Some(of) = self.idle.name(&key) {
            self.activate(of);
        }
        self.slots.get_mut(&key)
    }

    /// Adds the idle partitions that the response lacks to the missing ones. Only a session may omit them.
    pub(crate) fn require_idle(&mut self) {
        for of in self.idle.unconfirmed() {
            self.activate(of);
        }
    }

    /// Returns the partitions that the response lacks, and releases their room.
    pub(crate) fn take_missing(&mut self) -> Wanted<Ticket> {
        let requested = self.requested.iter();
        let missing = requested.filter_map(|of| self.slots.get_mut(of)?.request.take());
        missing.map(|it| (it.info, it.ticket)).collect()
    }

    /// Records the result of a partition, unless it has moved since the request.
    pub(crate) fn set_result(&mut self, partition: &TopicPartition, result: PartitionResult) {
        if let Some(slot) = self.slots.get_mut(partition).filter(|slot| !slot.is_new) {
            if matches!(result, PartitionResult::Failed(_)) {
                self.failed.push(partition.clone());
            }
            slot.result = result;
        }
    }

    /// Returns the partitions that the broker has served in the last response, except for idle ones.
    pub(crate) fn fetched(&self) -> impl Iterator<Item = &TopicPartition> {
        use PartitionResult::{Delivered, Requested};
        let is_fetched = |slot: &Slot| matches!(slot.result, Requested | Delivered);
        let requested = self.requested.iter();
        requested.filter(move |of| self.slots.get(*of).is_some_and(is_fetched))
    }

    /// Orders the next request, after a response. Returns the partitions whose offset is outside their log.
    ///
    /// Omitted partitions come first, and those with messages last. Both the room of a queue and `fetch.max.bytes` go
    /// to the first partitions of a request, and only this order can share the latter.
    pub(crate) fn finish(&mut self) -> Wanted<LookupTicket> {
        let (mut order, mut out_of_range) = (Vec::new(), Vec::new());
        for of in &self.requested {
            let Some((index, _, slot)) = self.slots.get_full(of) else {
                continue;
            };
            let is_delivered = matches!(slot.result, PartitionResult::Delivered);
            order.push((is_delivered, slot.place, index));
            if let PartitionResult::OutOfRange(it) = slot.result {
                out_of_range.push((Arc::clone(&slot.info), it.at(Some(it.offset))));
            }
        }
        order.sort_unstable();
        for (_, _, index) in order {
            if let Some((_, slot)) = self.slots.get_index_mut(index) {
                slot.place = self.lines.last_place();
            }
        }
        out_of_range
    }

    pub(crate) fn fail(&mut self, failed: Failures) {
        for (info, failure) in failed {
            if let Some(slot) = self.slots.get_mut(info.topic_partition()) {
                slot.result = PartitionResult::Failed(failure);
                self.failed.push(info.topic_partition().clone());
            }
        }
    }

    pub(crate) fn fail_all(&mut self, reason: &str) {
        let all = self.partitions().into_iter();
        self.fail(all.map(|info| (info, reason.into())).collect());
    }

    /// Removes the partitions that have failed.
    pub(crate) fn take_failed(&mut self) -> Failures {
        let mut failed = Vec::new();
        for of in mem::take(&mut self.failed) {
            if let Some(slot) = self.slots.get(&of)
                && let PartitionResult::Failed(failure) = &slot.result
            {
                failed.push((Arc::clone(&slot.info), failure.clone()));
                self.remove(&of);
            }
        }
        failed
    }

    /// Adds a partition from another fetcher, whose responses then become invalid. The next request includes it.
    pub(crate) fn add(&mut self, info: Arc<PartitionTopicInfo>) {
        info.update(|state| state.on_new_leader());
        self.insert(info);
    }

    pub(crate) fn insert(&mut self, info: Arc<PartitionTopicInfo>) {
        let partition = info.topic_partition().clone();
        self.remove(&partition);
        let slot = Slot {
            seen: info.update(|state| state.topic_id()).map(|_| sync::now()),
            info,
            place: self.lines.last_place(),
            is_new: true,
            request: None,
            result: PartitionResult::Omitted,
        };
        self.slots.insert(partition.clone(), slot);
        self.due.insert(partition);
        self.wake();
    }

    pub(crate) fn record_new_leader(&mut self) {
        for (of, slot) in &self.slots {
            // A notification would wake this fetcher again, forever if it opens no connection.
            slot.info.watcher.set(None);
            slot.info.update(|state| state.on_new_leader());
            self.due.insert(of.clone());
        }
    }

    pub(crate) fn remove(&mut self, partition: &TopicPartition) {
        if let Some(slot) = self.slots.swap_remove(partition) {
            self.lines.leave(&slot.info, slot.place);
            self.idle.remove(partition);
        }
    }

    pub(crate) fn wake(&self) {
        self.changes.wake();
    }

    pub(crate) fn partitions(&self) -> Vec<Arc<PartitionTopicInfo>> {
        let slots = self.slots.values();
        slots.map(|slot| Arc::clone(&slot.info)).collect()
    }

    pub(crate) fn take_partitions(&mut self) -> Vec<Arc<PartitionTopicInfo>> {
        let all = self.partitions();
        for info in &all {
            self.remove(info.topic_partition());
        }
        all
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}
