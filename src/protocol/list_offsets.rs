//! The ListOffsets request.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, Item, fields, numbers, read_groups, write_groups};
use crate::protocol::reader::Reader;
use crate::protocol::replica::Replica;
use crate::protocol::request::Request;
use crate::protocol::writer::Writer;

fields! {
    /// Requests offsets by time. Versions 0 to 8.
    ///
    /// Version 0 ("Offset" in Kafka 0.8) returns the start offsets of segment files *before* a time. From version 1 on, the
    /// response contains the first message *at or after* the time.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct ListOffsetsRequest {
        /// The kind of client. For consumers, the latest offset is the high watermark.
        pub replica: Replica,
        /// Whether the latest offset is before the first open transaction. From version 2 on.
        pub isolation: IsolationLevel where version >= 2,
        /// The partitions.
        pub partitions: Vec<ListOffsetsPartition>,
    }

    /// One partition of a [`ListOffsetsRequest`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ListOffsetsPartition of TopicPartition {
        /// The expected epoch of the leader (KIP-320). `None` accepts any. From version 4 on.
        pub current_leader_epoch: Option<i32> where version >= 4,
        /// The time to search for.
        pub time: OffsetTime,
        /// The maximum number of offsets to return. Always one from version 1 on.
        pub max_offsets: i32 where version == 0 else 1,
    }

    /// The response to a [`ListOffsetsRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct ListOffsetsResponse {
        /// How long a quota delayed the response. `None` before version 2.
        pub throttle_time: Option<Duration> where version >= 2,
        /// The partitions, in the broker's order.
        pub partitions: Vec<PartitionOffsets>,
    }
}

/// A position in a log, by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OffsetTime {
    /// The first offset in the log.
    Earliest,
    /// The offset of the next message.
    Latest,
    /// Milliseconds since 1970. Version 0 searches by the time of segment files.
    Timestamp(i64),
}

numbers! {
    OffsetTime as i64: OffsetTime::to_wire, OffsetTime::from_wire;
}

/// The offsets of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// The error of the partition.
    pub error: Option<ErrorCode>,
    /// The timestamp of the message at the offset, in milliseconds since 1970.
    ///
    /// `None` for [`OffsetTime::Earliest`] and [`OffsetTime::Latest`], if no message was found, and in version 0.
    pub timestamp: Option<i64>,
    /// The offsets, highest first. Can be empty without an error. At most one from version 1 on.
    pub offsets: Vec<i64>,
    /// The epoch of the leader that wrote the message (KIP-320). `None` if unknown, and before version 4.
    pub leader_epoch: Option<i32>,
}

impl PartitionOffsets {
    /// The first offset. `None` if there is none or it is negative.
    pub fn offset(&self) -> Option<i64> {
        self.offsets.first().copied().filter(|offset| *offset >= 0)
    }
}

impl ListOffsetsRequest {
    /// The versions for times and for the ends of logs. Later ones add only special times.
    pub(crate) const USUAL_VERSIONS: RangeInclusive<i16> = 0..=5;

    /// The versions that know [`OffsetTime::MAX_TIMESTAMP`].
    pub(crate) const MAX_TIMESTAMP_VERSIONS: RangeInclusive<i16> = 7..=*Self::VERSIONS.end();

    /// The versions that know [`OffsetTime::EARLIEST_LOCAL`].
    pub(crate) const LOCAL_VERSIONS: RangeInclusive<i16> = 8..=*Self::VERSIONS.end();

    /// Adds a partition, of which the response contains a single offset.
    #[must_use]
    pub fn list(mut self, topic_partition: TopicPartition, time: OffsetTime) -> Self {
        self.partitions.push(ListOffsetsPartition {
            topic_partition,
            current_leader_epoch: None,
            time,
            max_offsets: 1,
        });
        self
    }
}

/// Version 0 has an array of offsets. Later versions have one offset with its timestamp, or -1.
impl Item for PartitionOffsets {
    fn write_all(items: &[Self], _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        write_groups(
            items,
            |it| &it.topic_partition,
            body,
            |item, body| {
                item.error.write("error", body)?;
                if body.version == 0 {
                    return item.offsets.write("offsets", body);
                }
                item.timestamp.write("timestamp", body)?;
                item.offset().write("offset", body)?;
                if body.version >= 4 {
                    item.leader_epoch.write("leader_epoch", body)?;
                }
                body.tags();
                Ok(())
            },
        )
    }

    fn read_all(_: &'static str, body: &mut Reader<'_>) -> Result<Option<Vec<Self>>, DecodeError> {
        read_groups(body, |topic_partition, body| {
            let mut partition = Self {
                topic_partition,
                error: Field::read("error", body)?,
                timestamp: None,
                offsets: Vec::new(),
                leader_epoch: None,
            };
            if body.version == 0 {
                partition.offsets = Field::read("offsets", body)?;
                return Ok(partition);
            }
            partition.timestamp = Field::read("timestamp", body)?;
            partition
                .offsets
                .extend(Option::<i64>::read("offset", body)?);
            if body.version >= 4 {
                partition.leader_epoch = Field::read("leader_epoch", body)?;
            }
            body.tags()?;
            Ok(partition)
        })
    }
}

impl OffsetTime {
    /// The record with the largest timestamp (KIP-734).
    pub(crate) const MAX_TIMESTAMP: Self = Self::Timestamp(-3);

    /// The first offset that the broker reads from its own disk, not from tiered storage (KIP-405).
    pub(crate) const EARLIEST_LOCAL: Self = Self::Timestamp(-4);

    fn from_wire(time: i64) -> Self {
        match time {
            -1 => Self::Latest,
            -2 => Self::Earliest,
            time => Self::Timestamp(time),
        }
    }

    fn to_wire(self) -> i64 {
        match self {
            Self::Latest => -1,
            Self::Earliest => -2,
            Self::Timestamp(time) => time,
        }
    }
}
