//! The OffsetCommit request.

use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::field::fields;

/// Stores offsets of a group. Version 0 stores them in ZooKeeper, versions 1 to 3 in Kafka.
///
/// In Kafka, only the coordinator of the group stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetCommitRequest {
    /// The name of the group.
    pub group: String,
    /// The generation of the group. `None` if ZooKeeper coordinates the group. From version 1 on.
    pub generation: Option<i32>,
    /// The id of the member. Empty if ZooKeeper coordinates the group. From version 1 on.
    pub member: String,
    /// How long to keep the offsets, in milliseconds. `None` uses the broker's setting. From version 2 on.
    pub retention: Option<i64>,
    /// The offsets.
    pub partitions: Vec<OffsetCommitPartition>,
}

/// One partition of an [`OffsetCommitRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetCommitPartition {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// The offset of the next message to consume.
    pub offset: i64,
    /// The time of the commit, in milliseconds since 1970. `None` uses the broker's clock. Version 1 only.
    pub timestamp: Option<i64>,
    /// Any text to store with the offset. Version 0 does not store it.
    pub metadata: Option<String>,
}

fields! {
    /// An [`OffsetCommitRequest`] on the wire. Programs build that type with literals, so it cannot gain the epoch.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct FullCommitRequest {
        pub(crate) group: String,
        pub(crate) generation: Option<i32> where version >= 1,
        pub(crate) member: String where version >= 1,
        /// In milliseconds. Version 5 has removed it (KIP-211).
        pub(crate) retention: Option<i64> where version >= 2 and < 5,
        pub(crate) partitions: Vec<FullCommitPartition>,
    }

    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct FullCommitPartition of TopicPartition {
        pub(crate) offset: i64,
        /// The leader epoch of the message before the offset (KIP-320).
        pub(crate) leader_epoch: Option<i32> where version >= 6,
        pub(crate) timestamp: Option<i64> where version == 1,
        pub(crate) metadata: Option<String>,
    }

    /// The response to an [`OffsetCommitRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct OffsetCommitResponse {
        /// How long a quota delayed the response. `None` before version 3.
        pub throttle_time: Option<Duration> where version >= 3,
        /// The partitions, in the broker's order.
        pub partitions: Vec<CommittedOffset>,
    }

    /// The result of committing one partition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct CommittedOffset of TopicPartition {
        /// The error of the partition. `None` if the offset was stored.
        pub error: Option<ErrorCode>,
    }
}

impl FullCommitRequest {
    pub(crate) fn new(request: OffsetCommitRequest) -> Self {
        let partitions = request
            .partitions
            .into_iter()
            .map(|partition| FullCommitPartition {
                topic_partition: partition.topic_partition,
                offset: partition.offset,
                leader_epoch: None,
                timestamp: partition.timestamp,
                metadata: partition.metadata,
            });
        Self {
            group: request.group,
            generation: request.generation,
            member: request.member,
            retention: request.retention,
            partitions: partitions.collect(),
        }
    }
}
