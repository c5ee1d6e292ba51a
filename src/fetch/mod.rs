//! Moves message sets from the brokers into the queues of the streams.
//!
//! ```text
//!       +---- LeaderlessPartitions: a fetch failed, or a new generation ----+
//!       v                                                                   |
//!  LeaderFinder ---> FetcherManager ---> FetcherThread, one or more per broker ---> ChunkQueue, one per stream
//!       |                                      |    ^                                   ^
//!  ClusterMetadata                     SimpleConsumer                                   |
//!                                              |                                        |
//!                                       FetchAnswers ---> PartitionTopicInfo::enqueue --+
//! ```
//!
//! A fetcher requests only partitions whose queue has room, and pushing never blocks. So a stream that is not read
//! delays its own partitions only. The fetcher's [`FetchSession`](crate::net::FetchSession) leaves out of a request
//! what the broker already knows.
//!
//! A fetcher also requests the offsets where partitions begin (`auto.offset.reset`) and end (`stop.at.end`).
//! `SilentBrokers` moves the partitions of a broker that does not respond once they have another leader.
//!
//! Lock order: fetchers, partitions of a fetcher, positions of a partition, queue. None is held during I/O.
//! This layer does not know ZooKeeper, groups or streams, and parses only the outer entries of message sets.

mod buffer_pool;
mod chunk_queue;
mod consumed_marks;
mod fetch_position;
mod in_flight;
mod partition_topic_info;
mod queue_entry;
mod skipped_entry;

mod fetch_answers;
mod fetch_failure;
mod fetcher_manager;
mod fetcher_thread;
mod leader_finder;
mod leaderless_partitions;
mod missing_offset;
mod requested_partitions;
mod silent_brokers;

#[cfg(test)]
mod tests;

pub(crate) use buffer_pool::{BufferPool, PooledBuffer};
pub(crate) use chunk_queue::{Charge, ChunkQueue, Taken};
#[cfg(test)]
pub(crate) use fetch_answers::FetchAnswers;
#[cfg(test)]
pub(crate) use fetch_answers::FetchPlan;
#[cfg(test)]
pub(crate) use fetch_position::FetchPosition;
pub(crate) use fetch_position::{StoppedAt, Verdict};
pub(crate) use fetcher_manager::FetcherManager;
pub(crate) use fetcher_thread::FetchContext;
pub(crate) use in_flight::Gate;
pub(crate) use leaderless_partitions::LeaderlessPartitions;
pub(crate) use partition_topic_info::{MessageId, PartitionTopicInfo, ReadingEnd, Successor};
pub(crate) use queue_entry::{BadEntry, Chunk, Halt, QueueEntry};
#[cfg(test)]
pub(crate) use requested_partitions::RequestedPartitions;
