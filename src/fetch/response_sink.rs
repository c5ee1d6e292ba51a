//! Processes a fetch response while it arrives.

mod parts;

use std::sync::Arc;
use std::time::Instant;

use crate::error::{ErrorCode, StreamError};
use crate::fetch::buffer_pool::PooledBuffer;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::fetch_growth::FetchGrowth;
use crate::fetch::fetch_position::Verdict;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::fetch::queue_entry::Chunk;
use crate::fetch::requested_partitions::{RequestedPartition, RequestedPartitions};
use crate::net::{Absence, means_stale};
use crate::protocol::{
    AbortedTransaction, AbortedTransactions, Arrival, ArrivingSet, CorruptReason, FetchSink,
    IsolationLevel, PartitionHeader, SetEnd,
};

/// Unused bytes before each message set.
///
/// Some AMD processors copy slowly if source and target have nearly the same position within their memory pages.
/// Without padding, that happens at the start of a log, because large allocations begin 16 bytes into a page.
const PADDING: usize = 64;

/// The result of a response, for the fetcher.
#[derive(Default)]
pub(super) struct PartitionResults {
    /// Partitions that put a chunk into a queue.
    pub(super) delivered: Vec<Arc<PartitionTopicInfo>>,
    /// Partitions for the leader finder, with the reason.
    pub(super) failed: Vec<(Arc<PartitionTopicInfo>, FetchFailure)>,
    /// Partitions whose offset is outside the log, with their epoch.
    pub(super) out_of_range: Vec<(Arc<PartitionTopicInfo>, u64)>,
    /// Partitions without new messages.
    empty: Vec<RequestedPartition>,
    /// Whether any partition had data.
    is_filled: bool,
}

impl PartitionResults {
    /// Whether the response contained nothing.
    pub(super) fn is_empty(&self) -> bool {
        !self.is_filled
            && self.delivered.is_empty()
            && self.failed.is_empty()
            && self.out_of_range.is_empty()
    }
}

/// Puts the messages of a response into the queues of their streams while they arrive.
pub(super) struct ResponseSink<'a> {
    context: &'a FetchContext,
    requested: &'a RequestedPartitions,
    results: PartitionResults,
    growth: FetchGrowth,
    set: CurrentSet,
}

/// The message set that is arriving, with all its parts.
#[derive(Default)]
struct CurrentSet {
    size: usize,
    /// The bytes after the parts that were split off.
    rest: usize,
    /// The size, plus the memory for the marks and transactions so far.
    memory: usize,
    /// Whether the first part has reserved room for all parts.
    has_room: bool,
}

impl CurrentSet {
    fn is_split(&self) -> bool {
        self.rest < self.size
    }
}

impl<'a> ResponseSink<'a> {
    pub(super) fn new(requested: &'a RequestedPartitions, context: &'a FetchContext) -> Self {
        Self {
            context,
            requested,
            results: PartitionResults::default(),
            growth: FetchGrowth::start(),
            set: CurrentSet::default(),
        }
    }

    /// Completes the result. `absence` explains missing partitions, and is `None` if the request failed.
    pub(super) fn finish(mut self, absence: Option<Absence>) -> PartitionResults {
        let has_response = matches!(absence, Some(Absence::Failed | Absence::Unchanged));
        for requested in self.requested.take_all() {
            match absence {
                Some(Absence::Failed) => {
                    self.context.metadata.request_refresh();
                    let failure = FetchFailure::from("missing in the response");
                    self.results.failed.push((requested.info, failure));
                }
                Some(Absence::Unchanged) => {
                    let high_watermark = requested.info.high_watermark();
                    self.no_messages(requested, high_watermark);
                }
                Some(Absence::Throttled) | None => self.reset_size(&requested),
            }
        }
        let is_complete = has_response && !self.results.is_filled;
        for requested in std::mem::take(&mut self.results.empty) {
            requested
                .info
                .ending()
                .record_empty(requested.offset, requested.epoch, is_complete);
        }
        self.growth.finish(self.context.config());
        self.context.pool.shrink(Instant::now());
        self.results
    }

    /// Returns to the configured fetch size after a request without a result.
    fn reset_size(&self, requested: &RequestedPartition) {
        requested.info.fetch_size().reset();
        let configured = self.context.config().fetch_message_max_bytes();
        if requested.fetch_size > configured {
            // Otherwise each retry would reserve room for a large set, which the partitions of other brokers need.
            let bytes = usize::try_from(configured).unwrap_or(0);
            requested.info.estimate().update(bytes);
        }
    }

    fn refused(&mut self, requested: RequestedPartition, code: ErrorCode) {
        if code == ErrorCode::OffsetOutOfRange {
            self.results
                .out_of_range
                .push((requested.info, requested.epoch));
        } else {
            if means_stale(code) {
                self.context.metadata.request_refresh();
            }
            let topic = requested.info.topic_partition().topic();
            let hint = self.context.authorization_hint(code, topic);
            let failure = FetchFailure::new(code, reason(code) + &hint);
            self.results.failed.push((requested.info, failure));
        }
    }

    fn fetched(
        &mut self,
        mut requested: RequestedPartition,
        header: PartitionHeader,
        message_set: ArrivingSet,
    ) {
        let (bytes, range) = (message_set.bytes, message_set.range);
        let set = bytes.get(range.clone()).unwrap_or_default();
        let high_watermark = header.high_watermark;
        let readable = self.record_ends(&requested.info, &header);
        let aborted = AbortedTransactions::new(self.aborted(&header).to_vec());
        let bad_messages = requested.info.bad_messages();
        let offset = requested.offset;
        let passed = bad_messages.pass_damage(offset, requested.epoch, set, readable);
        let Some((position, begin)) = passed else {
            self.results.is_filled = true;
            return;
        };
        let set = set.get(begin..).unwrap_or_default();
        let unchecked = || Arrival::new(offset, high_watermark, set.len());
        let mut arrival = message_set.arrival.unwrap_or_else(unchecked);
        if begin > 0 {
            arrival.restart(position);
        }
        let (outline, checked) = arrival.finish(set);
        requested.offset = position;
        if let Some(reason) = bad_messages.take_misplaced(position, set) {
            self.results.is_filled = true;
            return requested.stop_at_damage(&[], reason);
        }
        self.record_memory(&requested.info, checked.bytes() + aborted.bytes());
        let Some(last) = outline.last_offset else {
            // After a part, the damage is not at the requested offset. The next fetch begins there.
            if !self.set.is_split() {
                self.no_valid_entry(requested, high_watermark, outline.end, set);
            }
            return;
        };
        self.growth.record(&requested, self.set.size);
        // The next fetch begins with the entry that is cut off here.
        let valid = range.start + begin..range.start + begin + outline.valid_bytes;
        let set = PooledBuffer::of_range(bytes, valid, &self.context.pool).with_checked(checked);
        let next = last.saturating_add(1);
        if let SetEnd::Corrupt(reason @ CorruptReason::Offset { last, expected }) = &outline.end
            && last < expected
        {
            bad_messages.set_misplaced(next, reason.to_string());
        }
        let chunk = Chunk {
            aborted,
            ..requested.into_chunk(set, high_watermark, next)
        };
        self.deliver(chunk, next);
    }

    /// Records where the partition's log ends, and returns the end of its readable part.
    ///
    /// Needed even if the messages are dropped, because a fetch session does not repeat it.
    fn record_ends(&self, info: &Arc<PartitionTopicInfo>, header: &PartitionHeader) -> Option<i64> {
        let readable = match self.context.config().isolation_level() {
            IsolationLevel::ReadCommitted => header.last_stable_offset.or(header.high_watermark),
            IsolationLevel::ReadUncommitted => header.high_watermark,
        };
        info.set_high_watermark(header.high_watermark);
        info.ending().set_readable(readable);
        readable
    }

    /// Records the memory for the current message set, after adding `more` bytes for marks and transactions.
    fn record_memory(&mut self, info: &PartitionTopicInfo, more: usize) {
        if self.set.size > 0 {
            self.results.is_filled = true;
            self.set.memory = self.set.memory.saturating_add(more);
            info.estimate().update(self.set.memory);
        }
    }

    /// Returns the transactions to skip.
    fn aborted<'h>(&self, header: &'h PartitionHeader) -> &'h [AbortedTransaction] {
        match self.context.config().isolation_level() {
            IsolationLevel::ReadCommitted => {
                header.aborted_transactions.as_deref().unwrap_or_default()
            }
            IsolationLevel::ReadUncommitted => &[],
        }
    }

    /// Handles a message set that does not begin with a complete and valid entry.
    fn no_valid_entry(
        &mut self,
        requested: RequestedPartition,
        high_watermark: Option<i64>,
        end: SetEnd,
        set: &[u8],
    ) {
        let fetch_size = self.context.config().fetch_message_max_bytes();
        let fits = |bytes| i32::try_from(bytes).is_ok_and(|bytes| bytes <= fetch_size);
        match end {
            // Brokers cut a first entry only at the fetch size. At `fetch.max.bytes`, they send an empty set.
            SetEnd::Cut {
                needed: Some(needed),
                ..
            } if fits(needed) => {
                let reason = CorruptReason::Length {
                    field: "header",
                    length: i32::try_from(needed).unwrap_or(i32::MAX),
                    left: set.len(),
                };
                self.corrupt(requested, set, &reason);
            }
            SetEnd::Whole | SetEnd::Filler => self.no_messages(requested, high_watermark),
            SetEnd::Cut { needed, .. } => {
                let needed = needed.and_then(|bytes| u64::try_from(bytes).ok());
                let error = StreamError::TooLarge {
                    topic_partition: requested.info.topic_partition().clone(),
                    offset: requested.offset,
                    fetch_size,
                    needed,
                };
                self.reset_size(&requested);
                requested.stop(set, error);
            }
            SetEnd::TooShort { size, least, .. } => {
                self.corrupt(requested, set, &CorruptReason::EntrySize { size, least });
            }
            SetEnd::Corrupt(reason) => self.corrupt(requested, set, &reason),
        }
    }

    /// Handles a response without messages. Before the end of the log, other partitions have used it up.
    fn no_messages(&mut self, requested: RequestedPartition, high_watermark: Option<i64>) {
        if high_watermark.is_none_or(|end| end <= requested.offset) {
            requested.info.estimate().update(0);
            requested.info.fetch_size().reset();
        }
        self.results.empty.push(requested);
    }

    fn deliver(&mut self, mut chunk: Chunk, next: i64) {
        self.growth.observe(chunk.info.queue());
        if self.set.has_room {
            chunk.charge.resize(chunk.bytes());
        } else if !chunk.charge.settle(chunk.bytes()) {
            // There is no room for more than expected. The next request reserves enough.
            return;
        }
        let bytes = u64::try_from(chunk.message_set.len()).unwrap_or(0);
        let info = Arc::clone(&chunk.info);
        if !info.enqueue(chunk, next) {
            return;
        }
        self.context.stats().bytes.add(bytes);
        let delivered = &mut self.results.delivered;
        let is_later_part = delivered.last().is_some_and(|it| Arc::ptr_eq(it, &info));
        if !is_later_part {
            self.context.stats().chunks.increment();
            delivered.push(info);
        }
    }

    /// Handles damage at the position itself, where `set` begins.
    ///
    /// Fetches it again after a pause, and reports it if it is still damaged.
    fn corrupt(&mut self, requested: RequestedPartition, set: &[u8], reason: &CorruptReason) {
        let reason = reason.to_string();
        match requested.info.bad_messages().suspect(
            requested.offset,
            requested.offset,
            requested.epoch,
        ) {
            Verdict::FetchAgain => self.results.failed.push((requested.info, reason.into())),
            Verdict::Confirmed => requested.stop_at_damage(set, reason),
        }
    }
}

impl FetchSink for ResponseSink<'_> {
    fn buffer(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        size: usize,
    ) -> ArrivingSet {
        self.growth.end_wait();
        self.set = CurrentSet {
            size,
            rest: size,
            memory: size,
            has_room: false,
        };
        let requested = self.requested.get(topic, partition);
        // An empty set never returns its buffer to the pool.
        let Some((info, offset, fetch_size)) = requested.filter(|_| size > 0) else {
            return ArrivingSet::default();
        };
        let configured = self.context.config().fetch_message_max_bytes();
        let [fetch_size, configured] =
            [fetch_size, configured].map(|it| usize::try_from(it).unwrap_or(0));
        let part_size = self.part_size(&info, header);
        let capacity = size.min(fetch_size).min(part_size.unwrap_or(usize::MAX));
        let mut arrival = Arrival::new(offset, header.high_watermark, capacity);
        arrival.reuse(self.context.pool.take_marks());
        if fetch_size > configured {
            // Otherwise it would depend on timing whether a message is too large.
            arrival.limit_entries(configured);
        }
        ArrivingSet {
            bytes: self.context.pool.take(PADDING + capacity),
            range: PADDING..PADDING,
            arrival: Some(arrival),
            part_size,
        }
    }

    fn part(
        &mut self,
        topic: &str,
        partition: i32,
        header: &PartitionHeader,
        message_set: &mut ArrivingSet,
    ) {
        self.deliver_part(topic, partition, header, message_set);
    }

    fn partition(
        &mut self,
        topic: &str,
        partition: i32,
        header: PartitionHeader,
        message_set: ArrivingSet,
    ) {
        let Some(requested) = self.requested.take(topic, partition) else {
            log::debug!("dropped a response for {topic}/{partition}: moved or not requested");
            return;
        };
        match header.error {
            Some(code) => self.refused(requested, code),
            None => self.fetched(requested, header, message_set),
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
