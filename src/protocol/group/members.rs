//! The requests of the members of a group, and their responses.

use std::time::Duration;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::protocol::field::fields;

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
