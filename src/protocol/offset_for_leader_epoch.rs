//! The OffsetForLeaderEpoch request (KIP-101, KIP-279, KIP-320).

use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, Item, fields};
use crate::protocol::reader::Reader;
use crate::protocol::replica::Replica;
use crate::protocol::writer::Writer;

fields! {
    /// Requests the end offsets of leader epochs. Versions 0 to 3.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetForLeaderEpochRequest {
        pub(crate) replica: Replica where version >= 3,
        pub(crate) partitions: Vec<EpochOfPartition>,
    }

    /// One partition of an [`OffsetForLeaderEpochRequest`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct EpochOfPartition of TopicPartition {
        /// The epoch that the leader must have. `None` accepts any.
        pub(crate) current_leader_epoch: Option<i32> where version >= 2,
        pub(crate) leader_epoch: i32,
    }
}

fields! {
    /// The response to an [`OffsetForLeaderEpochRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct OffsetForLeaderEpochResponse {
        /// How long a quota delayed the response. `None` before version 2.
        pub(crate) throttle_time: Option<Duration> where version >= 2,
        pub(crate) partitions: Vec<EpochEndOffset>,
    }
}

/// The end offset of a leader epoch in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EpochEndOffset {
    pub(crate) topic_partition: TopicPartition,
    pub(crate) error: Option<ErrorCode>,
    /// The latest epoch in the log up to the requested one. `None` if unknown, and in version 0.
    pub(crate) leader_epoch: Option<i32>,
    /// The offset after the last message of that epoch. `None` if unknown.
    pub(crate) end_offset: Option<i64>,
}

/// Unlike in other responses, the error code comes before the partition.
impl Item for EpochEndOffset {
    fn write_all(items: &[Self], _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        // A response may contain a topic more than once, so each partition gets its own group.
        body.array("topics", items, |body, item| {
            body.string("topic", item.topic_partition.topic())?;
            body.count("partitions", 1)?;
            item.error.write("error", body)?;
            body.i32(item.topic_partition.partition());
            if body.version >= 1 {
                item.leader_epoch.write("leader_epoch", body)?;
            }
            item.end_offset.write("end_offset", body)
        })
    }

    fn read_all(_: &'static str, body: &mut Reader<'_>) -> Result<Option<Vec<Self>>, DecodeError> {
        let mut items = Vec::new();
        for _ in 0..body.length("topics")? {
            let topic = body.string("topic")?;
            for _ in 0..body.length("partitions")? {
                let error = Field::read("error", body)?;
                let partition = body.i32("partition")?;
                items.push(Self {
                    topic_partition: TopicPartition::new(topic.as_str(), partition),
                    error,
                    leader_epoch: match body.version {
                        0 => None,
                        _ => Field::read("leader_epoch", body)?,
                    },
                    end_offset: Field::read("end_offset", body)?,
                });
            }
        }
        Ok(Some(items))
    }
}
