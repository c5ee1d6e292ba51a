//! The table of all APIs.
//!
//! ```text
//! Name = key: Request => Response, versions, options;
//! ```
//!
//! Each option sets a constant of [`Request`].

use std::ops::RangeInclusive;

use crate::protocol::describe_configs::*;
use crate::protocol::group::*;
#[cfg(feature = "embedded")]
use crate::protocol::init_producer_id::*;
#[cfg(feature = "security")]
use crate::protocol::sasl::*;
use crate::protocol::*;

macro_rules! apis {
    ($(
        $(#[$cfg:meta])?
        $api:ident = $key:literal: $request:ident => $response:ident, $versions:expr $(, $option:ident = $value:literal)*;
    )+) => {$($(#[$cfg])? const _: () = {
        impl Request for $request {
            const API: &'static str = stringify!($api);
            const KEY: i16 = $key;
            const VERSIONS: RangeInclusive<i16> = $versions;
            $(apis!($option, $value);)*
            type Response = $response;
        }

        impl Response for $response {
            type Request = $request;
        }
    };)+};

    (prompt, $value:literal) => { const IS_PROMPT: bool = $value; };
    (known, $value:literal) => { const FIRST_KNOWN: i16 = $value; };
    (flexible, $value:literal) => { const FIRST_FLEXIBLE: i16 = $value; };
}

apis! {
    Produce = 0: ProduceRequest => ProduceResponse, 0..=7;
    Fetch = 1: FetchRequest => FetchResponse, 0..=HIGHEST_FETCH, flexible = 12;
    ListOffsets = 2: ListOffsetsRequest => ListOffsetsResponse, 0..=8, flexible = 6, prompt = true;
    Metadata = 3: MetadataRequest => MetadataResponse, 0..=10, flexible = 9, prompt = true;
    OffsetCommit = 8: FullCommitRequest => OffsetCommitResponse, 0..=6;
    OffsetFetch = 9: FullOffsetFetchRequest => OffsetFetchResponse, 0..=7, flexible = 6, prompt = true;
    FindCoordinator = 10: FindCoordinatorRequest => FindCoordinatorResponse, 0..=2, prompt = true;
    JoinGroup = 11: JoinGroupRequest => JoinGroupResponse, 5..=5, known = 0;
    Heartbeat = 12: HeartbeatRequest => HeartbeatResponse, 3..=3, known = 0, prompt = true;
    LeaveGroup = 13: LeaveGroupRequest => LeaveGroupResponse, 3..=3, known = 0, prompt = true;
    SyncGroup = 14: SyncGroupRequest => SyncGroupResponse, 3..=3, known = 0;
    DescribeGroups = 15: DescribeGroupsRequest => DescribeGroupsResponse, 0..=4, prompt = true;
    ListGroups = 16: ListGroupsRequest => ListGroupsResponse, 0..=4, flexible = 3, prompt = true;
    #[cfg(feature = "security")]
    SaslHandshake = 17: SaslHandshakeRequest => SaslHandshakeResponse, 0..=1;
    ApiVersions = 18: ApiVersionsRequest => ApiVersionsResponse, 0..=2, prompt = true;
    #[cfg(feature = "embedded")]
    InitProducerId = 22: InitProducerIdRequest => InitProducerIdResponse, 0..=1;
    OffsetForLeaderEpoch = 23: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse, 0..=3, prompt = true;
    DescribeConfigs = 32: DescribeConfigsRequest => DescribeConfigsResponse, 0..=1;
    #[cfg(feature = "security")]
    SaslAuthenticate = 36: SaslAuthenticateRequest => SaslAuthenticateResponse, 0..=1;
    DeleteGroups = 42: DeleteGroupsRequest => DeleteGroupsResponse, 0..=1;
    OffsetDelete = 47: OffsetDeleteRequest => OffsetDeleteResponse, 0..=0;
    ConsumerGroupDescribe = 69:
        ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse, 0..=0, flexible = 0, prompt = true;
}
