//! Detects whether a leader has lost messages that were fetched from an earlier one (KIP-320).

use std::collections::HashMap;
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::fetch_position::UnverifiedPosition;
use crate::fetch::fetcher_thread::Fetcher;
use crate::fetch::partition_topic_info::PartitionTopicInfo;
use crate::net::means_stale;
use crate::protocol::{EpochEndOffset, EpochOfPartition, OffsetForLeaderEpochRequest};
use crate::thread::StopSignal;

impl Fetcher {
    /// Requests where the epochs of the last batches end in this broker's logs.
    ///
    /// A partition whose log ends before its position continues at that end.
    pub(super) fn verify(
        &self,
        wanted: &[(Arc<PartitionTopicInfo>, UnverifiedPosition)],
        stop: &StopSignal,
    ) {
        let partitions = wanted.iter().map(|(info, position)| EpochOfPartition {
            topic_partition: info.topic_partition().clone(),
            leader_epoch: position.last_batch.leader_epoch,
        });
        let request = OffsetForLeaderEpochRequest {
            partitions: partitions.collect(),
        };
        let response = match self.shared.consumer.epoch_end_offsets(&request) {
            Ok(response) => response,
            // The broker is older than 0.11.
            Err(Error::UnsupportedVersion { .. }) => {
                return wanted
                    .iter()
                    .for_each(|(info, position)| info.leaders().set_verified(position));
            }
            Err(_) if stop.is_stopped() => return,
            Err(error) => {
                let infos = wanted.iter().map(|(info, _)| Arc::clone(info));
                return self.release_all(infos.collect(), &error, stop);
            }
        };
        let ends = response.partitions.into_iter();
        let mut ends: HashMap<TopicPartition, EpochEndOffset> =
            ends.map(|end| (end.topic_partition.clone(), end)).collect();
        let mut failed = Vec::new();
        for (info, position) in wanted {
            if let Err(reason) = self.compare(info, position, ends.remove(info.topic_partition())) {
                failed.push((Arc::clone(info), reason));
            }
        }
        self.release_and_pause(failed, stop);
    }

    /// Continues at the end of the log that the two leaders have in common. The error is the reason for a retry.
    fn compare(
        &self,
        info: &Arc<PartitionTopicInfo>,
        position: &UnverifiedPosition,
        end: Option<EpochEndOffset>,
    ) -> Result<(), FetchFailure> {
        let end = end.ok_or("left out of the response with epochs")?;
        match end.error {
            None => {}
            // With ACLs, brokers up to 2.0 allow the request to other brokers only.
            Some(ErrorCode::ClusterAuthorizationFailed | ErrorCode::TopicAuthorizationFailed) => {
                info.leaders().set_verified(position);
                return Ok(());
            }
            Some(code) => {
                if means_stale(code) {
                    self.context.metadata.request_refresh();
                }
                let reason = format!("no end of the leader epoch: {code}");
                return Err(FetchFailure::new(code, reason));
            }
        }
        let Some(offset) = position.divergence(end.leader_epoch, end.end_offset) else {
            info.leaders().set_verified(position);
            return Ok(());
        };
        if info.leaders().truncate(offset, position) {
            // After a crash, the stored offset would make the next owner skip the new messages before it.
            let _ = self.context.positions_found.try_send(());
            self.context.report(Event::LogTruncated {
                topic_partition: info.topic_partition().clone(),
                from: position.offset,
                to: offset,
            });
        }
        Ok(())
    }
}
