//! Responses to fetch requests.

use std::borrow::Cow;
use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;

use crate::cluster::TopicPartition;
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::replica_log::{Oversize, ReadError, ReplicaLog};
use crate::embedded::broker::requests::fetch_sessions::SessionFetch;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::embedded::broker_version::BrokerVersion;
use crate::error::ErrorCode;
use crate::protocol::{
    AbortedTransaction, ConversionError, FETCH_BY_ID, FetchPartition, FetchRequest, FetchResponse,
    FetchedPartition, IsolationLevel, MessageFormat, MessageSet, OuterEntries, PartitionHeader,
    Replica, TopicTable, down_convert,
};

struct LogRead {
    high_watermark: i64,
    last_stable_offset: i64,
    log_start: i64,
    /// `None` for `read_uncommitted`.
    aborted: Option<Vec<AbortedTransaction>>,
    /// One piece per entry.
    set: Vec<Bytes>,
}

impl RequestHandler {
    /// Reads partitions. Waits for `min_bytes`, an error or the end of `max_wait`.
    pub(crate) fn fetch(
        &self,
        request: &FetchRequest,
        context: &RequestContext<'_>,
    ) -> FetchResponse {
        if let Some(code) = context.fault {
            let partitions = request.partitions.iter();
            return FetchResponse {
                partitions: partitions
                    .map(|wanted| partition_response(wanted, Err(code)))
                    .collect(),
                ..FetchResponse::default()
            };
        }
        let incarnation = self.shared.read(|state| {
            let broker = state.brokers.get(&self.id);
            broker.map_or(0, |broker| broker.incarnation)
        });
        let is_by_id = context.version >= FETCH_BY_ID;
        let fetch = match self.sessions.lock().begin(request, is_by_id, incarnation) {
            Ok(fetch) => fetch,
            Err(code) => {
                return FetchResponse {
                    error: Some(code),
                    ..FetchResponse::default()
                };
            }
        };
        #[cfg(test)]
        if let Some(time) = self.faults.take_emptied_fetch() {
            context.muted.set(time);
            // As in Kafka: a session continues, but none begins.
            let continues = request.metadata.is_incremental();
            return FetchResponse {
                throttle_time: Some(time),
                session_id: if continues { fetch.session_id } else { None },
                ..FetchResponse::default()
            };
        }
        let found = self.await_min_bytes(request, &fetch, context);
        let parts = fetch.wanted.iter().zip(found);
        let mut partitions: Vec<FetchedPartition> = parts
            .map(|(wanted, found)| {
                let readable = found.and_then(|found| found.down_convert(context.version, wanted));
                partition_response(wanted, readable)
            })
            .collect();
        let is_old = self.shared.read(|state| state.version(self.id)) < BrokerVersion::V4_4;
        self.sessions.lock().end(&fetch, &mut partitions, is_old);
        FetchResponse {
            session_id: fetch.session_id,
            partitions,
            ..FetchResponse::default()
        }
    }

    fn await_min_bytes(
        &self,
        request: &FetchRequest,
        fetch: &SessionFetch,
        context: &RequestContext<'_>,
    ) -> Vec<Result<LogRead, ErrorCode>> {
        let min_bytes = usize::try_from(request.min_bytes).unwrap_or(0);
        let mut first: Option<Vec<i64>> = None;
        let mut max_wait = request.max_wait;
        // As in Kafka 3.6 and 3.7: the end of a remote read completes the response, and `max_wait` limits the read.
        if let Some(time) = self.slowest_remote_read(context.version, &fetch.wanted) {
            context.stop.wait(time.min(max_wait));
            max_wait = Duration::ZERO;
        }
        self.shared.wait_for(max_wait, context.stop, |state| {
            let mut parts = self.read_all(state, request, context.version, &fetch.wanted);
            // Kafka 2.4 and later read the high watermark before the log, so a response can contain messages above it.
            // After a wait this happens here in all versions, so that every test covers it.
            let first = first.get_or_insert_with(|| parts.iter().map(high_watermark).collect());
            for (part, first) in parts.iter_mut().zip(first) {
                if let Ok(found) = part {
                    found.high_watermark = found.high_watermark.min(*first);
                }
            }
            let sizes = parts.iter().flatten().map(LogRead::size);
            let is_enough = sizes.sum::<usize>() >= min_bytes
                || fetch.wanted.is_empty()
                || parts.iter().any(Result::is_err);
            if is_enough { Ok(parts) } else { Err(parts) }
        })
    }

    fn slowest_remote_read(&self, version: i16, wanted: &[FetchPartition]) -> Option<Duration> {
        self.shared.read(|state| {
            let times = resolve_topic_ids(state, version, wanted)
                .flatten()
                .filter_map(|wanted| {
                    let partition = state.partition(&wanted.topic_partition)?;
                    partition.remote_read_time(wanted.fetch_offset)
                });
            times.max()
        })
    }

    /// Reads the partitions in order.
    ///
    /// From version 3 on, `max_bytes` limits the response, except for its first entry (KIP-74). Later entries that do
    /// not fit are omitted instead of cut.
    fn read_all(
        &self,
        state: &ClusterState,
        request: &FetchRequest,
        version: i16,
        wanted: &[FetchPartition],
    ) -> Vec<Result<LogRead, ErrorCode>> {
        let is_bounded = version >= 3;
        let (mut remaining, mut oversize) = if is_bounded {
            (request.max_bytes, Oversize::Whole)
        } else {
            (i32::MAX, Oversize::Cut)
        };
        let mut read_one = |wanted: &FetchPartition| {
            let max_bytes = wanted.max_bytes.min(remaining.max(0));
            #[cfg(test)]
            let max_bytes = match max_bytes {
                1.. => max_bytes.saturating_add(self.faults.fetch_excess()),
                none => none,
            };
            let found = self.read(state, (request, version), wanted, max_bytes, oversize)?;
            if is_bounded && !found.set.is_empty() {
                let size = i32::try_from(found.size()).unwrap_or(i32::MAX);
                remaining = remaining.saturating_sub(size);
                oversize = Oversize::Omit;
            }
            Ok(found)
        };
        resolve_topic_ids(state, version, wanted)
            .map(|it| read_one(&*it?))
            .collect()
    }

    fn read(
        &self,
        state: &ClusterState,
        (request, version): (&FetchRequest, i16),
        wanted: &FetchPartition,
        max_bytes: i32,
        oversize: Oversize,
    ) -> Result<LogRead, ErrorCode> {
        let topic = wanted.topic_partition.topic();
        let behaviour = state.behaviour(self.id);
        state
            .denied
            .check(AccessRight::ReadTopic, topic, behaviour.hides_topics)?;
        let partition = state.known(&wanted.topic_partition)?;
        partition.check_epoch(wanted.current_leader_epoch)?;
        // As in Kafka 2.4 and later: a follower serves consumers from version 11 on (KIP-392).
        let serves_as_follower = version >= 11 && state.version(self.id) >= BrokerVersion::V4_4;
        let (log, high_watermark) = match partition.log(self.id) {
            Some(log) if serves_as_follower && partition.leader != Some(self.id) => {
                (log, partition.high_watermark.min(log.log_end()))
            }
            _ => (
                log_for_replica(partition, self.id, request.replica)?,
                partition.high_watermark,
            ),
        };
        let is_too_slow = partition.remote_read_time(wanted.fetch_offset) > Some(request.max_wait);
        let last_stable_offset = log.last_stable_offset(high_watermark);
        let is_read_committed = request.isolation == IsolationLevel::ReadCommitted;
        // Only other brokers may read above the high watermark.
        let limit = match request.replica {
            Replica::Broker(_) => None,
            _ if is_read_committed => Some(last_stable_offset),
            Replica::Consumer | Replica::Debugging => Some(high_watermark),
        };
        let set = match log.read(wanted.fetch_offset, max_bytes, limit, oversize) {
            Ok(_) if is_too_slow => Vec::new(),
            Ok(set) => set,
            Err(ReadError::OutOfRange) => return Err(ErrorCode::OffsetOutOfRange),
            Err(ReadError::AboveLimit) if !behaviour.fails_above_high_watermark => Vec::new(),
            // As in Kafka 0.8.2.2, which has no code for it.
            Err(ReadError::AboveLimit | ReadError::Failed) => {
                return Err(ErrorCode::UnknownServerError);
            }
        };
        // As in Kafka, the list can include transactions that begin after the returned messages.
        let aborted = is_read_committed.then(|| match set.as_slice() {
            [] => Vec::new(),
            _ => log.transactions().aborted_from(wanted.fetch_offset),
        });
        Ok(LogRead {
            high_watermark,
            last_stable_offset,
            aborted,
            log_start: log.log_start(),
            set,
        })
    }
}

impl LogRead {
    fn size(&self) -> usize {
        self.set.iter().map(Bytes::len).sum()
    }

    /// Converts the messages to a format that this version of the request supports.
    ///
    /// An incomplete entry stays as it is, so that the client can see that its `max_bytes` is too small.
    fn down_convert(self, version: i16, wanted: &FetchPartition) -> Result<Self, ErrorCode> {
        let format = match version {
            ..=1 => MessageFormat::V0,
            2..=3 => MessageFormat::V1,
            _ => return Ok(self),
        };
        let set = self.set.concat();
        let is_later = OuterEntries::new(&set).any(|entry| entry.magic() > format.magic());
        if !is_later {
            return Ok(self);
        }
        let converted = down_convert(&set, format, wanted.fetch_offset);
        let converted = converted.map_err(|error| {
            debug!(
                "cannot convert messages of {}: {error}",
                wanted.topic_partition
            );
            match error {
                ConversionError::Codec(_) => ErrorCode::UnsupportedCompressionType,
                ConversionError::Corrupt(_) | ConversionError::Refused(_) => {
                    ErrorCode::CorruptMessage
                }
            }
        })?;
        Ok(Self {
            set: vec![Bytes::from(converted)],
            ..self
        })
    }
}

/// Returns the partitions with the present names of their topics, if `version` has ids.
///
/// Unlike Kafka, a session keeps no names, so the error for a deleted topic is never `InconsistentTopicId`.
fn resolve_topic_ids<'a>(
    state: &'a ClusterState,
    version: i16,
    wanted: &'a [FetchPartition],
) -> impl Iterator<Item = Result<Cow<'a, FetchPartition>, ErrorCode>> {
    let topics = state.topics.iter();
    let ids = topics.filter_map(|(name, it)| Some((it.first()?.topic_id?, name.as_str())));
    let names: Option<HashMap<_, _>> = (version >= FETCH_BY_ID).then(|| ids.collect());
    wanted.iter().map(move |wanted| {
        let Some(names) = &names else {
            return Ok(Cow::Borrowed(wanted));
        };
        let partition = &wanted.topic_partition;
        let name = TopicTable::id_of_alias(partition.topic()).and_then(|id| names.get(&id));
        let name = *name.ok_or(ErrorCode::UnknownTopicId)?;
        Ok(Cow::Owned(FetchPartition {
            topic_partition: TopicPartition::new(name, partition.partition()),
            ..*wanted
        }))
    })
}

/// Returns the high watermark of a partition, or the highest offset after an error.
fn high_watermark(part: &Result<LogRead, ErrorCode>) -> i64 {
    part.as_ref().map_or(i64::MAX, |found| found.high_watermark)
}

/// Returns the log of `broker`, if `replica` may read it there.
pub(crate) fn log_for_replica(
    partition: &Partition,
    broker: i32,
    replica: Replica,
) -> Result<&ReplicaLog, ErrorCode> {
    match replica {
        Replica::Debugging => partition.log(broker).ok_or(ErrorCode::ReplicaNotAvailable),
        Replica::Consumer | Replica::Broker(_) => partition.led_by(broker),
    }
}

/// Builds the response for one partition.
fn partition_response(
    wanted: &FetchPartition,
    found: Result<LogRead, ErrorCode>,
) -> FetchedPartition {
    let header = match &found {
        Ok(found) => PartitionHeader {
            high_watermark: Some(found.high_watermark),
            last_stable_offset: Some(found.last_stable_offset.min(found.high_watermark)),
            log_start_offset: Some(found.log_start),
            aborted_transactions: found.aborted.clone(),
            ..PartitionHeader::default()
        },
        Err(code) => PartitionHeader {
            error: Some(*code),
            ..PartitionHeader::default()
        },
    };
    let set = found.map_or_else(|_| Vec::new(), |found| found.set.concat());
    FetchedPartition {
        topic_partition: wanted.topic_partition.clone(),
        header,
        message_set: MessageSet::from(set),
    }
}
