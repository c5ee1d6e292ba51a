//! The ConsumerGroupDescribe request.

use std::ops::RangeInclusive;
use std::time::Duration;

use uuid::Uuid;

use crate::error::ErrorCode;
use crate::protocol::field::fields;
use crate::protocol::request::{Request, Response};

fields! {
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
}

impl Request for ConsumerGroupDescribeRequest {
    const API: &'static str = "ConsumerGroupDescribe";
    const IS_PROMPT: bool = true;
    const KEY: i16 = 69;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FIRST_FLEXIBLE: i16 = 0;
    type Response = ConsumerGroupDescribeResponse;
}

impl Response for ConsumerGroupDescribeResponse {
    type Request = ConsumerGroupDescribeRequest;
}
