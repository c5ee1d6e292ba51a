//! Keeps the names of earlier releases, as adapters on the present API.
//!
//! ```text
//!  lib.rs, net, embedded --- re-export ---> deprecated --- calls ---> consumer, stream, group, admin
//! ```
//!
//! - `root`, `embedded`: the names that these public modules re-export
//! - `connector`, `message_stream`, `events`: methods of present types
//! - `batches`, `poller`: other ways to call `next_batch`
//! - `bounded_stream`, `bounded_partition`: a job that covers its own partitions, and its report
//! - `decoder`, `decoded_stream`, `message_and_metadata`: an iterator over decoded messages
//! - `offset_store`: a store of the application, under the committer
//! - `cluster_view`: a copy of the metadata, which `net` re-exports
//! - `delete_group`: a call of `GroupAdmin`
//! - `unwind_safety`: traits that the types had by their fields

mod batches;
mod bounded_partition;
mod bounded_stream;
pub(crate) mod cluster_view;
mod connector;
mod decoded_stream;
mod decoder;
mod delete_group;
#[cfg(feature = "embedded")]
pub(crate) mod embedded;
mod events;
mod message_and_metadata;
mod message_stream;
mod offset_store;
mod poller;
pub(crate) mod root;
mod unwind_safety;
