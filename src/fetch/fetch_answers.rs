//! Plans a fetch request and processes its response.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Sender;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::error::ErrorCode;
use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::chunk_queue::{Charge, Full};
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::fetch_position::{StoppedAt, UnverifiedPosition, Verdict};
use crate::fetch::fetcher_thread::FetchContext;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::queue_entry::{BadEntry, Chunk};
use crate::fetch::requested_partitions::RequestedPartitions;
use crate::net::{Absence, means_stale};
use crate::protocol::{
    AbortedTransactions, Arrival, CorruptReason, FetchRequest, FetchSink, IsolationLevel,
    PartitionHeader, SetEnd,
};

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
    asked: Vec<Asked>,
    /// Number of partitions left out because others have the room.
    crowded_out: usize,
    /// Partitions that first need an offset from `auto.offset.reset`, with their epoch.
    pub(crate) unresolved: Vec<(Arc<PartitionTopicInfo>, u64)>,
    /// Partitions whose new leader may have lost messages.
    pub(crate) unverified: Vec<(Arc<PartitionTopicInfo>, UnverifiedPosition)>,
    /// Partitions whose end must be requested first, with `stop.at.end`.
    pub(crate) ends_wanted: Vec<Arc<PartitionTopicInfo>>,
}

/// A partition of the current request.
pub(crate) struct Asked {
    info: Arc<PartitionTopicInfo>,
    offset: i64,
    epoch: u64,
    charge: Charge,
}

impl Asked {
    pub(super) fn topic_partition(&self) -> &TopicPartition {
        self.info.topic_partition()
    }

    pub(super) fn offset(&self) -> i64 {
        self.offset
    }
}

impl FetchPlan {
    pub(crate) fn new(fetch_size: i32, max_wait: Duration) -> Self {
        Self {
            fetch_size,
            max_wait,
            asked: Vec::new(),
            crowded_out: 0,
            unresolved: Vec::new(),
            unverified: Vec::new(),
            ends_wanted: Vec::new(),
        }
    }

    /// Adds a partition if its stream's queue has room. Otherwise `wake` is notified when there is room.
    ///
    /// The request waits no longer than the queue has been full. So a stream that continues soon is served soon, and
    /// one that never reads does not cause a busy loop.
    pub(crate) fn ask(
        &mut self,
        info: &Arc<PartitionTopicInfo>,
        offset: i64,
        epoch: u64,
        wake: &Sender<()>,
    ) {
        let bytes = info.expected_bytes(usize::try_from(self.fetch_size).unwrap_or(0));
        let has_backlog = info.high_watermark().is_none_or(|end| end > offset);
        let partition = info.topic_partition();
        let queue = info.queue();
        match queue.reserve_in_turn(partition, has_backlog, bytes, wake) {
            Ok(charge) => self.asked.push(Asked {
                info: Arc::clone(info),
                offset,
                epoch,
                charge,
            }),
            Err(Full::Since(since)) => self.max_wait = self.max_wait.min(since.elapsed()),
            Err(Full::Reserved) => {
                self.crowded_out += 1;
                if has_backlog {
                    self.max_wait = self.max_wait.min(WAIT_BEFORE_BACKLOG);
                }
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.asked.is_empty()
    }

    /// Returns the requested partitions, by the address of their infos.
    pub(crate) fn asked(&self) -> HashSet<*const PartitionTopicInfo> {
        self.asked
            .iter()
            .map(|asked| Arc::as_ptr(&asked.info))
            .collect()
    }

    /// Returns the wait of this request. All requests of a round share `fetch.wait.max.ms`.
    fn wait(&self) -> Duration {
        if self.crowded_out == 0 {
            return self.max_wait;
        }
        let share = self.max_wait / self.rounds();
        share.max(SHORTEST_SHARE.min(self.max_wait))
    }

    /// Returns how many requests it takes to include every partition once.
    fn rounds(&self) -> u32 {
        let rounds = self.crowded_out.div_ceil(self.asked.len().max(1)) + 1;
        u32::try_from(rounds).unwrap_or(u32::MAX)
    }

    /// Returns the pause after an empty response. `None` if the broker delays such a response itself.
    pub(crate) fn idle_pause(&self, config: &ConsumerConfig) -> Option<Duration> {
        let is_answered_at_once = config.fetch_wait_max().is_zero() || config.fetch_min_bytes() < 1;
        is_answered_at_once.then(|| IDLE_PAUSE / self.rounds())
    }

    /// Builds the request with `fetch.min.bytes`, `fetch.max.bytes` and `isolation.level` from `config`.
    pub(crate) fn into_request(self, config: &ConsumerConfig) -> (FetchRequest, Vec<Asked>) {
        let request = FetchRequest {
            max_wait: self.wait(),
            min_bytes: config.fetch_min_bytes(),
            max_bytes: config.fetch_max_bytes(),
            isolation: config.isolation_level(),
            ..FetchRequest::default()
        };
        let request = self.asked.iter().fold(request, |request, asked| {
            let topic_partition = asked.info.topic_partition().clone();
            request.fetch(topic_partition, asked.offset, self.fetch_size)
        });
        (request, self.asked)
    }
}

/// The result of a response, for the fetcher.
#[derive(Default)]
pub(crate) struct Handled {
    /// Partitions that put a chunk into a queue.
    pub(crate) delivered: Vec<Arc<PartitionTopicInfo>>,
    /// Partitions for the leader finder, with the reason.
    pub(crate) failed: Vec<(Arc<PartitionTopicInfo>, FetchFailure)>,
    /// Partitions whose offset is outside the log, with their epoch.
    pub(crate) out_of_range: Vec<(Arc<PartitionTopicInfo>, u64)>,
    /// Partitions without new messages.
    empty: Vec<Asked>,
    /// Whether any partition had data.
    is_filled: bool,
}

impl Handled {
    /// Whether the response contained nothing.
    pub(crate) fn is_nothing(&self) -> bool {
        !self.is_filled
            && self.delivered.is_empty()
            && self.failed.is_empty()
            && self.out_of_range.is_empty()
    }
}

/// Puts the messages of a response into the queues of their streams while they arrive.
pub(crate) struct FetchAnswers<'a> {
    context: &'a FetchContext,
    asked: &'a RequestedPartitions,
    handled: Handled,
    /// The capacity of the buffer for the message set that arrives now.
    capacity: usize,
    /// The checks of that set.
    arrival: Option<Arrival>,
}

impl<'a> FetchAnswers<'a> {
    pub(crate) fn new(asked: &'a RequestedPartitions, context: &'a FetchContext) -> Self {
        Self {
            context,
            asked,
            handled: Handled::default(),
            capacity: 0,
            arrival: None,
        }
    }

    /// Completes the result. `absence` explains missing partitions, and is `None` if the request failed.
    pub(crate) fn finish(mut self, absence: Option<Absence>) -> Handled {
        let is_answered = matches!(absence, Some(Absence::Failed | Absence::Unchanged));
        for asked in self.asked.take_all() {
            match absence {
                Some(Absence::Failed) => {
                    self.context.metadata.request_refresh();
                    let failure = FetchFailure::from("missing in the response");
                    self.handled.failed.push((asked.info, failure));
                }
                Some(Absence::Unchanged) => {
                    let high_watermark = asked.info.high_watermark();
                    self.nothing_came(asked, high_watermark);
                }
                Some(Absence::Throttled) | None => {}
            }
        }
        let is_complete = is_answered && !self.handled.is_filled;
        for asked in std::mem::take(&mut self.handled.empty) {
            asked
                .info
                .note_empty(asked.offset, asked.epoch, is_complete);
        }
        self.handled
    }

    fn refused(&mut self, asked: Asked, code: ErrorCode) {
        if code == ErrorCode::OffsetOutOfRange {
            self.handled.out_of_range.push((asked.info, asked.epoch));
        } else {
            if means_stale(code) {
                self.context.metadata.request_refresh();
            }
            let failure = FetchFailure::new(code, reason(code));
            self.handled.failed.push((asked.info, failure));
        }
    }

    fn fetched(&mut self, mut asked: Asked, header: PartitionHeader, mut set: Vec<u8>) {
        let high_watermark = header.high_watermark;
        // With `read_uncommitted`, the application gets aborted messages, too.
        let (readable, aborted) = match self.context.config.isolation_level() {
            IsolationLevel::ReadCommitted => (
                header.last_stable_offset.or(high_watermark),
                header.aborted_transactions.unwrap_or_default(),
            ),
            IsolationLevel::ReadUncommitted => (high_watermark, Vec::new()),
        };
        let aborted = AbortedTransactions::new(aborted);
        asked.info.note_readable(readable);
        let passed = asked
            .info
            .pass_damage(asked.offset, asked.epoch, &set, readable);
        let Some((position, begin)) = passed else {
            self.handled.is_filled = true;
            return;
        };
        set.drain(..begin);
        let expected = if begin > 0 { position } else { asked.offset };
        let arrival = self.arrival.take().filter(|_| begin == 0);
        let arrival = arrival.unwrap_or_else(|| Arrival::new(expected, high_watermark, set.len()));
        let (outline, checked) = arrival.finish(&set);
        asked.offset = position;
        if let Some(reason) = asked.info.take_misplaced(position, &set) {
            self.handled.is_filled = true;
            return self.stop(&asked, &[], BadEntry::Corrupt { reason });
        }
        self.handled.is_filled |= !set.is_empty();
        if !set.is_empty() {
            let bytes = set.len().saturating_add(checked.bytes());
            let bytes = bytes.saturating_add(aborted.bytes());
            asked.info.note_response(bytes);
        }
        let Some(last) = outline.last_offset else {
            return self.nothing_usable(asked, high_watermark, outline.end, &set);
        };
        // The next fetch begins with the entry that is cut off here.
        set.truncate(outline.valid_bytes);
        let set = PooledBuffer::checked(set, checked, &self.context.pool);
        let next = last.saturating_add(1);
        if let SetEnd::Corrupt(reason @ CorruptReason::Offset { last, expected }) = &outline.end
            && last < expected
        {
            asked.info.note_misplaced(next, reason.to_string());
        }
        let chunk = Chunk {
            begins_entry: false,
            info: asked.info,
            epoch: asked.epoch,
            fetch_offset: asked.offset,
            // Brokers from 2.4 on read the high watermark before the log, which may have grown since.
            high_watermark: high_watermark.map(|end| end.max(next)),
            message_set: set,
            aborted,
            charge: asked.charge,
        };
        self.deliver(chunk, next);
    }

    /// Handles a message set that does not begin with a complete and valid entry.
    fn nothing_usable(
        &mut self,
        asked: Asked,
        high_watermark: Option<i64>,
        end: SetEnd,
        set: &[u8],
    ) {
        match end {
            SetEnd::Whole | SetEnd::Filler => self.nothing_came(asked, high_watermark),
            SetEnd::Cut { needed, .. } => {
                let needed = needed.and_then(|bytes| u64::try_from(bytes).ok());
                self.stop(&asked, set, BadEntry::TooLarge { needed });
            }
            SetEnd::TooShort { size, least, .. } => {
                self.corrupt(asked, set, &CorruptReason::EntrySize { size, least });
            }
            SetEnd::Corrupt(reason) => self.corrupt(asked, set, &reason),
        }
    }

    /// Handles a response without messages. Before the end of the log, other partitions have used it up.
    fn nothing_came(&mut self, asked: Asked, high_watermark: Option<i64>) {
        if high_watermark.is_none_or(|end| end <= asked.offset) {
            asked.info.note_response(0);
        }
        asked.info.note_high_watermark(high_watermark);
        self.handled.empty.push(asked);
    }

    fn deliver(&mut self, mut chunk: Chunk, next: i64) {
        if !chunk.charge.settle(chunk.bytes()) {
            // There is no room for more than expected. The next request reserves enough.
            return;
        }
        let bytes = chunk.message_set.len();
        let info = Arc::clone(&chunk.info);
        if info.enqueue(chunk, next) {
            self.context.stats.chunks.increment();
            self.context
                .stats
                .bytes
                .add(u64::try_from(bytes).unwrap_or(0));
            self.handled.delivered.push(info);
        }
    }

    /// Handles damage at the position itself, where `set` begins.
    ///
    /// Fetches it again after a pause, and reports it if it is still damaged.
    fn corrupt(&mut self, asked: Asked, set: &[u8], reason: &CorruptReason) {
        let reason = reason.to_string();
        match asked.info.suspect(asked.offset, asked.offset, asked.epoch) {
            Verdict::FetchAgain => self.handled.failed.push((asked.info, reason.into())),
            Verdict::Confirmed => self.stop(&asked, set, BadEntry::Corrupt { reason }),
        }
    }

    fn stop(&self, asked: &Asked, set: &[u8], entry: BadEntry) {
        let at = StoppedAt::before_damaged(asked.offset, set);
        asked.info.enqueue_bad(at, asked.epoch, entry);
    }
}

impl FetchSink for FetchAnswers<'_> {
    fn buffer(&mut self, _topic: &str, _partition: i32, size: usize) -> Vec<u8> {
        self.arrival = None;
        let fetch_size = usize::try_from(self.context.config.fetch_message_max_bytes());
        self.capacity = size.min(fetch_size.unwrap_or(0));
        self.context.pool.take(self.capacity)
    }

    fn arriving(&mut self, topic: &str, partition: i32, header: &PartitionHeader, front: &[u8]) {
        if self.arrival.is_none() {
            let offset = self.asked.offset(topic, partition);
            let arrival = |offset| Arrival::new(offset, header.high_watermark, self.capacity);
            self.arrival = offset.map(arrival);
        }
        if let Some(arrival) = &mut self.arrival {
            arrival.advance(front);
        }
    }

    fn partition(
        &mut self,
        topic: &str,
        partition: i32,
        header: PartitionHeader,
        message_set: Vec<u8>,
    ) {
        let Some(asked) = self.asked.take(topic, partition) else {
            log::debug!("dropped a response for {topic}/{partition}: moved or not requested");
            return;
        };
        match header.error {
            Some(code) => self.refused(asked, code),
            None => self.fetched(asked, header, message_set),
        }
    }
}

/// Describes why the broker returned no messages, with the cause if a retry cannot help.
fn reason(code: ErrorCode) -> String {
    let remedy = match code {
        ErrorCode::UnsupportedVersion => {
            "its messages would have to be converted for this version of Fetch, and \
             message.downconversion.enable is false"
        }
        ErrorCode::UnsupportedCompressionType => {
            "its messages are compressed with zstd, which only Fetch 10 and later carry"
        }
        code => return code.to_string(),
    };
    format!("{code}: {remedy}")
}
