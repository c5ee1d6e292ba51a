//! The DeleteGroups request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Deletes groups without members, including their offsets.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DeleteGroupsRequest {
        pub(crate) groups: Vec<String>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DeleteGroupsResponse {
        pub(crate) throttle_time: Duration,
        pub(crate) groups: Vec<DeletedGroup>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DeletedGroup {
        pub(crate) group: String,
        pub(crate) error: Option<ErrorCode>,
    }
}

impl Request for DeleteGroupsRequest {
    const API: &'static str = "DeleteGroups";
    const KEY: i16 = 42;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    const FIRST_KNOWN: i16 = 0;
    type Response = DeleteGroupsResponse;
}

impl Response for DeleteGroupsResponse {
    type Request = DeleteGroupsRequest;
}
