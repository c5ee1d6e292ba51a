//! Keeps the names of earlier releases, as adapters on the present API.
//!
//! ```text
//!  lib.rs, net, embedded --- re-export ---> deprecated --- calls ---> consumer, stream, group, admin
//! ```
//!
//! - `connector`, `message_stream`, `events`: methods of present types
//! - `batches`, `poller`: other ways to call `next_batch`
//! - `bounded_stream`, `bounded_partition`: a job that covers its own partitions, and its report
//! - `decoder`, `decoded_stream`, `message_and_metadata`: an iterator over decoded messages
//! - `offset_store`: a store of the application, under the committer
//! - `cluster_view`: a copy of the metadata
//! - `delete_group`: a call of `GroupAdmin`
//! - `embedded`: former names of faults and events
//! - `unwind_safety`: traits that the types had by their fields
//!
//! Only the re-exports are hidden. Rustdoc omits the auto traits of a hidden type, which the tests must list.

mod batches;
mod bounded_partition;
mod bounded_stream;
mod cluster_view;
mod connector;
mod decoded_stream;
mod decoder;
mod delete_group;
#[cfg(feature = "embedded")]
mod embedded;
mod events;
mod message_and_metadata;
mod message_stream;
mod offset_store;
mod poller;
mod unwind_safety;

pub use batches::Batches;
pub use bounded_partition::{BoundedOutcome, BoundedPartition};
pub use bounded_stream::BoundedStream;
pub use cluster_view::{ClusterView, PartitionView, TopicView};
pub use decoded_stream::DecodedStream;
pub use decoder::{
    BytesDecoder, Decoder, DecoderError, IntegerDecoder, LongDecoder, ShortDecoder, StringDecoder,
};
pub use delete_group::delete_group;
#[cfg(feature = "embedded")]
pub use embedded::AnswerFault;
pub use message_and_metadata::MessageAndMetadata;
pub use message_stream::MessageRef;
pub use offset_store::{OffsetCall, OffsetStore, OffsetStoreError};
pub use poller::Poller;
