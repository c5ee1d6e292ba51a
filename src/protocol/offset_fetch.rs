//! The OffsetFetch request.

use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, Item, fields};
use crate::protocol::reader::Reader;
use crate::protocol::request::Request;
use crate::protocol::writer::Writer;

/// Requests offsets of a group. Version 0 reads them from ZooKeeper, versions 1 to 3 from Kafka.
///
/// In Kafka, only the coordinator of the group has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetFetchRequest {
    /// The name of the group.
    pub group: String,
    /// The partitions. `None` requests all partitions with an offset, from version 2 on.
    pub partitions: Option<Vec<TopicPartition>>,
}

/// An [`OffsetFetchRequest`] on the wire. Programs build that type with literals, so it cannot gain a field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FullOffsetFetchRequest {
    pub(crate) group: String,
    pub(crate) partitions: Option<Vec<TopicPartition>>,
    /// Whether an offset in an open transaction causes an error (KIP-447). From version 7 on.
    pub(crate) require_stable: bool,
}

fields! {
    /// The response to an [`OffsetFetchRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct OffsetFetchResponse {
        /// How long a quota delayed the response. `None` before version 3.
        pub throttle_time: Option<Duration> where version >= 3,
        /// The partitions, in the broker's order. Some may be missing if `error` is set.
        pub partitions: Vec<FetchedOffset>,
        /// The error of the whole group. From version 2 on.
        pub error: Option<ErrorCode> where version >= 2,
    }

    /// The offset of one partition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[non_exhaustive]
    pub struct FetchedOffset of TopicPartition {
        /// The offset of the next message to consume. `None` after an error, or if none was committed.
        ///
        /// In version 0, a missing offset is the error [`ErrorCode::UnknownTopicOrPartition`].
        pub offset: Option<i64>,
        /// The leader epoch of the message before the offset (KIP-320).
        pub(crate) leader_epoch: Option<i32> where version >= 5,
        /// The text stored with the offset.
        pub metadata: Option<String>,
        /// The error of the partition.
        pub error: Option<ErrorCode>,
    }
}

impl Field for FullOffsetFetchRequest {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.string("group", &self.group)?;
        if self.partitions.is_none() && body.version < 2 {
            return Err(EncodeError::Inexpressible {
                api: Self::API,
                version: body.version,
                field: "all partitions",
            });
        }
        self.partitions.write("partitions", body)?;
        if body.version >= 7 {
            self.require_stable.write("require_stable", body)?;
        }
        body.tags();
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let group = body.string("group")?;
        let partitions = TopicPartition::read_all("partitions", body)?;
        let request = Self {
            group,
            // Before version 2, null means none.
            partitions: partitions.or((body.version < 2).then(Vec::new)),
            require_stable: body.version >= 7 && Field::read("require_stable", body)?,
        };
        body.tags().map(|()| request)
    }
}
