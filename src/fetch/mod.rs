//! Moves message sets from the brokers into the queues of the streams.
//!
//! ```text
//!       +---- LeaderlessPartitions: a fetch failed ----+
//!       v                                              |
//!  LeaderFinder ----------------------> Fetcher, one or more per broker <---> SimpleConsumer
//!       |                                              |
//!  ClusterMetadata                               ResponseSink ---> ChunkQueue, one per stream
//! ```
//!
//! A fetcher omits partitions that have messages and no room, and pushing never blocks. So a stream that is not read
//! delays its own partitions only. If a set has no room, because it exceeds its reservation or another fetcher has taken
//! that after a second, the fetcher drops it and fetches it again.
//!
//! - `fetcher_manager`: starts and stops the leader finder
//! - `leaders`: the leader finder, which gives each partition to the fetcher of its leader
//! - `fetcher_thread`: the fetch loop
//! - `scaling`: further fetchers for a distant broker with a backlog
//! - `request`: the partitions of a fetcher, and the next request for them
//! - `response`: checks and queues the message sets of a response
//! - `checks`: the requests between two fetches, for start offsets, topic ids, leader epochs and gaps
//! - `fetch_context`: the handles that all fetchers share
//! - `fetch_failure`: why a partition returns to the leader finder
//! - `leader_connection`: the requests that a fetcher can send
//!
//! This layer sends no request to ZooKeeper or to a group's coordinator. It reaches a stream only through the layer
//! `queue`: it fills the stream's queue, and decompresses the batches that the stream has put into `Offers`.
//!
//! A message reaches the application in this way:
//!
//! 1. The fetcher reserves room in the queues, and omits partitions that get none, so a slow stream delays only its own
//!    partitions.
//! 2. It reads each message set into a buffer of the pool, and checks offsets and checksums while the bytes are in the
//!    CPU's cache. For uncompressed messages of formats 0 and 1, it also keeps hints, so that the stream need not read
//!    their headers.
//! 3. It moves the fetch offset and queues the set under one lock. A set of more than about 1 MiB is queued in parts,
//!    so that the stream can start early. A set that arrives slowly gets a part every 250 ms.
//! 4. `MessageStream` decompresses in the thread of the application, except for batches that a fetcher has unpacked
//!    while it waited for room.

mod checks;
mod fetch_context;
mod fetch_failure;
mod fetcher_manager;
mod fetcher_thread;
mod leader_connection;
mod leaders;
mod request;
mod response;
mod scaling;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use fetch_context::FetchContext;
pub(crate) use fetcher_manager::{FetcherManager, Fetchers};
#[cfg(test)]
pub(crate) use fetcher_thread::Fetcher;
#[cfg(test)]
pub(crate) use leader_connection::{LeaderConnection, TopicIds};
pub(crate) use leaders::LeaderlessPartitions;
#[cfg(test)]
pub(crate) use leaders::due_reminders;
#[cfg(test)]
pub(crate) use request::FetchRound;
