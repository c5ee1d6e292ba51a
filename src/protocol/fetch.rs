//! The Fetch request.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::fetch_metadata::FetchMetadata;
use crate::protocol::fetch_stream::{ArrivingSet, FetchDecoder};
use crate::protocol::field::{Field, fields};
use crate::protocol::message_set::{AbortedTransaction, MessageSet};
use crate::protocol::reader::Reader;
use crate::protocol::replica::Replica;
use crate::protocol::request::begin_reading;
use crate::protocol::topic_table::TopicTable;
use crate::protocol::writer::Writer;

/// The versions that we send with the names of topics. Version 12 adds nothing for a consumer.
pub(crate) const FETCH_BY_NAME: RangeInclusive<i16> = 0..=11;

/// The first version that has the ids of topics in place of their names, from Kafka 3.1 on.
pub(crate) const FETCH_BY_ID: i16 = 13;

/// The highest version that this client supports.
///
/// To add one, follow version 13 in this file, offer it in `embedded/broker_version.rs`, and test its bytes as
/// `tests/fetch_by_id.rs` does.
pub(crate) const HIGHEST_FETCH: i16 = 13;

fields! {
    /// Requests messages. Versions 0 to 11.
    ///
    /// Begin with [`default`](Self::default), and set the fields that you need. Fields that the version lacks are
    /// ignored.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[non_exhaustive]
    pub struct FetchRequest {
        /// The ids that replace the names of topics, for the connector's fetchers. Takes no bytes itself.
        pub(crate) topics: Arc<TopicTable> where version >= 13,
        /// The kind of client. Default [`Replica::Consumer`].
        pub replica: Replica,
        /// How long the broker may wait for `min_bytes`. Zero requests an immediate response.
        pub max_wait: Duration,
        /// The number of bytes, over all partitions, to wait for.
        pub min_bytes: i32,
        /// The maximum number of bytes over all partitions. From version 3 on. Default 2,147,483,647.
        ///
        /// The response still contains one message if that is larger (KIP-74).
        pub max_bytes: i32 where version >= 3 else i32::MAX,
        /// Whether to return messages of open and aborted transactions. From version 4 on.
        pub isolation: IsolationLevel where version >= 4,
        /// The fetch session that the request belongs to. From version 7 on.
        pub metadata: FetchMetadata where version >= 7,
        /// The partitions to fetch, the most important first.
        pub partitions: Vec<FetchPartition>,
        /// The partitions to remove from the session. From version 7 on.
        pub forgotten: Vec<TopicPartition> where version >= 7,
        /// The consumer's rack, for which the broker can name a near replica (KIP-392). From version 11 on.
        pub rack: String where version >= 11,
    }

    /// One partition of a [`FetchResponse`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct FetchedPartition of TopicPartition {
        /// The error code and offsets of the partition.
        pub header: PartitionHeader,
        /// The messages, of which the last may be cut. Can be empty before the end of the log.
        pub message_set: MessageSet,
    }

    /// One partition of a [`FetchRequest`].
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct FetchPartition of TopicPartition {
        /// The expected epoch of the leader (KIP-320). `None` accepts any. From version 9 on.
        pub current_leader_epoch: Option<i32> where version >= 9,
        /// The first offset to fetch. The response may begin before it.
        pub fetch_offset: i64,
        @unused last_fetched_epoch: Option<i32> where version >= 12,
        /// The start of a follower's own log. `None` for consumers. From version 5 on.
        pub log_start_offset: Option<i64> where version >= 5,
        /// The maximum size of the message set. Up to version 2, the broker cuts the last message there.
        pub max_bytes: i32,
    }

    /// The state of a partition in a Fetch response. Fields that the version lacks are `None`.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct PartitionHeader in FetchedPartition {
        /// The error of the partition.
        pub error: Option<ErrorCode>,
        /// The offset after the last message that consumers can read. `None` after an error.
        pub high_watermark: Option<i64>,
        /// The offset of the first open transaction, or the high watermark if there is none. From version 4 on.
        pub last_stable_offset: Option<i64> where version >= 4,
        /// The first offset in the log. From version 5 on.
        pub log_start_offset: Option<i64> where version >= 5,
        /// The aborted transactions among the messages. Only with [`ReadCommitted`], from version 4 on.
        ///
        /// [`ReadCommitted`]: crate::protocol::IsolationLevel::ReadCommitted
        pub aborted_transactions: Option<Vec<AbortedTransaction>> where version >= 4,
        /// The id of a follower to fetch from instead (KIP-392). From version 11 on.
        pub preferred_read_replica: Option<i32> where version >= 11,
    }
}

impl PartitionHeader {
    /// Returns the offset up to which a consumer with this `isolation` can read the log.
    pub(crate) fn readable_end(&self, isolation: IsolationLevel) -> Option<i64> {
        match isolation {
            IsolationLevel::ReadCommitted => self.last_stable_offset.or(self.high_watermark),
            IsolationLevel::ReadUncommitted => self.high_watermark,
        }
    }
}

/// The response to a [`FetchRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchResponse {
    /// How long a quota delayed the response. `None` in version 0.
    pub throttle_time: Option<Duration>,
    /// The error of the whole request, such as an unknown session. From version 7 on.
    ///
    /// [`has_error`](Self::has_error) also checks the partitions.
    pub error: Option<ErrorCode>,
    /// The fetch session for the next request. `None` without a session, and before version 7.
    pub session_id: Option<i32>,
    /// The partitions, in the broker's order.
    pub partitions: Vec<FetchedPartition>,
}

impl Default for FetchRequest {
    fn default() -> Self {
        Self {
            topics: Arc::default(),
            replica: Replica::default(),
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes: i32::MAX,
            isolation: IsolationLevel::default(),
            metadata: FetchMetadata::default(),
            partitions: Vec::new(),
            forgotten: Vec::new(),
            rack: String::new(),
        }
    }
}

impl FetchRequest {
    /// Adds a partition.
    #[must_use]
    pub fn fetch(
        mut self,
        topic_partition: TopicPartition,
        fetch_offset: i64,
        max_bytes: i32,
    ) -> Self {
        self.partitions.push(FetchPartition {
            topic_partition,
            current_leader_epoch: None,
            fetch_offset,
            log_start_offset: None,
            max_bytes,
        });
        self
    }

    /// Reads the header of the response. Before version 3, each message set may have `max_set_bytes` bytes.
    pub(crate) fn begin_response(
        &self,
        version: i16,
        max_set_bytes: usize,
        body: &mut Reader<'_>,
    ) -> Result<FetchDecoder, DecodeError> {
        body.topics = (version >= FETCH_BY_ID).then(|| Arc::clone(&self.topics));
        begin_reading::<Self>(version, body)?;
        FetchDecoder::new(max_set_bytes, body)
    }
}

/// Without its request, a response has no table of topics, so each topic id is an alias.
impl Field for FetchResponse {
    fn write(&self, _: &'static str, body: &mut Writer) -> Result<(), EncodeError> {
        body.topics = (body.version >= FETCH_BY_ID).then(Arc::default);
        if body.version >= 1 {
            self.throttle_time.write("throttle_time", body)?;
        }
        if body.version >= 7 {
            self.error.write("error", body)?;
            body.i32(self.session_id.unwrap_or(0));
        }
        self.partitions.write("partitions", body)?;
        body.tags();
        Ok(())
    }

    fn read(_: &'static str, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        body.topics = (body.version >= FETCH_BY_ID).then(Arc::default);
        Self::collect(FetchDecoder::new(usize::MAX, body)?, body)
    }
}

impl FetchResponse {
    /// Returns whether the whole request or any of its partitions has failed.
    ///
    /// The field [`error`](Self::error) does not show the error of a partition, such as an offset outside its log.
    #[doc(alias = "hasError")]
    pub fn has_error(&self) -> bool {
        self.error.is_some() || self.partitions.iter().any(|it| it.header.error.is_some())
    }

    /// Reads all partitions.
    pub(crate) fn collect(
        mut decoder: FetchDecoder,
        body: &mut Reader<'_>,
    ) -> Result<Self, DecodeError> {
        let mut partitions = Vec::new();
        while let Some(partition) = decoder.next_partition(body)? {
            let mut set = ArrivingSet::default();
            decoder.read_part(body, &mut set, || false)?;
            partitions.push(FetchedPartition {
                topic_partition: partition.topic_partition,
                header: partition.header,
                message_set: MessageSet::from(set.bytes),
            });
        }
        Ok(Self {
            partitions,
            ..decoder.header
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_error_covers_the_request_and_each_partition() {
        let failed = Some(ErrorCode::OffsetOutOfRange);
        let partition = |number, error| FetchedPartition {
            topic_partition: TopicPartition::new("orders", number),
            header: PartitionHeader {
                error,
                ..PartitionHeader::default()
            },
            message_set: MessageSet::from(Vec::new()),
        };
        for (error, of_partition, expected) in [
            (None, None, false),
            (failed, None, true),
            (None, failed, true),
        ] {
            let response = FetchResponse {
                error,
                partitions: vec![partition(0, None), partition(1, of_partition)],
                ..FetchResponse::default()
            };
            assert_eq!(response.has_error(), expected, "{response:?}");
        }
    }
}
