//! Moves message sets from the brokers into the queues of the streams.
//!
//! ```text
//!       +---- LeaderlessPartitions: a fetch failed, or a new generation ----+
//!       v                                                                   |
//!  LeaderFinder ---> FetcherManager ---> FetcherThread, one or more per broker ---> ChunkQueue, one per stream
//!       |                                      |    ^                                   ^
//!  ClusterMetadata                     SimpleConsumer                                   |
//!                                              |                                        |
//!                                       ResponseSink ---> PartitionTopicInfo::enqueue --+
//! ```
//!
//! A fetcher requests only partitions whose queue has room, and pushing never blocks. So a stream that is not read
//! delays its own partitions only. The fetcher's [`FetchSession`](crate::net::FetchSession) leaves out of a request
//! what the broker already knows.
//!
//! Each phase of a fetch consumes the one before: `FetchPlan`, `PendingFetch`, `FetchOutcome`.
//!
//! - `leader_finder`: assigns partitions to the fetchers of their leaders
//! - `leaderless_partitions`: the partitions that wait for it
//! - `silent_brokers`: moves partitions away from brokers that do not respond
//! - `fetcher_manager`: starts and stops the fetchers
//! - `fetcher_thread`: the fetch loop, and the offsets where partitions begin and end
//! - `fetch_context`: the handles that these threads share
//! - `fetch_plan`: chooses the partitions of a request
//! - `pending_fetch`: sends the request, and returns its outcome
//! - `requested_partitions`: the partitions that wait for the response
//! - `response_sink`: checks and queues the message sets of the response
//! - `fetch_growth`: measures the response, to adapt the size of the next one
//! - `fetch_failure`: why a fetcher releases a partition
//! - `partition_topic_info`: the positions in one partition
//! - `fetch_position`: the next step of a fetcher for a partition
//! - `chunk_queue`: the bounded queue of a stream
//! - `queue_entry`: its entries
//! - `in_flight`: messages that were returned but not consumed
//! - `buffer_pool`: reuses the buffers of message sets
//!
//! Lock order: fetchers, partitions of a fetcher, positions of a partition, queue. None is held during I/O.
//! This layer does not know ZooKeeper, groups or streams, and parses only the outer entries of message sets.

mod buffer_pool;
mod chunk_queue;
mod fetch_context;
mod fetch_failure;
mod fetch_growth;
mod fetch_plan;
mod fetch_position;
mod fetcher_manager;
mod fetcher_thread;
mod in_flight;
mod leader_finder;
mod leaderless_partitions;
mod partition_topic_info;
mod pending_fetch;
mod queue_entry;
mod requested_partitions;
mod response_sink;
mod silent_brokers;

#[cfg(test)]
mod tests;

pub(crate) use buffer_pool::{BufferPool, PooledBuffer};
pub(crate) use chunk_queue::{Charge, ChunkQueue, Taken};
pub(crate) use fetch_context::FetchContext;
#[cfg(test)]
pub(crate) use fetch_plan::FetchPlan;
#[cfg(test)]
pub(crate) use fetch_position::FetchPosition;
pub(crate) use fetch_position::{StoppedAt, Verdict};
pub(crate) use fetcher_manager::{FetcherManager, Fetchers};
pub(crate) use in_flight::Gate;
pub(crate) use leaderless_partitions::LeaderlessPartitions;
pub(crate) use partition_topic_info::{MessageId, PartitionTopicInfo, ReadingEnd, Successor};
pub(crate) use queue_entry::{Chunk, Halt, QueueEntry};
#[cfg(test)]
pub(crate) use requested_partitions::RequestedPartitions;
