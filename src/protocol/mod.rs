//! Encodes and decodes Kafka's requests, responses and message sets.
//!
//! ```text
//!  Request ----> Writer ----> frame ~~~~> broker
//!                                           |
//!  Response <--- Reader <---- frame <~~~~~~~+
//!     |
//!  MessageSet ----> EntryCursor ----> messages, decompressed and checked
//! ```
//!
//! - `field`: the table of fields, from which encoding and decoding follow
//! - `request`: what all requests and responses have in common, and their frames
//! - `reader`, `writer`: the fields of a frame, with a check of each length
//! - `decode_error`, `encode_error`: the field that failed, and why
//! - `fetch`, `fetch_metadata`, `fetch_stream`: Fetch, its sessions, and its response while it arrives
//! - `api_versions`, `find_coordinator`, `list_offsets`, `metadata`, `offset_commit`, `offset_fetch`,
//!   `offset_for_leader_epoch`, `produce`: the request of that name and its response
//! - `replica`: the kind of client that requests data
//! - `message_set`: messages in all formats and codecs
//!
//! Each request lists its supported versions; `net` chooses one for each broker. Sentinels (code 0, offset -1,
//! leader -1) become `Option` or an enum. This module opens no connections.

mod decode_error;
mod encode_error;
mod reader;
mod writer;

mod field;
mod request;

mod api_versions;
mod fetch;
mod fetch_metadata;
mod fetch_stream;
mod find_coordinator;
mod list_offsets;
mod metadata;
mod offset_commit;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod replica;

mod message_set;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use decode_error::DecodeError;
pub(crate) use reader::Reader;
#[cfg(feature = "embedded")]
pub(crate) use writer::Writer;

pub(crate) use request::Request;
#[cfg(any(test, feature = "embedded"))]
pub(crate) use request::RequestHeader;
pub(crate) use request::Response;
pub(crate) use request::request_frame;
#[cfg(any(test, feature = "embedded"))]
pub(crate) use request::response_frame;

pub use crate::config::IsolationLevel;
pub use api_versions::ApiVersion;
pub use api_versions::ApiVersionsRequest;
pub use api_versions::ApiVersionsResponse;
pub use fetch::AbortedTransaction;
pub use fetch::FetchPartition;
pub use fetch::FetchRequest;
pub use fetch::FetchResponse;
pub use fetch::FetchedPartition;
pub use fetch::PartitionHeader;
pub use fetch_metadata::FetchMetadata;
pub(crate) use fetch_stream::FIRST_WITH_ONE_MESSAGE;
pub(crate) use fetch_stream::FetchResponseHeader;
pub(crate) use fetch_stream::FetchSink;
pub(crate) use fetch_stream::read_fetch_response;
pub use find_coordinator::FindCoordinatorRequest;
pub use find_coordinator::FindCoordinatorResponse;
pub use list_offsets::ListOffsetsPartition;
pub use list_offsets::ListOffsetsRequest;
pub use list_offsets::ListOffsetsResponse;
pub use list_offsets::OffsetTime;
pub use list_offsets::PartitionOffsets;
pub use metadata::MetadataRequest;
pub use metadata::MetadataResponse;
pub use metadata::PartitionMetadata;
pub use metadata::TopicMetadata;
pub use offset_commit::CommittedOffset;
pub use offset_commit::OffsetCommitPartition;
pub use offset_commit::OffsetCommitRequest;
pub use offset_commit::OffsetCommitResponse;
pub use offset_fetch::FetchedOffset;
pub use offset_fetch::OffsetFetchRequest;
pub use offset_fetch::OffsetFetchResponse;
pub(crate) use offset_for_leader_epoch::EpochEndOffset;
pub(crate) use offset_for_leader_epoch::EpochOfPartition;
pub(crate) use offset_for_leader_epoch::OffsetForLeaderEpochRequest;
pub(crate) use offset_for_leader_epoch::OffsetForLeaderEpochResponse;
pub use produce::ProducePartition;
pub use produce::ProduceRequest;
pub use produce::ProduceResponse;
pub use produce::ProducedPartition;
pub use produce::RequiredAcks;
pub use replica::Replica;

pub(crate) use message_set::AbortedTransactions;
pub(crate) use message_set::Arrival;
pub(crate) use message_set::Checked;
pub use message_set::Codec;
pub(crate) use message_set::ConversionError;
pub use message_set::CorruptMessage;
pub use message_set::CorruptReason;
pub(crate) use message_set::Entry;
pub(crate) use message_set::EntryCursor;
pub(crate) use message_set::EntryHead;
pub use message_set::Header;
pub use message_set::Headers;
pub use message_set::MessageAndOffset;
pub use message_set::MessageFormat;
pub use message_set::MessageSet;
pub use message_set::MessageSetBuilder;
pub use message_set::Messages;
pub use message_set::NewMessage;
pub(crate) use message_set::OuterEntries;
#[cfg(test)]
pub(crate) use message_set::Outline;
pub(crate) use message_set::RawMessage;
pub(crate) use message_set::RawWrapper;
pub(crate) use message_set::SetEnd;
pub use message_set::Timestamp;
pub use message_set::TimestampType;
pub(crate) use message_set::convert;
#[cfg(feature = "embedded")]
pub(crate) use message_set::down_convert;
#[cfg(feature = "embedded")]
pub(crate) use message_set::rebuild;
#[cfg(feature = "embedded")]
pub(crate) use message_set::set_log_append_time;
pub(crate) use message_set::wide;
