//! The types of groups.

use std::fmt;

use crate::protocol::group::consumer_protocol::PROTOCOL_TYPE;

/// The protocol by which the members of a group coordinate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupType {
    /// Consumers that register in ZooKeeper.
    #[default]
    ZooKeeper,
    /// Consumers with Kafka's classic protocol, or offsets that never had members.
    Classic,
    /// Consumers with `group.protocol=consumer` (KIP-848).
    Consumer,
    /// Kafka Streams with `group.protocol=streams` (KIP-1071).
    Streams,
    /// Share consumers (KIP-932).
    Share,
    /// Other programs, by their protocol type, such as `connect` for the workers of Kafka Connect.
    Other(String),
}

impl GroupType {
    /// Returns whether the members own partitions and commit offsets.
    pub fn has_offsets(&self) -> bool {
        !matches!(self, Self::Share | Self::Other(_))
    }

    /// Returns the type of a group that DescribeGroups describes.
    pub(super) fn of_classic(protocol_type: &str) -> Self {
        match protocol_type {
            "" | PROTOCOL_TYPE => Self::Classic,
            other => Self::Other(other.to_owned()),
        }
    }

    /// Returns the type of a group that only ListGroups contains.
    pub(super) fn of_listed(protocol_type: &str) -> Self {
        match protocol_type {
            PROTOCOL_TYPE => Self::Consumer,
            "streams" => Self::Streams,
            "share" => Self::Share,
            other => Self::of_classic(other),
        }
    }
}

impl fmt::Display for GroupType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ZooKeeper => "zookeeper",
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Streams => "streams",
            Self::Share => "share",
            Self::Other(protocol_type) => protocol_type,
        })
    }
}
