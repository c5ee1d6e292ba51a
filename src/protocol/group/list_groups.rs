//! The ListGroups request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

/// The state of a group without members, in all types of groups.
pub(crate) const EMPTY: &str = "Empty";

fields! {
    /// Requests the groups that one broker coordinates.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ListGroupsRequest {
        /// Empty selects all states.
        pub(crate) states: Vec<String> where version >= 4,
    }

    /// The groups of one broker.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ListGroupsResponse {
        pub(crate) throttle_time: Duration where version >= 1,
        pub(crate) error: Option<ErrorCode>,
        pub(crate) groups: Vec<ListedGroup>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ListedGroup {
        pub(crate) group: String,
        pub(crate) protocol_type: String,
        pub(crate) state: String where version >= 4,
    }
}

impl Request for ListGroupsRequest {
    const API: &'static str = "ListGroups";
    const IS_PROMPT: bool = true;
    const KEY: i16 = 16;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const FIRST_FLEXIBLE: i16 = 3;
    type Response = ListGroupsResponse;
}

impl Response for ListGroupsResponse {
    type Request = ListGroupsRequest;
}
