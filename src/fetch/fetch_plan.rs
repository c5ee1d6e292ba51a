//! Chooses the partitions and the wait of a fetch request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;

use crate::config::ConsumerConfig;
use crate::fetch::chunk_queue::{Charge, ChunkQueue, Full, TURN_RENEWAL};
use crate::fetch::fetch_position::UnverifiedPosition;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::pending_fetch::PendingFetch;
use crate::fetch::requested_partitions::{RequestedPartition, RequestedPartitions};
use crate::protocol::FetchRequest;

/// Minimum wait of a request that shares `fetch.wait.max.ms` with others. Less would be sent as 0.
const SHORTEST_SHARE: Duration = Duration::from_millis(1);

/// Pause after an empty response that the broker does not delay. Prevents a busy loop on both sides.
const IDLE_PAUSE: Duration = Duration::from_millis(10);

/// Maximum wait of a request while another partition has a backlog and no room.
const WAIT_BEFORE_BACKLOG: Duration = Duration::from_millis(2);

/// The next request of a fetcher, and what must be done before it.
pub(crate) struct FetchPlan {
    fetch_size: i32,
    /// `fetch.wait.max.ms`, or less while a stream is too slow.
    max_wait: Duration,
    requested: Vec<RequestedPartition>,
    /// Number of partitions left out because others have the room.
    omitted: usize,
    /// The room reserved for partitions whose fetch size has grown, by the address of their queue.
    enlarged: HashMap<*const ChunkQueue, usize>,
    /// Partitions that first need an offset from `auto.offset.reset`, with their epoch.
    pub(crate) unresolved: Vec<(Arc<PartitionTopicInfo>, u64)>,
    /// Partitions whose new leader may have lost messages.
    pub(crate) unverified: Vec<(Arc<PartitionTopicInfo>, UnverifiedPosition)>,
    /// Partitions whose end must be requested first, with `stop.at.end`.
    pub(crate) ends_wanted: Vec<Arc<PartitionTopicInfo>>,
}

impl FetchPlan {
    pub(crate) fn new(fetch_size: i32, max_wait: Duration) -> Self {
        Self {
            fetch_size,
            max_wait,
            requested: Vec::new(),
            omitted: 0,
            enlarged: HashMap::new(),
            unresolved: Vec::new(),
            unverified: Vec::new(),
            ends_wanted: Vec::new(),
        }
    }

    /// Adds a partition if its stream's queue has room. Otherwise `wake` is notified when there is room.
    ///
    /// The request waits no longer than the queue has been full. So a stream that continues soon is served soon, and
    /// one that never reads does not cause a busy loop.
    pub(crate) fn add(
        &mut self,
        info: &Arc<PartitionTopicInfo>,
        offset: i64,
        epoch: u64,
        wake: &Sender<()>,
    ) {
        let fetch_size = info.fetch_size().bytes(self.fetch_size);
        let has_backlog = info.high_watermark().is_none_or(|end| end > offset);
        match self.reserve(info, fetch_size, has_backlog, wake) {
            Ok(charge) => {
                self.requested.push(RequestedPartition {
                    info: Arc::clone(info),
                    offset,
                    epoch,
                    fetch_size,
                    charge,
                });
            }
            Err(Full::Since(since)) => {
                self.max_wait = self.max_wait.min(since.elapsed()).min(TURN_RENEWAL)
            }
            Err(Full::Reserved) => {
                self.omitted += 1;
                if has_backlog {
                    self.max_wait = self.max_wait.min(WAIT_BEFORE_BACKLOG);
                }
            }
        }
    }

    /// Reserves room for the response to a fetch of `fetch_size`.
    fn reserve(
        &mut self,
        info: &PartitionTopicInfo,
        fetch_size: i32,
        has_backlog: bool,
        wake: &Sender<()>,
    ) -> Result<Charge, Full> {
        let (partition, queue) = (info.topic_partition(), info.queue());
        let full_set = usize::try_from(fetch_size).unwrap_or(0);
        let bytes = info.estimate().bytes(full_set);
        if fetch_size <= self.fetch_size {
            return queue.reserve_in_turn(partition, has_backlog, bytes, wake);
        }
        let enlarged = self.enlarged.entry(Arc::as_ptr(queue)).or_default();
        // If the broker falls silent, the partitions of other brokers still need room.
        if *enlarged >= queue.max_bytes() / 2 {
            return Err(Full::Reserved);
        }
        // The estimate is too small if the size has just grown.
        let bytes = bytes.max(full_set);
        let charge = queue.reserve_in_turn(partition, has_backlog, bytes, wake)?;
        *enlarged += bytes;
        Ok(charge)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requested.is_empty()
    }

    /// Returns the wait of this request. All requests of a round share `fetch.wait.max.ms`.
    fn wait(&self) -> Duration {
        if self.omitted == 0 {
            return self.max_wait;
        }
        let share = self.max_wait / self.rounds();
        share.max(SHORTEST_SHARE.min(self.max_wait))
    }

    /// Returns how many requests it takes to include every partition once.
    fn rounds(&self) -> u32 {
        let rounds = self.omitted.div_ceil(self.requested.len().max(1)) + 1;
        u32::try_from(rounds).unwrap_or(u32::MAX)
    }

    /// Returns the pause after an empty response. `None` if the broker delays such a response itself.
    fn idle_pause(&self, config: &ConsumerConfig) -> Option<Duration> {
        let responds_at_once = config.fetch_wait_max().is_zero() || config.fetch_min_bytes() < 1;
        responds_at_once.then(|| IDLE_PAUSE / self.rounds())
    }

    /// Builds the request with `fetch.min.bytes`, `fetch.max.bytes` and `isolation.level` from `config`.
    pub(crate) fn into_request<'a>(
        self,
        config: &ConsumerConfig,
        awaited: &'a RequestedPartitions,
    ) -> PendingFetch<'a> {
        let request = FetchRequest {
            max_wait: self.wait(),
            min_bytes: config.fetch_min_bytes(),
            max_bytes: config.fetch_max_bytes(),
            isolation: config.isolation_level(),
            ..FetchRequest::default()
        };
        let request = self.requested.iter().fold(request, |request, requested| {
            let topic_partition = requested.info.topic_partition().clone();
            request.fetch(topic_partition, requested.offset, requested.fetch_size)
        });
        let idle_pause = self.idle_pause(config);
        PendingFetch::new(request, self.requested, awaited, idle_pause)
    }
}
