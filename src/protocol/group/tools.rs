//! The requests of tools that list, describe and delete groups, and their responses.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::offset_commit::CommittedOffset;

/// The state of a group without members, in all types of groups.
pub(crate) const EMPTY: &str = "Empty";

/// The state of an unknown group, and of all groups without the classic protocol.
pub(crate) const DEAD: &str = "Dead";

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

    /// Requests the members of groups with `group.protocol=consumer` (KIP-848) from their coordinator.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ConsumerGroupDescribeRequest {
        pub(crate) groups: Vec<String>,
        pub(crate) include_authorized_operations: bool,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ConsumerGroupDescribeResponse {
        pub(crate) throttle_time: Duration,
        pub(crate) groups: Vec<DescribedConsumerGroup>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribedConsumerGroup {
        /// [`ErrorCode::GroupIdNotFound`] also for a group of another type.
        pub(crate) error: Option<ErrorCode>,
        pub(crate) error_message: Option<String>,
        pub(crate) group: String,
        pub(crate) state: String,
        pub(crate) group_epoch: i32,
        pub(crate) assignment_epoch: i32,
        pub(crate) assignor: String,
        pub(crate) members: Vec<DescribedConsumer>,
        pub(crate) authorized_operations: i32,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribedConsumer {
        pub(crate) member: String,
        pub(crate) instance_id: Option<String>,
        pub(crate) rack: Option<String>,
        pub(crate) member_epoch: i32,
        pub(crate) client_id: String,
        pub(crate) host: String,
        pub(crate) topics: Vec<String>,
        /// Null or empty without a regular expression.
        pub(crate) regex: Option<String>,
        pub(crate) assignment: ConsumerAssignment,
        pub(crate) target_assignment: ConsumerAssignment,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ConsumerAssignment {
        pub(crate) topics: Vec<AssignedTopic>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct AssignedTopic {
        pub(crate) topic_id: Uuid,
        pub(crate) topic: String,
        pub(crate) partitions: Vec<i32>,
    }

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

    /// Deletes offsets of topics that no member subscribes to.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetDeleteRequest {
        pub(crate) group: String,
        pub(crate) partitions: Vec<TopicPartition>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetDeleteResponse {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) throttle_time: Duration,
        pub(crate) partitions: Vec<CommittedOffset>,
    }
}
