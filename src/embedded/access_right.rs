//! The rights that the brokers can deny, as Kafka's ACLs do.

use std::collections::BTreeSet;

use crate::error::ErrorCode;

/// A right on a topic or a group, for [`set_denied`](crate::embedded::EmbeddedCluster::set_denied).
///
/// In Kafka, READ, WRITE and DELETE each imply DESCRIBE. So a client without DESCRIBE has none of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum AccessRight {
    /// Fetch the messages of a topic, and commit or delete offsets for it.
    ReadTopic,
    /// See a topic, the ends of its logs, and the offsets of groups for it.
    DescribeTopic,
    /// Join a group, and commit its offsets. A client without this right also lacks DELETE.
    ReadGroup,
    /// See the coordinator, members and offsets of a group. The list of all groups needs no right.
    DescribeGroup,
}

/// The rights that all clients lack, each with the name of its topic or group.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeniedRights(BTreeSet<(AccessRight, String)>);

impl DeniedRights {
    pub(crate) fn set(&mut self, right: AccessRight, name: &str, is_denied: bool) {
        let entry = (right, name.to_owned());
        if is_denied {
            self.0.insert(entry);
        } else {
            self.0.remove(&entry);
        }
    }

    /// Fails with Kafka's code if clients lack the right. With `hides_topics`, a topic without DESCRIBE is unknown.
    pub(crate) fn check(
        &self,
        right: AccessRight,
        name: &str,
        hides_topics: bool,
    ) -> Result<(), ErrorCode> {
        use AccessRight::{DescribeGroup, DescribeTopic, ReadGroup, ReadTopic};
        let (implied, code) = match right {
            ReadTopic | DescribeTopic => (DescribeTopic, ErrorCode::TopicAuthorizationFailed),
            ReadGroup | DescribeGroup => (DescribeGroup, ErrorCode::GroupAuthorizationFailed),
        };
        let lacks = |right| self.0.iter().any(|it| it.0 == right && it.1 == name);
        if hides_topics && implied == DescribeTopic && lacks(implied) {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        if lacks(right) || lacks(implied) {
            return Err(code);
        }
        Ok(())
    }
}
