//! Responses about the end offsets of leader epochs.

use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::embedded::broker_version::BrokerVersion;
use crate::error::ErrorCode;
use crate::protocol::{
    EpochEndOffset, EpochOfPartition, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OuterEntries,
};

impl RequestHandler {
    pub(crate) fn offset_for_leader_epoch(
        &self,
        request: &OffsetForLeaderEpochRequest,
        context: &RequestContext<'_>,
    ) -> OffsetForLeaderEpochResponse {
        let end_of = |wanted: &EpochOfPartition| {
            context.check()?;
            self.authorize(AccessRight::DescribeTopic, wanted.topic_partition.topic())?;
            self.shared.read(|state| {
                let partition = state.known(&wanted.topic_partition)?;
                end_offset(partition, self.id, state.version(self.id), wanted)
            })
        };
        let partitions = request.partitions.iter().map(|wanted| {
            let found = end_of(wanted);
            let (leader_epoch, end_offset) = found.unwrap_or_default();
            EpochEndOffset {
                topic_partition: wanted.topic_partition.clone(),
                error: found.err(),
                leader_epoch,
                end_offset,
            }
        });
        OffsetForLeaderEpochResponse {
            throttle_time: None,
            partitions: partitions.collect(),
        }
    }
}

/// Returns the requested epoch, or the latest one before it, and its end offset.
fn end_offset(
    partition: &Partition,
    broker: i32,
    version: BrokerVersion,
    wanted: &EpochOfPartition,
) -> Result<(Option<i32>, Option<i64>), ErrorCode> {
    partition.check_epoch(wanted.current_leader_epoch)?;
    let log = partition.led_by(broker)?;
    let stored = log.entries_from(log.log_start());
    let batches = stored.iter().filter_map(|stored| {
        let entry = OuterEntries::new(&stored.bytes).next()?;
        Some((entry.leader_epoch()?, entry.offset))
    });
    let mut found = None;
    let mut end = (wanted.leader_epoch <= partition.leader_epoch).then_some(log.log_end());
    for (epoch, offset) in batches {
        if epoch > wanted.leader_epoch {
            end = Some(offset);
            break;
        }
        found = Some(epoch);
    }
    // From Kafka 2.1 on, an epoch before all those of the log ends where the log begins.
    if version >= BrokerVersion::V2_3 && end.is_some() {
        found = found.or(Some(wanted.leader_epoch));
    }
    Ok((found, end.filter(|_| found.is_some())))
}
