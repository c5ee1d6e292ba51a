//! The Heartbeat request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
    /// Restarts the session timeout of a member.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct HeartbeatRequest {
        pub(crate) group: String,
        pub(crate) generation: i32,
        pub(crate) member: String,
        pub(crate) instance: Option<String> where version >= 3,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct HeartbeatResponse {
        pub(crate) throttle_time: Duration where version >= 1,
        pub(crate) error: Option<ErrorCode>,
    }
}

impl Request for HeartbeatRequest {
    const API: &'static str = "Heartbeat";
    const IS_PROMPT: bool = true;
    const KEY: i16 = 12;
    const VERSIONS: RangeInclusive<i16> = 3..=3;
    const FIRST_KNOWN: i16 = 0;
    type Response = HeartbeatResponse;
}

impl Response for HeartbeatResponse {
    type Request = HeartbeatRequest;
}
