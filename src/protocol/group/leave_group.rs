//! The LeaveGroup request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Removes members from a group, which then rebalances.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct LeaveGroupRequest {
        pub(crate) group: String,
        pub(crate) member: String where version < 3,
        pub(crate) members: Vec<LeavingMember> where version >= 3,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct LeavingMember {
        pub(crate) member: String,
        pub(crate) instance: Option<String>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct LeaveGroupResponse {
        pub(crate) throttle_time: Duration where version >= 1,
        pub(crate) error: Option<ErrorCode>,
        pub(crate) members: Vec<LeftMember> where version >= 3,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct LeftMember {
        pub(crate) member: String,
        pub(crate) instance: Option<String>,
        pub(crate) error: Option<ErrorCode>,
    }
}

impl Request for LeaveGroupRequest {
    const API: &'static str = "LeaveGroup";
    const IS_PROMPT: bool = true;
    const KEY: i16 = 13;
    const VERSIONS: RangeInclusive<i16> = 3..=3;
    const FIRST_KNOWN: i16 = 0;
    type Response = LeaveGroupResponse;
}

impl Response for LeaveGroupResponse {
    type Request = LeaveGroupRequest;
}
