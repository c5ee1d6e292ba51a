//! Checks a fetch response while it arrives, and converts its messages into chunks for the queues of the streams.
//!
//! A response has one *message set* for each partition: a piece of its log, made of *entries* (messages or batches).
//! The broker can cut the last entry off at the fetch size. A *chunk* has the complete and valid entries, and the next
//! fetch begins after them. Each chunk needs *room* in its bounded queue; the request has reserved that as a `charge`.
//!
//! Kafka 0.8 does this in `processFetchRequest`, after it has read the whole response. We pass a large or slow set on
//! in *parts*, so that its stream can begin early. The fetcher makes these calls, and queues the chunks:
//!
//! ```text
//!  new ---> for each partition: buffer, part (any number of times), rest ---> finish
//! ```
//!
//! A seek or a rebalance can come before the response. So results carry a *ticket*, the partition's position at the
//! time of the request, and the partition ignores a result whose ticket is outdated.
//!
//! The classic path is `rest`, `valid_entries` and `on_error_code`. At a first reading, skip parts, *damage* (corrupt
//! entries), and the `record_*` methods, which mostly measure how much the next fetch should request.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::error::{ErrorCode, StreamError};
use crate::fetch::checks::Wanted;
use crate::fetch::fetch_context::FetchContext;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::request::{FetcherPartitions, PartitionResult, RequestedPartition, ResponseKind};
use crate::fetch::response::parts::{PADDING, PART_SIZE, SetParts};
use crate::fetch::scaling::LoadMeter;
use crate::net::Absence;
use crate::partition::{
    Arrived, EmptyResponse, FullSet, GapStep, SetSize, SetStart, StoppedAt, StreamProgress, Ticket,
    bad_messages,
};
use crate::protocol::{
    AbortedTransaction, AbortedTransactions, Arrival, ArrivingPartition, ArrivingSet,
    CorruptReason, IsolationLevel, PartitionHeader, SetEnd, known_range,
};
use crate::queue::{Chunk, ChunkQueue, PartitionTopicInfo, PooledBuffer, QueueId, StreamPace};
use crate::sync::{self, Mutex};

/// Checks the partitions of one response, and records their results.
pub(crate) struct ResponseValidator<'a> {
    partitions: &'a Mutex<FetcherPartitions>,
    context: &'a FetchContext,
    /// Measures whether the broker needs more fetchers.
    meter: Option<&'a LoadMeter>,
    /// The size of the current message set, and the state of its split into parts.
    parts: SetParts,
    /// The partition whose message set is arriving.
    current: Option<Arc<PartitionTopicInfo>>,
    /// Whether any partition had data.
    has_data: bool,
    /// The queue of a message set above `fetch.max.bytes`. The next request serves other queues first.
    exceeded_by: Option<QueueId>,
    /// Partitions without new messages.
    empty: Vec<(Arc<PartitionTopicInfo>, Ticket)>,
    /// The number of them that came before the first data. 0 without any data.
    empty_before_data: usize,
    /// Partitions whose message set has more than half of the requested size, for `adapt_sizes`.
    full: Vec<Arc<PartitionTopicInfo>>,
    /// How well the streams have kept up.
    streams: HashMap<QueueId, StreamProgress>,
    /// The time of the request.
    sent: Instant,
    /// The time from then to the first partition of the response.
    wait: Option<Duration>,
}

/// What the fetcher needs to know of a whole response.
pub(crate) struct ResponseSummary {
    pub(crate) kind: ResponseKind,
    pub(crate) took: Duration,
    /// The checks for partitions that keep getting no messages before the end of their logs.
    ///
    /// The cause can be a *gap*, offsets whose messages compaction has removed, or a slow read of tiered storage.
    pub(crate) gap_steps: Wanted<(Ticket, GapStep)>,
}

impl<'a> ResponseValidator<'a> {
    /// Returns the buffer for the message set of `partition`, with an `Arrival`, which checks entries as they arrive.
    pub(crate) fn buffer(&mut self, partition: &ArrivingPartition) -> ArrivingSet {
        let (header, size) = (&partition.header, partition.size);
        self.wait.get_or_insert_with(|| sync::now() - self.sent);
        self.parts = SetParts::new(size);
        // Take no buffer from the pool, because an empty set would never return it.
        if size == 0 {
            return ArrivingSet::default();
        }
        let mut partitions = self.partitions.lock();
        let Some(requested) = partitions.request(&partition.topic_partition) else {
            return ArrivingSet::default();
        };
        let (offset, fetch_size) = (requested.ticket.offset, requested.fetch_size);
        self.current = Some(Arc::clone(&requested.info));
        if size > usize::try_from(self.context.config().fetch_max_bytes()).unwrap_or(0) {
            self.exceeded_by = Some(requested.info.queue().id());
        }
        let has_damage = requested.info.with_state(|state| state.damage.is_known());
        drop(partitions);
        let configured = self.context.config().fetch_message_max_bytes();
        let [fetch_size, configured] =
            [fetch_size, configured].map(|it| usize::try_from(it).unwrap_or(0));
        // Only an ordinary set is split. With aborted transactions, a later part would not know that one has ended in
        // an earlier part, and would skip committed messages.
        let is_ordinary = header.error.is_none() && self.aborted(header).is_empty() && !has_damage;
        let part_size = is_ordinary.then_some(PART_SIZE);
        let capacity = size.min(fetch_size).min(part_size.unwrap_or(usize::MAX));
        let mut arrival = Arrival::new(offset, header.high_watermark, capacity);
        // *Hints* are the results of our check, which go with the chunk and save the stream that work.
        arrival.reuse(self.context.pool.take_hints());
        if fetch_size > configured {
            // The fetch size grows while the stream keeps up, but the configured size still limits each entry.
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

    /// Splits the entries that have arrived and are checked off `set`, and returns them as a chunk.
    ///
    /// The ticket of the next part begins where this one ends. So if this part is not queued, no later one is.
    pub(crate) fn part(
        &mut self,
        partition: &ArrivingPartition,
        set: &mut ArrivingSet,
    ) -> Option<Chunk> {
        self.record_arrival(&partition.topic_partition, set.received().len());
        let is_first = !self.parts.is_split();
        let (part, next) = self.parts.split_front(set, &self.context.pool)?;
        let mut partitions = self.partitions.lock();
        let rest = partitions.request(&partition.topic_partition)?;
        if is_first {
            // Reserve room for the whole set. Otherwise its first parts would leave none for the later ones, even in an
            // empty queue.
            self.parts.has_room = rest
                .charge
                .try_grow_reservation(self.parts.expected_memory(&part));
        }
        let requested = RequestedPartition {
            info: Arc::clone(&rest.info),
            charge: rest.charge.split_off(part.bytes_with_hints()),
            ..*rest
        };
        rest.ticket.offset = next;
        drop(partitions);
        self.record_memory(&requested.info, part.bytes_with_hints() - part.len());
        self.with_room(Chunk {
            is_continued: true,
            ..chunk(requested, part, &partition.header, next)
        })
    }

    /// Ends a set that has arrived, and returns the valid entries that `part` has not returned, usually all of them.
    ///
    /// Without such entries, records the reason as the partition's result.
    pub(crate) fn rest(&mut self, partition: ArrivingPartition, set: ArrivingSet) -> Option<Chunk> {
        let (topic_partition, header) = (partition.topic_partition, partition.header);
        self.current = None;
        let mut partitions = self.partitions.lock();
        let end = self.end_without_messages(&header, &set);
        // A partition that was *idle* at the end of its log, and still is, needs no work.
        if end.is_some_and(|end| partitions.confirm_idle(&topic_partition, end)) {
            return None;
        }
        let requested = partitions.take_request(&topic_partition);
        drop(partitions);
        match (requested, header.error) {
            (Some(requested), None) => return self.valid_entries(requested, &header, set),
            (Some(requested), Some(code)) => self.on_error_code(&requested, code),
            (None, _) => {
                log::debug!("dropped a response for {topic_partition}: moved or not requested")
            }
        }
        None
    }

    /// Makes a chunk of the entries before the first incomplete or damaged one.
    fn valid_entries(
        &mut self,
        mut requested: RequestedPartition,
        header: &PartitionHeader,
        set: ArrivingSet,
    ) -> Option<Chunk> {
        let received = known_range(&set.bytes, set.range.clone());
        let (ticket, begin) = self.usable_start(&requested, header, received)?;
        let entries = known_range(received, begin..);
        let unchecked = || {
            Arrival::new(
                requested.ticket.offset,
                header.high_watermark,
                entries.len(),
            )
        };
        let mut arrival = set.arrival.unwrap_or_else(unchecked);
        if begin > 0 {
            arrival.restart(ticket.offset);
        }
        requested.ticket = ticket;
        let (outline, checked) = arrival.finish(entries);
        let aborted = AbortedTransactions::new(self.aborted(header).to_vec());
        self.record_memory(&requested.info, checked.bytes() + aborted.bytes());
        let Some(last) = outline.last_offset else {
            self.no_valid_entry(requested, outline.end, entries);
            return None;
        };
        let next = last.saturating_add(1);
        self.record_set(&requested, &outline.end, next);
        // The next fetch begins with the entry that is cut off here.
        let valid = set.range.start + begin..set.range.start + begin + outline.valid_bytes;
        let entries = PooledBuffer::new(set.bytes, valid, &self.context.pool);
        let chunk = chunk(requested, entries.with_checked(checked), header, next);
        self.with_room(Chunk { aborted, ..chunk })
    }

    /// Converts the reservation of `chunk` into the room that it needs. Drops the chunk if it does not fit.
    fn with_room(&mut self, mut chunk: Chunk) -> Option<Chunk> {
        self.record_pace(chunk.info.queue());
        if let Some(meter) = self.meter {
            meter.on_chunk(&chunk);
        }
        // `has_room` means that `part` has already reserved room for the whole set.
        if self.parts.has_room {
            chunk.charge.force_set_used(chunk.bytes());
        } else if !chunk.charge.try_set_used(chunk.bytes()) {
            // The fetch offset has not moved, so the set is fetched again, and that request reserves enough.
            return None;
        }
        Some(chunk)
    }

    /// Records that a chunk with these `offsets` and `bytes` is in its queue.
    pub(crate) fn on_enqueued(
        &mut self,
        info: &PartitionTopicInfo,
        offsets: Range<i64>,
        bytes: usize,
    ) {
        log::trace!(
            "{} enqueues {} from {} to {}, {bytes} bytes",
            self.context.config().client_id(),
            info.topic_partition(),
            offsets.start,
            offsets.end.saturating_sub(1)
        );
        let stats = self.context.stats();
        stats.bytes.add(u64::try_from(bytes).unwrap_or(0));
        if !std::mem::replace(&mut self.parts.is_delivered, true) {
            stats.chunks.increment();
            self.set_result(info, PartitionResult::Delivered);
        }
    }

    /// Starts the clock for the request that `partitions` has just planned. Call it before the request is sent.
    pub(crate) fn new(
        partitions: &'a Mutex<FetcherPartitions>,
        context: &'a FetchContext,
        meter: Option<&'a LoadMeter>,
    ) -> Self {
        context.stats().fetch_requests.increment();
        Self {
            partitions,
            context,
            meter,
            parts: SetParts::default(),
            current: None,
            has_data: false,
            exceeded_by: None,
            empty: Vec::new(),
            empty_before_data: 0,
            full: Vec::new(),
            streams: HashMap::new(),
            sent: sync::now(),
            wait: None,
        }
    }

    /// Ends the response: handles the partitions that it lacks, and frees their room.
    ///
    /// `absence` is the meaning of a missing partition: a fault of the broker (`Failed`), nothing new within a fetch
    /// session (`Unchanged`), or a quota (`Throttled`). It is `None` if the request itself has failed.
    pub(crate) fn finish(mut self, absence: Option<Absence>) -> ResponseSummary {
        let took = sync::now() - self.sent;
        self.context.stats().fetch_micros.add_micros(took);
        let mut partitions = self.partitions.lock();
        if absence == Some(Absence::Failed) {
            partitions.require_idle();
        }
        let mut missing = partitions.take_open_requests();
        // The partition at which a response broke off may be the cause. `Broken` puts it last in the next request.
        let first_missing = missing.first().map(|(info, _)| info);
        if let Some(info) = self
            .current
            .as_ref()
            .or(first_missing)
            .filter(|_| absence.is_none())
        {
            partitions.set_result(info.topic_partition(), PartitionResult::Broken);
        }
        drop(partitions);
        match absence {
            Some(Absence::Failed) => {
                for (info, _) in &missing {
                    self.context.metadata.request_refresh();
                    self.fail(info, "missing in the response".into());
                }
            }
            Some(Absence::Unchanged) => self.empty.append(&mut missing),
            Some(Absence::Throttled) | None => {
                missing
                    .iter()
                    .for_each(|(info, _)| self.record_size(info, SetSize::Failed));
            }
        }
        // `Crowded` means that an empty set is no sign of a gap: a quota, a failure, or the messages of other
        // partitions may have kept the broker from sending more.
        let gap_steps = self.apply_empty(match absence {
            Some(Absence::Throttled) | None => EmptyResponse::Crowded,
            _ if self.has_data => EmptyResponse::Crowded,
            _ => EmptyResponse::Complete,
        });
        self.adapt_sizes(took);
        let now = Instant::now();
        self.context.pool.shrink(now);
        self.context.offers.pool.shrink(now);
        if let (Some(meter), Some(_)) = (self.meter, absence) {
            meter.on_response(took, self.partitions);
        }
        let kind = if self.has_data {
            ResponseKind::Data
        } else if absence == Some(Absence::Throttled) {
            ResponseKind::EmptiedByQuota
        } else {
            ResponseKind::Empty
        };
        if kind != ResponseKind::EmptiedByQuota {
            self.partitions.lock().order_lines(self.exceeded_by);
        }
        ResponseSummary {
            kind,
            took,
            gap_steps,
        }
    }

    /// Records the response for each partition without messages. Returns the checks for a gap that have become due.
    fn apply_empty(&self, response: EmptyResponse) -> Wanted<(Ticket, GapStep)> {
        let now = sync::now();
        let numbered = self.empty.iter().enumerate();
        let steps = numbered.filter_map(|(index, (info, ticket))| {
            let response = if index < self.empty_before_data {
                EmptyResponse::BeforeData
            } else {
                response
            };
            let step = info.with_state(|state| {
                // Adapt the size only at the end of the log. Before it, an empty set can just mean that other
                // partitions have used up the response.
                if state.gap.is_caught_up(ticket.offset) {
                    state
                        .size
                        .on_response(SetSize::Empty, self.context.config());
                }
                state.confirm_log_end(*ticket, now);
                state.on_empty(*ticket, response)
            })?;
            Some((Arc::clone(info), (*ticket, step)))
        });
        steps.collect()
    }

    /// Records the end of the log. Returns the ticket and the first byte of the usable entries, if `set` has any.
    ///
    /// Usually these are the request's ticket and 0. They differ if a damaged entry was skipped: the broker can
    /// still send that entry, so we must search for its end.
    fn usable_start(
        &mut self,
        requested: &RequestedPartition,
        header: &PartitionHeader,
        set: &[u8],
    ) -> Option<(Ticket, usize)> {
        let readable = header.readable_end(self.context.config().isolation_level());
        let now = sync::now();
        let start = requested.info.with_state(|state| {
            state.on_log_end(requested.ticket, header.high_watermark, readable, now);
            state.pass_damage(requested.ticket, set, readable)
        });
        if !self.has_data && self.parts.size() > 0 {
            self.has_data = true;
            self.empty_before_data = self.empty.len();
        }
        match start {
            SetStart::At(ticket, begin) => return Some((ticket, begin)),
            SetStart::Searching if set.is_empty() => {
                self.empty
                    .push((Arc::clone(&requested.info), requested.ticket));
            }
            SetStart::Searching => {}
            SetStart::Misplaced(ticket, reason) => {
                stop_at_damage(&requested.info, ticket, &[], reason)
            }
        }
        None
    }

    /// Returns the end of the log, if the response has no messages, no error and no open transaction.
    fn end_without_messages(&self, header: &PartitionHeader, set: &ArrivingSet) -> Option<i64> {
        let readable = header.readable_end(self.context.config().isolation_level());
        let is_plain = header.error.is_none() && readable == header.high_watermark;
        readable.filter(|_| is_plain && set.range.is_empty())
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

    /// As in Kafka, an offset out of range leads to a reset. Any other error sends the partition to the leader finder.
    fn on_error_code(&self, requested: &RequestedPartition, code: ErrorCode) {
        let RequestedPartition { info, ticket, .. } = requested;
        if code == ErrorCode::OffsetOutOfRange {
            return self.set_result(info, PartitionResult::OutOfRange(*ticket));
        }
        let topic = info.topic_partition().topic();
        let hint = self.context.authorization_hint(code, topic);
        self.fail(
            info,
            self.context.broker_failure(code, reason(code) + &hint),
        );
    }

    /// Handles a message set that does not begin with a complete and valid entry.
    fn no_valid_entry(&mut self, requested: RequestedPartition, end: SetEnd, set: &[u8]) {
        let RequestedPartition { info, ticket, .. } = requested;
        let fetch_size = self.context.config().fetch_message_max_bytes();
        let needs = |bytes: Option<usize>| bytes.and_then(|it| i32::try_from(it).ok());
        let reason = match end {
            // Earlier parts had valid entries. The next fetch begins after them, and meets any damage again.
            _ if self.parts.is_split() => return,
            SetEnd::Whole | SetEnd::Filler => {
                // A filler is padding, which a broker adds after converting messages to an older format. It counts as a
                // delivery, or a partition that gets only fillers would stay first in each request forever.
                if !set.is_empty() {
                    self.set_result(&info, PartitionResult::Delivered);
                }
                return self.empty.push((info, ticket));
            }
            SetEnd::TooShort { size, least, .. } => CorruptReason::EntrySize { size, least },
            SetEnd::Corrupt(reason) => reason,
            SetEnd::Cut { needed, .. } => match needs(needed).filter(|it| *it <= fetch_size) {
                // A broker cuts a first entry only at the fetch size; at `fetch.max.bytes`, it sends an empty set. This
                // entry is incomplete although it claims to fit, so its size field must be damaged.
                Some(length) => CorruptReason::Length {
                    field: "header",
                    length,
                    left: set.len(),
                },
                None => {
                    let error = StreamError::TooLarge {
                        topic_partition: info.topic_partition().clone(),
                        offset: ticket.offset,
                        fetch_size,
                        needed: needed.and_then(|bytes| u64::try_from(bytes).ok()),
                    };
                    self.record_size(&info, SetSize::Failed);
                    return stop(&info, ticket, set, error);
                }
            },
        };
        // A race on the broker can look like damage, so only a second such response at this offset stops the partition.
        if info.with_state(|state| bad_messages::on_corrupt_response(state, ticket)) {
            stop_at_damage(&info, ticket, set, reason.to_string());
        } else {
            // The leader finder returns the partition after a backoff, and we fetch it again.
            self.fail(&info, reason.to_string().into());
        }
    }

    fn set_result(&self, info: &PartitionTopicInfo, result: PartitionResult) {
        self.partitions
            .lock()
            .set_result(info.topic_partition(), result);
    }

    fn fail(&self, info: &PartitionTopicInfo, failure: FetchFailure) {
        self.partitions
            .lock()
            .fail_requested(info.topic_partition(), failure);
    }

    /// Records whether a set was full, and whether a misplaced entry follows its valid ones, which end before `next`.
    fn record_set(&mut self, requested: &RequestedPartition, end: &SetEnd, next: i64) {
        let RequestedPartition { info, ticket, .. } = requested;
        // Some brokers send only complete entries, so a full set can be smaller than requested.
        if self.parts.size() > usize::try_from(requested.fetch_size / 2).unwrap_or(0) {
            self.full.push(Arc::clone(info));
        } else {
            self.record_size(info, SetSize::Short);
        }
        // The set continues with an entry whose offset is too small. Remember that damage, because a fetch from `next`
        // may leave the entry out.
        if let SetEnd::Corrupt(reason @ CorruptReason::Offset { last, expected }) = end
            && last < expected
        {
            info.with_state(|state| {
                bad_messages::on_misplaced(state, *ticket, next, reason.to_string())
            });
        }
    }

    /// Records the memory for the current message set, after adding `more` bytes for hints and transactions.
    fn record_memory(&mut self, info: &Arc<PartitionTopicInfo>, more: usize) {
        if self.parts.size() > 0 {
            let memory = self.parts.add_memory(more);
            self.record_size(info, SetSize::Memory(memory));
        }
    }

    /// Records that `bytes` of an incomplete set have arrived, so that a batch job does not time out on a slow link.
    fn record_arrival(&self, partition: &TopicPartition, bytes: usize) {
        if let Some(requested) = self.partitions.lock().request(partition) {
            let (position, time) = ((requested.ticket.offset, bytes), sync::now());
            let arrived = Some(Arrived { position, time });
            requested.info.with_state(|state| state.arrived = arrived);
        }
    }

    fn record_size(&self, info: &Arc<PartitionTopicInfo>, size: SetSize) {
        info.with_state(|state| state.size.on_response(size, self.context.config()));
    }

    /// Records whether a stream waits for messages or is lagging, before a chunk is added to its queue.
    fn record_pace(&mut self, queue: &ChunkQueue) {
        let pace = queue.stream_pace();
        // Only the first chunk of a response can show a lag. Later ones often find the stream busy with the first,
        // which is no reason to shrink the fetch size.
        let first = StreamProgress {
            is_lagging: pace == StreamPace::Lagging,
            waits: 0,
        };
        let stream = self.streams.entry(queue.id()).or_insert(first);
        stream.waits += u32::from(pace == StreamPace::Waiting);
    }

    /// Adapts the fetch size of each partition with a full message set, after a response that took `total`.
    fn adapt_sizes(&self, total: Duration) {
        for info in &self.full {
            if let Some(&stream) = self.streams.get(&info.queue().id()) {
                let (wait, room) = (self.wait.unwrap_or_default(), info.queue().max_bytes());
                self.record_size(
                    info,
                    SetSize::Full(FullSet {
                        wait,
                        total,
                        stream,
                        room,
                    }),
                );
            }
        }
    }
}

/// Creates the chunk for `entries`, which end before offset `next`.
fn chunk(
    requested: RequestedPartition,
    entries: PooledBuffer,
    header: &PartitionHeader,
    next: i64,
) -> Chunk {
    Chunk {
        // Brokers from 2.4 on read the high watermark before the log, which may have grown since.
        high_watermark: header.high_watermark.map(|end| end.max(next)),
        next,
        ..Chunk::new(requested.info, requested.ticket, entries, requested.charge)
    }
}

/// Stops fetching before the first entry of `set`, and queues `error` for the stream.
fn stop(info: &Arc<PartitionTopicInfo>, ticket: Ticket, set: &[u8], error: StreamError) {
    let at = StoppedAt::before_damaged(ticket.offset, set);
    info.with_state(|state| state.on_bad_message(ticket, at, error));
}

fn stop_at_damage(info: &Arc<PartitionTopicInfo>, ticket: Ticket, set: &[u8], reason: String) {
    let error = StreamError::Corrupt {
        topic_partition: info.topic_partition().clone(),
        offset: ticket.offset,
        reason,
    };
    stop(info, ticket, set, error);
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
