//! The DescribeGroups request.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

/// The state of an unknown group, and of all groups without the classic protocol.
pub(crate) const DEAD: &str = "Dead";

fields! {
    /// Requests the members of groups from their coordinator.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribeGroupsRequest {
        pub(crate) groups: Vec<String>,
        pub(crate) include_authorized_operations: bool where version >= 3,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribeGroupsResponse {
        pub(crate) throttle_time: Duration where version >= 1,
        pub(crate) groups: Vec<DescribedGroup>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribedGroup {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) group: String,
        pub(crate) state: String,
        pub(crate) protocol_type: String,
        pub(crate) protocol: String,
        pub(crate) members: Vec<DescribedMember>,
        pub(crate) authorized_operations: i32 where version >= 3,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribedMember {
        pub(crate) member: String,
        pub(crate) instance_id: Option<String> where version >= 4,
        pub(crate) client_id: String,
        pub(crate) host: String,
        pub(crate) subscription: Bytes,
        pub(crate) assignment: Bytes,
    }
}

impl Request for DescribeGroupsRequest {
    const API: &'static str = "DescribeGroups";
    const IS_PROMPT: bool = true;
    const KEY: i16 = 15;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    type Response = DescribeGroupsResponse;
}

impl Response for DescribeGroupsResponse {
    type Request = DescribeGroupsRequest;
}
