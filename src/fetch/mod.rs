//! Moves message sets from the brokers into the queues of the streams.
//!
//! ```text
//!       +---- LeaderlessPartitions: a fetch failed ----+
//!       v                                              |
//!  LeaderFinder ----------------------> Fetcher, one or more per broker <---> SimpleConsumer
//!       |                                              |
//!  ClusterMetadata                               ResponseSink
//!                                                      |
//!                   PartitionState <--- PartitionTopicInfo::enqueue ---> ChunkQueue, one per stream
//! ```
//!
//! A fetcher omits partitions that have messages and no room, and pushing never blocks. So a stream that is not read
//! delays its own partitions only.
//!
//! The classic design:
//!
//! - `fetcher_manager`: starts and stops the leader finder
//! - `leader_finder`: gives each partition to the fetcher of its leader
//! - `leaderless_partitions`: the partitions that wait for it
//! - `fetcher_thread`: the fetch loop
//! - `partition`: the offsets and rules of one partition
//! - `partition_topic_info`: shares that state between threads
//! - `chunk_queue`: the bounded queue of a stream
//!
//! The parts of a fetcher:
//!
//! - `fetch_context`: the handles that all fetchers share
//! - `fetch_round`: its partitions, and the next request for them
//! - `gap_checks`: finds out why responses are empty
//! - `leader_connection`: the requests that it can send
//! - `lookups`: requests where partitions start, and compares the logs of leaders
//! - `log_checks`: checks topic ids and leader epochs
//! - `response_sink`: checks and queues the message sets of a response
//!
//! Refinements:
//!
//! - `buffer_pool`: reuses the buffers of message sets
//! - `in_flight`: messages that were returned but not consumed
//! - `reminders`: repeats reports
//! - `room`: the limits of a queue, and the turns of its partitions
//! - `leader_finder/silent_brokers`: moves partitions away from brokers that do not respond, and reports quotas
//! - `unpack_ahead`: a fetcher without room decompresses for the streams
//!
//! This layer sends no request to ZooKeeper or to a group's coordinator, and reaches a stream only through its queue.
//! It verifies the offsets and checksums of message sets, and records where their uncompressed messages begin.

mod buffer_pool;
mod chunk_queue;
mod fetch_context;
mod fetch_round;
mod fetcher_manager;
mod fetcher_thread;
mod gap_checks;
mod in_flight;
mod leader_connection;
mod leader_finder;
mod leaderless_partitions;
mod log_checks;
mod lookups;
mod partition;
mod partition_topic_info;
mod reminders;
mod response_sink;
mod room;
mod unpack_ahead;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use buffer_pool::BufferPool;
pub(crate) use chunk_queue::{Charge, Chunk, ChunkQueue, Halt, QueueEntry, Taken};
pub(crate) use fetch_context::FetchContext;
pub(crate) use fetcher_manager::{FetcherManager, Fetchers};
pub(crate) use in_flight::Gate;
pub(crate) use leaderless_partitions::LeaderlessPartitions;
pub(crate) use partition::{
    MessageId, OffsetRanges, PartitionState, Progress, StoppedAt, Successor,
};
pub(crate) use partition_topic_info::PartitionTopicInfo;
pub(crate) use unpack_ahead::{Offer, Offers};
#[cfg(test)]
pub(crate) use {
    buffer_pool::PooledBuffer,
    fetch_round::FetchRound,
    fetcher_thread::Fetcher,
    leader_connection::{LeaderConnection, TopicIds},
    partition::{Next, Ticket},
    reminders::due_reminders,
};
