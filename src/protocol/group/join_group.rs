//! The JoinGroup request.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Joins the next generation of a group. The coordinator responds when all members have joined.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct JoinGroupRequest {
        pub(crate) group: String,
        pub(crate) session_timeout: Duration,
        pub(crate) rebalance_timeout: Duration where version >= 1,
        /// Empty in the first request.
        pub(crate) member: String,
        /// The id of a static member (KIP-345).
        pub(crate) instance: Option<String> where version >= 5,
        pub(crate) protocol_type: String,
        /// In order of preference.
        pub(crate) protocols: Vec<GroupProtocol>,
    }

    /// An assignment strategy that a member supports.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct GroupProtocol {
        pub(crate) name: String,
        pub(crate) subscription: Bytes,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct JoinGroupResponse {
        pub(crate) throttle_time: Duration where version >= 2,
        pub(crate) error: Option<ErrorCode>,
        pub(crate) generation: i32,
        pub(crate) protocol: String,
        /// Empty if the coordinator assigns the partitions (KIP-848).
        pub(crate) leader: String,
        /// The id to use from now on. Also set with [`ErrorCode::MemberIdRequired`].
        pub(crate) member: String,
        /// Empty except in the response to the leader.
        pub(crate) members: Vec<JoinedMember>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct JoinedMember {
        pub(crate) member: String,
        pub(crate) instance: Option<String> where version >= 5,
        pub(crate) subscription: Bytes,
    }
}

impl Request for JoinGroupRequest {
    const API: &'static str = "JoinGroup";
    const KEY: i16 = 11;
    const VERSIONS: RangeInclusive<i16> = 5..=5;
    const FIRST_KNOWN: i16 = 0;
    type Response = JoinGroupResponse;
}

impl Response for JoinGroupResponse {
    type Request = JoinGroupRequest;
}
