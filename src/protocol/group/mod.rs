//! The requests of groups that a broker coordinates. Our members send the versions of Kafka 2.4 and later.
//!
//! ```text
//!  JoinGroup (subscription) ---> SyncGroup (assignment) ---> Heartbeat ... ---> LeaveGroup
//! ```
//!
//! - `join_group`, `sync_group`, `heartbeat`, `leave_group`: the request of that name and its response
//! - `list_groups`, `describe_groups`, `consumer_group_describe`, `delete_groups`, `offset_delete`: the requests of tools
//! - `consumer_protocol`: the subscriptions and assignments inside them

pub(crate) mod consumer_group_describe;
pub(crate) mod consumer_protocol;
pub(crate) mod delete_groups;
pub(crate) mod describe_groups;
mod heartbeat;
mod join_group;
mod leave_group;
pub(crate) mod list_groups;
pub(crate) mod offset_delete;
mod sync_group;

pub(crate) use heartbeat::HeartbeatRequest;
#[cfg(feature = "embedded")]
pub(crate) use heartbeat::HeartbeatResponse;
pub(crate) use join_group::{GroupProtocol, JoinGroupRequest, JoinGroupResponse, JoinedMember};
pub(crate) use leave_group::{LeaveGroupRequest, LeavingMember};
#[cfg(feature = "embedded")]
pub(crate) use leave_group::{LeaveGroupResponse, LeftMember};
#[cfg(feature = "embedded")]
pub(crate) use sync_group::SyncGroupResponse;
pub(crate) use sync_group::{MemberAssignment, SyncGroupRequest};
