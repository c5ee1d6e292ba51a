//! The SyncGroup request.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Requests the assignment of a member. The coordinator responds when the leader has sent it.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct SyncGroupRequest {
        pub(crate) group: String,
        pub(crate) generation: i32,
        pub(crate) member: String,
        pub(crate) instance: Option<String> where version >= 3,
        /// Empty except in the request of the leader.
        pub(crate) assignments: Vec<MemberAssignment>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct MemberAssignment {
        pub(crate) member: String,
        pub(crate) assignment: Bytes,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct SyncGroupResponse {
        pub(crate) throttle_time: Duration where version >= 1,
        pub(crate) error: Option<ErrorCode>,
        pub(crate) assignment: Bytes,
    }
}

impl Request for SyncGroupRequest {
    const API: &'static str = "SyncGroup";
    const KEY: i16 = 14;
    const VERSIONS: RangeInclusive<i16> = 3..=3;
    const FIRST_KNOWN: i16 = 0;
    type Response = SyncGroupResponse;
}

impl Response for SyncGroupResponse {
    type Request = SyncGroupRequest;
}
