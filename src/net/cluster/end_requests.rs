//! Requests the ends of logs for the statistics, without an effect on the rest of the member.
//!
//! Unlike `LeaderRequests`, they await no leader and refresh no metadata, because the caller repeats them soon.

use crate::cluster::{Broker, TopicPartition};
use crate::config::IsolationLevel;
use crate::error::Error;
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::connection_pool::ConnectionPool;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::cluster::cluster_metadata::ClusterMetadata;
use crate::protocol::{ListOffsetsRequest, ListOffsetsResponse, OffsetTime};
use crate::thread::StopSignal;

/// Sends the requests. Several threads can use it at once.
pub(crate) struct EndRequests {
    pool: ConnectionPool,
    options: SimpleConsumerOptions,
}

impl EndRequests {
    pub(crate) fn new(metadata: &ClusterMetadata) -> Self {
        Self {
            pool: metadata.connections(),
            options: metadata.background_options(),
        }
    }

    /// Sends one request to `leader`.
    pub(crate) fn high_watermarks<'p>(
        &self,
        leader: &Broker,
        version: ProtocolVersion,
        partitions: impl Iterator<Item = &'p TopicPartition>,
        stop: &StopSignal,
    ) -> Result<ListOffsetsResponse, Error> {
        let options = self.options.with_version(version);
        options.check()?;
        let request = latest_offsets(partitions);
        let end = CallEnd::at(stop);
        self.pool.call(leader, options, &end, |channel| {
            channel.use_only_spare_connections();
            let ours = ListOffsetsRequest::USUAL_VERSIONS;
            let version = channel.common_version::<ListOffsetsRequest>(ours)?;
            channel.call(&request, version)
        })
    }
}

fn latest_offsets<'p>(partitions: impl Iterator<Item = &'p TopicPartition>) -> ListOffsetsRequest {
    // The lag counts up to the high watermark, even if an open transaction hides the last messages.
    let empty = ListOffsetsRequest {
        isolation: IsolationLevel::ReadUncommitted,
        ..ListOffsetsRequest::default()
    };
    partitions.fold(empty, |request, partition| {
        request.list(partition.clone(), OffsetTime::Latest)
    })
}
