//! Responses to requests for the offsets of log ends and timestamps.

use std::cmp::Reverse;

use crate::embedded::broker::control::cluster_state::ClusterState;
use crate::embedded::broker::requests::fetch::readable;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, MessageFormat, MessageSet,
    OffsetTime, PartitionOffsets, Replica,
};

/// The time that requests the message with the highest timestamp, from version 7 on (KIP-734).
const MAX_TIMESTAMP: i64 = -3;

impl RequestHandler {
    pub(crate) fn list_offsets(
        &self,
        request: &ListOffsetsRequest,
        context: &RequestContext<'_>,
    ) -> ListOffsetsResponse {
        let replica = request.replica;
        let partitions = request.partitions.iter().map(|wanted| {
            let found = context
                .check()
                .and_then(|()| {
                    self.shared.read(|it| {
                        it.known(&wanted.topic_partition)?
                            .check_epoch(wanted.current_leader_epoch)
                    })
                })
                .and_then(|()| match (context.version, wanted.time) {
                    (0, _) => self.shared.read(|state| {
                        let offsets = before(state, self.id, replica, wanted)?;
                        Ok((offsets, None))
                    }),
                    (..7, OffsetTime::Timestamp(MAX_TIMESTAMP))
                    | (..8, OffsetTime::EARLIEST_LOCAL) => Err(ErrorCode::UnsupportedVersion),
                    (_, OffsetTime::Timestamp(time))
                        if wanted.time != OffsetTime::EARLIEST_LOCAL =>
                    {
                        self.first_from(time, replica, wanted)
                    }
                    _ => self.shared.read(|state| {
                        let end = end_at(state, self.id, replica, wanted)?;
                        Ok((vec![end], None))
                    }),
                });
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

    /// Returns offset and timestamp of the first message at or after `time`, or of the newest. Skips damaged messages.
    fn first_from(
        &self,
        time: i64,
        replica: Replica,
        wanted: &ListOffsetsPartition,
    ) -> Result<(Vec<i64>, Option<i64>), ErrorCode> {
        // Decompresses without the lock of the state.
        let (entries, range) = self.shared.read(|state| {
            let partition = state.known(&wanted.topic_partition)?;
            let log = readable(partition, self.id, replica)?;
            if state.message_format(self.id) == MessageFormat::V0 {
                return Err(ErrorCode::UnsupportedForMessageFormat);
            }
            let end = match replica {
                Replica::Consumer => partition.high_watermark,
                Replica::Debugging | Replica::Broker(_) => log.log_end(),
            };
            Ok((log.entries_from(log.log_start()), log.log_start()..end))
        })?;
        let sets = entries
            .into_iter()
            .map(|entry| MessageSet::from(entry.bytes));
        let messages = sets.flat_map(|set| set.messages()).flatten();
        let visible = messages
            .skip_while(|message| message.offset < range.start)
            .take_while(|message| message.offset < range.end);
        let mut times = visible.filter_map(|it| Some((it.offset, it.timestamp?.millis)));
        let found = match time {
            MAX_TIMESTAMP => times.min_by_key(|(_, timestamp)| Reverse(*timestamp)),
            _ => times.find(|(_, timestamp)| *timestamp >= time),
        };
        let (offset, timestamp) = found.unzip();
        Ok((offset.into_iter().collect(), timestamp))
    }
}

fn end_at(
    state: &ClusterState,
    broker: i32,
    replica: Replica,
    wanted: &ListOffsetsPartition,
) -> Result<i64, ErrorCode> {
    let partition = state.known(&wanted.topic_partition)?;
    let log = readable(partition, broker, replica)?;
    Ok(match (wanted.time, replica) {
        (OffsetTime::Earliest, _) => log.log_start(),
        (OffsetTime::EARLIEST_LOCAL, _) => log.log_start().max(partition.local_start),
        (_, Replica::Consumer) => partition.high_watermark,
        (_, Replica::Debugging | Replica::Broker(_)) => log.log_end(),
    })
}

/// Handles version 0: returns the start offsets of segments that are older than a timestamp.
fn before(
    state: &ClusterState,
    broker: i32,
    replica: Replica,
    wanted: &ListOffsetsPartition,
) -> Result<Vec<i64>, ErrorCode> {
    let partition = state.known(&wanted.topic_partition)?;
    let log = readable(partition, broker, replica)?;
    let offsets = log.offsets_before(wanted.time, wanted.max_offsets);
    let high_watermark = partition.high_watermark;
    let hidden = offsets.iter().filter(|offset| **offset > high_watermark);
    let hidden = hidden.count();
    // As in Kafka 0.8.2.2: the high watermark replaces all offsets above it.
    if replica != Replica::Consumer || hidden == 0 {
        return Ok(offsets);
    }
    let visible = offsets.into_iter().skip(hidden);
    Ok(std::iter::once(high_watermark).chain(visible).collect())
}
