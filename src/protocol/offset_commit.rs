//! The OffsetCommit request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Stores offsets of a group. Version 0 stores them in ZooKeeper, versions 1 to 3 in Kafka.
    ///
    /// In Kafka, only the coordinator of the group stores them.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct OffsetCommitRequest {
        /// The name of the group.
        pub group: String,
        /// The generation of the group. `None` if ZooKeeper coordinates the group. From version 1 on.
        pub generation: Option<i32> where version >= 1,
        /// The id of the member. Empty if ZooKeeper coordinates the group. From version 1 on.
        pub member: String where version >= 1,
        /// How long to keep the offsets, in milliseconds. `None` uses the broker's setting. From version 2 on.
        pub retention: Option<i64> where version >= 2,
        /// The offsets.
        pub partitions: Vec<OffsetCommitPartition>,
    }

    /// One partition of an [`OffsetCommitRequest`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct OffsetCommitPartition of TopicPartition {
        /// The offset of the next message to consume.
        pub offset: i64,
        /// The time of the commit, in milliseconds since 1970. `None` uses the broker's clock. Version 1 only.
        pub timestamp: Option<i64> where version == 1,
        /// Any text to store with the offset. Version 0 does not store it.
        pub metadata: Option<String>,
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

impl Request for OffsetCommitRequest {
    const API: &'static str = "OffsetCommit";
    const KEY: i16 = 8;
    const VERSIONS: RangeInclusive<i16> = 0..=3;
    type Response = OffsetCommitResponse;
}

impl Response for OffsetCommitResponse {
    type Request = OffsetCommitRequest;
}
