//! The partitions of a fetcher, from one request to its response.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use indexmap::{Equivalent, IndexMap};

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::fetch::chunk_queue::{Charge, ChunkQueue};
use crate::fetch::leaderless_partitions::{Failures, FetchFailure};
use crate::fetch::lookups::{Lookup, Wanted};
use crate::fetch::partition::{FetchSize, LookupTicket, Next, Ticket};
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::room::{Full, TURN_RENEWAL};
use crate::net::FetchSession;
use crate::protocol::{FetchPartition, FetchRequest};
use crate::sync;

/// Minimum wait of a request that shares `fetch.wait.max.ms` with others. Less would be sent as 0.
const SHORTEST_SHARE: Duration = Duration::from_millis(1);

/// Pause after an empty response that the broker does not delay. Prevents a busy loop on both sides.
const IDLE_PAUSE: Duration = Duration::from_millis(10);

/// Maximum wait of a request while another partition has a backlog and no room.
const WAIT_BEFORE_BACKLOG: Duration = Duration::from_millis(2);

/// The time without a request after which a topic may have been created again without an error.
const UNSEEN: Duration = Duration::from_millis(200);

/// The time without a request that makes a check of topic ids cheap, in multiples of the duration of a check.
const UNSEEN_PER_CHECK: u32 = 100;

/// One slot for each partition of a fetcher, with its part of the current request and its result.
///
/// The leader finder can remove a partition during a request. That releases its room, which a silent broker would keep
/// until the request times out.
pub(crate) struct FetchRound {
    /// In the order of the next request.
    slots: IndexMap<TopicPartition, Slot>,
    wake: Sender<()>,
    /// How long the last check of topic ids took.
    check_time: Duration,
}

struct Slot {
    info: Arc<PartitionTopicInfo>,
    /// Whether the partition has not been requested since it was added.
    is_new: bool,
    /// When it was last requested, or its topic id was checked. `None` if it has no id.
    seen: Option<Instant>,
    /// Until the response has reached the partition.
    request: Option<RequestedPartition>,
    result: PartitionResult,
}

/// A partition of the current request.
pub(super) struct RequestedPartition {
    pub(super) info: Arc<PartitionTopicInfo>,
    pub(super) ticket: Ticket,
    pub(super) fetch_size: i32,
    /// The room for the response.
    pub(super) charge: Charge,
}

/// What the last request has done for a partition.
pub(super) enum PartitionResult {
    Omitted,
    Requested,
    /// Messages are in the queue.
    Delivered,
    OutOfRange(Ticket),
    Failed(FetchFailure),
}

/// The next request of a fetcher.
pub(super) enum Plan {
    /// With the pause after an empty response, if the broker does not delay that itself.
    Fetch(FetchRequest, Option<Duration>),
    LookUp(Lookup),
    /// No partition can be requested.
    Wait,
}

impl FetchRound {
    /// `wake` receives a token when there may be more to request.
    pub(super) fn new(wake: Sender<()>) -> Self {
        let slots = IndexMap::new();
        Self {
            slots,
            wake,
            check_time: Duration::ZERO,
        }
    }

    /// Plans the next request: missing offsets first, then a fetch of each partition with room in its queue.
    pub(super) fn plan(&mut self, config: &ConsumerConfig, session: &mut FetchSession) -> Plan {
        let (mut starts, mut unverified) = (Vec::new(), Vec::new());
        let mut request = RequestBuilder::new(config, &self.wake);
        let unseen = config.fetch_wait_max() + UNSEEN.max(self.check_time * UNSEEN_PER_CHECK);
        let mut needs_ids = false;
        self.slots.retain(|partition, slot| {
            slot.result = PartitionResult::Omitted;
            let info = &slot.info;
            let (next, needs) = next_step(info, &self.wake);
            match next {
                Next::Fetch(ticket) => slot.request = request.add(info, ticket, needs),
                Next::Identify => needs_ids = true,
                Next::FindStart(ticket) => starts.push((Arc::clone(info), ticket)),
                Next::Verify(position) => unverified.push((Arc::clone(info), position)),
                // This may have been the last partition for which the stream waits.
                Next::AtEnd => info.queue().nudge(),
                Next::Wait => {}
                Next::Leave => return false,
            }
            if slot.request.is_some() {
                slot.result = PartitionResult::Requested;
                if let Some(seen) = &mut slot.seen {
                    needs_ids |=
                        request.now.duration_since(mem::replace(seen, request.now)) > unseen;
                }
                if mem::take(&mut slot.is_new) {
                    session.restart_for(partition);
                }
            }
            true
        });
        let ids = needs_ids.then(|| Lookup::Ids(self.positions()));
        let Some(lookup) = ids.or_else(|| Lookup::first_of(starts, unverified)) else {
            return request.build();
        };
        self.slots.values_mut().for_each(|slot| slot.request = None);
        Plan::LookUp(lookup)
    }

    /// Records that a check of all topic ids has ended, which `took` this long.
    pub(super) fn record_ids(&mut self, took: Duration) {
        // A check that has waited for a connection or a quota must not suspend the next ones for long.
        self.check_time = took.min(Duration::from_millis(100));
        let now = sync::now();
        self.slots
            .values_mut()
            .for_each(|slot| slot.seen = slot.seen.and(Some(now)));
    }

    fn positions(&self) -> Wanted<LookupTicket> {
        let position = |slot: &Slot| (Arc::clone(&slot.info), slot.info.update(|it| it.ticket()));
        self.slots.values().map(position).collect()
    }

    /// Returns the request of a partition that has no response yet. `None` also if the partition has moved.
    pub(super) fn request(
        &mut self,
        topic: &str,
        partition: i32,
    ) -> Option<&mut RequestedPartition> {
        self.slots
            .get_mut(&SlotKey(topic, partition))?
            .request
            .as_mut()
    }

    pub(super) fn take_request(
        &mut self,
        topic: &str,
        partition: i32,
    ) -> Option<RequestedPartition> {
        self.slots
            .get_mut(&SlotKey(topic, partition))?
            .request
            .take()
    }

    /// Returns the partitions that the response lacks, and releases their room.
    pub(super) fn take_missing(&mut self) -> Wanted<Ticket> {
        let missing = self
            .slots
            .values_mut()
            .filter_map(|slot| slot.request.take());
        missing.map(|it| (it.info, it.ticket)).collect()
    }

    /// Records the result of a partition, unless it has moved since the request.
    pub(super) fn set_result(&mut self, partition: &TopicPartition, result: PartitionResult) {
        if let Some(slot) = self.slots.get_mut(partition).filter(|slot| !slot.is_new) {
            slot.result = result;
        }
    }

    /// Returns the partitions that the broker has served in the last response.
    pub(super) fn fetched(&self) -> impl Iterator<Item = &TopicPartition> {
        use PartitionResult::{Delivered, Requested};
        let slots = self.slots.iter();
        slots.filter_map(|(of, slot)| matches!(slot.result, Requested | Delivered).then_some(of))
    }

    /// Orders the next request, after a response. Returns the partitions whose offset is outside their log.
    ///
    /// Omitted partitions come first, and those with messages last. Both the room of a queue and `fetch.max.bytes` go
    /// to the first partitions of a request, and only this order can share the latter.
    pub(super) fn finish(&mut self) -> Wanted<LookupTicket> {
        let rank = |slot: &Slot| match slot.result {
            PartitionResult::Omitted => 0,
            PartitionResult::Delivered => 2,
            _ => 1,
        };
        if !self.slots.values().is_sorted_by_key(rank) {
            // Sorts the ranks instead of the slots, which would need a copy of all slots.
            self.slots.sort_by_cached_key(|_, slot| rank(slot));
        }
        let out_of_range = |slot: &Slot| match slot.result {
            PartitionResult::OutOfRange(it) => {
                Some((Arc::clone(&slot.info), it.at(Some(it.offset))))
            }
            _ => None,
        };
        self.slots.values().filter_map(out_of_range).collect()
    }

    pub(super) fn fail(&mut self, failed: Failures) {
        for (info, failure) in failed {
            if let Some(slot) = self.slots.get_mut(info.topic_partition()) {
                slot.result = PartitionResult::Failed(failure);
            }
        }
    }

    pub(super) fn fail_all(&mut self, reason: &str) {
        let slots = self.slots.values_mut();
        slots.for_each(|slot| slot.result = PartitionResult::Failed(reason.into()));
    }

    /// Removes the partitions that have failed.
    pub(super) fn take_failed(&mut self) -> Failures {
        let mut failed = Vec::new();
        self.slots.retain(|_, slot| {
            let PartitionResult::Failed(failure) = &slot.result else {
                return true;
            };
            failed.push((Arc::clone(&slot.info), failure.clone()));
            false
        });
        failed
    }

    /// Adds a partition from another fetcher, whose responses then become invalid. The next request includes it.
    pub(crate) fn add(&mut self, info: Arc<PartitionTopicInfo>) {
        info.update(|state| state.on_new_leader());
        self.insert(info);
    }

    pub(super) fn insert(&mut self, info: Arc<PartitionTopicInfo>) {
        let partition = info.topic_partition().clone();
        let slot = Slot {
            seen: info.update(|state| state.topic_id()).map(|_| sync::now()),
            info,
            is_new: true,
            request: None,
            result: PartitionResult::Omitted,
        };
        self.slots.insert(partition, slot);
        self.wake();
    }

    pub(super) fn record_new_leader(&self) {
        for slot in self.slots.values() {
            slot.info.update(|state| state.on_new_leader());
        }
    }

    pub(crate) fn remove(&mut self, partition: &TopicPartition) {
        self.slots.swap_remove(partition);
    }

    pub(crate) fn wake(&self) {
        // A token that is already there wakes the fetcher, too.
        let _ = self.wake.try_send(());
    }

    pub(super) fn partitions(&self) -> Vec<Arc<PartitionTopicInfo>> {
        let slots = self.slots.values();
        slots.map(|slot| Arc::clone(&slot.info)).collect()
    }

    pub(crate) fn take_partitions(&mut self) -> Vec<Arc<PartitionTopicInfo>> {
        self.slots.drain(..).map(|(_, slot)| slot.info).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}

/// The part of a partition's state that a fetch needs.
#[derive(Clone, Copy)]
struct FetchNeeds {
    size: FetchSize,
    has_backlog: bool,
    /// The wait that reads of tiered storage need.
    least_wait: Duration,
    leader_epoch: Option<i32>,
}

/// Returns the next step for a partition.
///
/// If the fetcher must wait, `wake` receives a token after a change.
fn next_step(info: &Arc<PartitionTopicInfo>, wake: &Sender<()>) -> (Next, FetchNeeds) {
    info.update(|state| {
        let next = state.next();
        if matches!(next, Next::Wait | Next::AtEnd) {
            // Under the lock, so that no resume or seek can come in between.
            info.queue().notify_when_woken(wake);
        }
        let needs = FetchNeeds {
            size: state.size,
            has_backlog: state.has_backlog(),
            least_wait: state.least_wait(),
            leader_epoch: state.leaders.epoch(),
        };
        (next, needs)
    })
}

/// Finds a slot without an allocation. Has the same hash as a [`TopicPartition`].
#[derive(Hash)]
struct SlotKey<'a>(&'a str, i32);

impl Equivalent<TopicPartition> for SlotKey<'_> {
    fn equivalent(&self, key: &TopicPartition) -> bool {
        (self.0, self.1) == (key.topic(), key.partition())
    }
}

/// Reserves room for the partitions of a fetch request, and chooses its wait.
struct RequestBuilder<'a> {
    config: &'a ConsumerConfig,
    wake: &'a Sender<()>,
    now: Instant,
    request: FetchRequest,
    /// The wait that reads of tiered storage need.
    least_wait: Duration,
    /// Number of partitions left out because others have the room.
    omitted: usize,
    /// The room reserved for partitions whose fetch size has grown, by the address of their queue.
    enlarged: HashMap<*const ChunkQueue, usize>,
}

impl<'a> RequestBuilder<'a> {
    fn new(config: &'a ConsumerConfig, wake: &'a Sender<()>) -> Self {
        Self {
            config,
            wake,
            now: sync::now(),
            request: FetchRequest {
                max_wait: config.fetch_wait_max(),
                min_bytes: config.fetch_min_bytes(),
                max_bytes: config.fetch_max_bytes(),
                isolation: config.isolation_level(),
                ..FetchRequest::default()
            },
            least_wait: Duration::ZERO,
            omitted: 0,
            enlarged: HashMap::new(),
        }
    }

    /// Adds a partition if its stream's queue has room.
    ///
    /// Otherwise the request waits no longer than the queue has been full. So a stream that continues soon is served
    /// soon, and one that never reads does not cause a busy loop.
    fn add(
        &mut self,
        info: &Arc<PartitionTopicInfo>,
        ticket: Ticket,
        needs: FetchNeeds,
    ) -> Option<RequestedPartition> {
        let FetchNeeds {
            size, has_backlog, ..
        } = needs;
        let longest_wait = match self.reserve(info, size, has_backlog) {
            Ok(charge) => {
                let fetch_size = size.bytes(self.config.fetch_message_max_bytes());
                self.least_wait = self.least_wait.max(needs.least_wait);
                self.request.partitions.push(FetchPartition {
                    topic_partition: info.topic_partition().clone(),
                    // Without it, a former leader would serve the fetch as a follower.
                    current_leader_epoch: needs.leader_epoch,
                    fetch_offset: ticket.offset,
                    log_start_offset: None,
                    max_bytes: fetch_size,
                });
                let info = Arc::clone(info);
                return Some(RequestedPartition {
                    info,
                    ticket,
                    fetch_size,
                    charge,
                });
            }
            Err(Full::Since(since)) => self.now.duration_since(since).min(TURN_RENEWAL),
            Err(Full::Reserved) => {
                self.omitted += 1;
                if has_backlog {
                    WAIT_BEFORE_BACKLOG
                } else {
                    Duration::MAX
                }
            }
        };
        self.request.max_wait = self.request.max_wait.min(longest_wait);
        None
    }

    fn reserve(
        &mut self,
        info: &PartitionTopicInfo,
        size: FetchSize,
        has_backlog: bool,
    ) -> Result<Charge, Full> {
        let (partition, queue) = (info.topic_partition(), info.queue());
        let configured = self.config.fetch_message_max_bytes();
        let bytes = size.expected_bytes(configured);
        let reserve = || queue.reserve_in_turn(partition, has_backlog, bytes, self.wake, self.now);
        if size.bytes(configured) <= configured {
            return reserve();
        }
        let enlarged = self.enlarged.entry(Arc::as_ptr(queue)).or_default();
        // If the broker falls silent, the partitions of other brokers still need room.
        if *enlarged >= queue.max_bytes() / 2 {
            return Err(Full::Reserved);
        }
        reserve().inspect(|_| *enlarged += bytes)
    }

    fn build(mut self) -> Plan {
        let requested = self.request.partitions.len();
        if requested == 0 {
            return Plan::Wait;
        }
        // It takes this many requests to include every partition once. They share `fetch.wait.max.ms`.
        let requests = u32::try_from(self.omitted.div_ceil(requested) + 1).unwrap_or(u32::MAX);
        let wait = self.request.max_wait;
        let share = (wait / requests).max(SHORTEST_SHARE.min(wait));
        // The other half of the timeout is for the transfer.
        let least_wait = self.least_wait.min(self.config.socket_timeout() / 2);
        self.request.max_wait = share.max(least_wait);
        let responds_at_once = self.config.fetch_wait_max().is_zero() || self.request.min_bytes < 1;
        Plan::Fetch(
            self.request,
            responds_at_once.then(|| IDLE_PAUSE / requests),
        )
    }
}
