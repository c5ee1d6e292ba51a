//! Responses to requests for the offsets of log ends and timestamps.

use std::cmp::Reverse;
use std::time::{Duration, SystemTime};

use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::log::replica_log::{ReplicaLog, StoredEntry};
use crate::embedded::broker::log::transaction_batch::TransactionBatch;
use crate::embedded::broker::requests::fetch::log_for_replica;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::{
    IsolationLevel, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, MessageFormat,
    MessageSet, OffsetTime, PartitionOffsets, Replica,
};

impl RequestHandler {
    pub(crate) fn list_offsets(
        &self,
        request: &ListOffsetsRequest,
        context: &RequestContext<'_>,
    ) -> ListOffsetsResponse {
        let partitions = request.partitions.iter().map(|wanted| {
            let found = self.offsets_of(request, wanted, context);
            let error = found.as_ref().err().copied();
            let (offsets, timestamp) = found.unwrap_or_default();
            PartitionOffsets {
                topic_partition: wanted.topic_partition.clone(),
                error,
                timestamp,
                leader_epoch: None,
                offsets,
            }
        });
        ListOffsetsResponse {
            partitions: partitions.collect(),
            ..ListOffsetsResponse::default()
        }
    }

    /// Returns the offsets of one partition, and the timestamp of the record that a search has found.
    fn offsets_of(
        &self,
        request: &ListOffsetsRequest,
        wanted: &ListOffsetsPartition,
        context: &RequestContext<'_>,
    ) -> Result<(Vec<i64>, Option<i64>), ErrorCode> {
        let tp = &wanted.topic_partition;
        context.check()?;
        self.authorize(AccessRight::DescribeTopic, tp.topic())?;
        self.shared
            .read(|state| state.known(tp)?.check_epoch(wanted.current_leader_epoch))?;
        match (context.version, wanted.time) {
            (1..7, OffsetTime::MAX_TIMESTAMP) | (1..8, OffsetTime::EARLIEST_LOCAL) => {
                Err(ErrorCode::UnsupportedVersion)
            }
            (1.., OffsetTime::Timestamp(time)) if wanted.time != OffsetTime::EARLIEST_LOCAL => {
                self.first_from(time, request, wanted)
            }
            (version, time) => self.shared.read(|state| {
                let partition = state.known(tp)?;
                let log = log_for_replica(partition, self.id, request.replica)?;
                let offsets = match time {
                    _ if version == 0 => before(partition, log, request.replica, wanted),
                    OffsetTime::Earliest => vec![log.log_start()],
                    OffsetTime::EARLIEST_LOCAL => vec![log.log_start().max(partition.local_start)],
                    _ => vec![visible_end(partition, log, request)],
                };
                Ok((offsets, None))
            }),
        }
    }

    /// Returns offset and timestamp of the first record at or after `time`, or of the newest. Skips damaged messages.
    fn first_from(
        &self,
        time: i64,
        request: &ListOffsetsRequest,
        wanted: &ListOffsetsPartition,
    ) -> Result<(Vec<i64>, Option<i64>), ErrorCode> {
        // Decompresses without the lock of the state.
        let (files, range) = self.shared.read(|state| {
            let partition = state.known(&wanted.topic_partition)?;
            let log = log_for_replica(partition, self.id, request.replica)?;
            if state.message_format(self.id) == MessageFormat::V0 {
                return Err(ErrorCode::UnsupportedForMessageFormat);
            }
            let end = visible_end(partition, log, request);
            Ok((log.files(), log.log_start()..end))
        })?;
        let mut files = files.into_iter().map(|(entries, modified)| {
            let times = entries.into_iter().flat_map(timestamps);
            let times = times.skip_while(|(offset, _)| *offset < range.start);
            (Vec::from_iter(times), modified)
        });
        let found = if wanted.time == OffsetTime::MAX_TIMESTAMP {
            let times = files.flat_map(|(times, _)| times);
            times.min_by_key(|(_, timestamp)| Reverse(*timestamp))
        } else {
            // As in Kafka: only the first file that is late enough is searched, even if it has no timestamps (KAFKA-6662).
            let since =
                SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(time.unsigned_abs()));
            let found = files.find_map(|(times, modified)| {
                let first = times.iter().find(|(_, timestamp)| *timestamp >= time);
                let hides_rest = times.is_empty() && since.is_some_and(|it| modified >= it);
                (first.is_some() || hides_rest).then(|| first.copied())
            });
            found.flatten()
        };
        // As in Kafka: if the client may not read the newest record, it gets no other one.
        let (offset, timestamp) = found.filter(|(offset, _)| *offset < range.end).unzip();
        Ok((offset.into_iter().collect(), timestamp))
    }
}

/// Returns offset and timestamp of each record. As in Kafka, the marker of a transaction counts.
fn timestamps(entry: StoredEntry) -> impl Iterator<Item = (i64, i64)> {
    let marker = TransactionBatch::of(&entry.bytes).filter(|batch| batch.marker.is_some());
    let messages = MessageSet::from(entry.bytes).messages().flatten();
    messages
        .filter_map(|it| Some((it.offset, it.timestamp?.millis)))
        .chain(marker.map(|it| (it.first_offset, it.max_timestamp)))
}

/// Returns the offset after the last record that the client may read.
fn visible_end(partition: &Partition, log: &ReplicaLog, request: &ListOffsetsRequest) -> i64 {
    match request.replica {
        Replica::Consumer if request.isolation == IsolationLevel::ReadCommitted => {
            log.last_stable_offset(partition.high_watermark)
        }
        Replica::Consumer => partition.high_watermark,
        Replica::Debugging | Replica::Broker(_) => log.log_end(),
    }
}

/// Handles version 0: returns the start offsets of segments that are older than a timestamp.
fn before(
    partition: &Partition,
    log: &ReplicaLog,
    replica: Replica,
    wanted: &ListOffsetsPartition,
) -> Vec<i64> {
    let offsets = log.offsets_before(wanted.time, wanted.max_offsets);
    let high_watermark = partition.high_watermark;
    let hidden = offsets.iter().filter(|offset| **offset > high_watermark);
    let hidden = hidden.count();
    // As in Kafka 0.8.2.2: the high watermark replaces all offsets above it.
    if replica != Replica::Consumer || hidden == 0 {
        return offsets;
    }
    let visible = offsets.into_iter().skip(hidden);
    std::iter::once(high_watermark).chain(visible).collect()
}
