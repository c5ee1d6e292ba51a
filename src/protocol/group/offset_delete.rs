//! The OffsetDelete request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::offset_commit::CommittedOffset;
use crate::protocol::request::{Request, Response};

fields! {
    /// Deletes offsets of topics that no member subscribes to.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetDeleteRequest {
        pub(crate) group: String,
        pub(crate) partitions: Vec<TopicPartition>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetDeleteResponse {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) throttle_time: Duration,
        pub(crate) partitions: Vec<CommittedOffset>,
    }
}

impl Request for OffsetDeleteRequest {
    const API: &'static str = "OffsetDelete";
    const KEY: i16 = 47;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    type Response = OffsetDeleteResponse;
}

impl Response for OffsetDeleteResponse {
    type Request = OffsetDeleteRequest;
}
