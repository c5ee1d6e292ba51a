//! Moves message sets from the brokers into the queues of the streams.
//!
//! ```text
//!       +---- LeaderlessPartitions: a fetch failed ----+
//!       v                                              |
//!  LeaderFinder ----------------------> Fetcher, one or more per broker <---> SimpleConsumer
//!       |                                              |
//!  ClusterMetadata                                     +---> ChunkQueue, one per stream
//! ```
//!
//! A fetcher omits partitions that have messages and no room, and pushing never blocks. So a stream that is not read
//! delays its own partitions only. If a set has no room, because it exceeds its reservation or another fetcher has
//! taken that after a second, the fetcher drops it and fetches it again.
//!
//! - `fetcher_manager`: starts and stops the leader finder, and passes it the partitions
//! - `leaders`: the leader finder, which gives each partition to the fetcher of its leader
//! - `fetcher_thread`: the fetch loop
//! - `scaling`: further fetchers for a distant broker with a backlog
//! - `request`: the partitions of a fetcher, and the next request for them
//! - `response`: checks the message sets of a response
//! - `checks`: the requests between two fetches, for start offsets, topic ids, leader epochs and gaps
//! - `fetch_context`: the handles that all fetchers share
//! - `fetch_failure`: why a partition returns to the leader finder
//!
//! The layer `queue` defines *room* and *turn*, and `request::fetcher_partitions` the states of a partition. The other
//! terms are:
//!
//! - *backlog*: the unfetched messages of a partition, or a partition that has some
//! - *cycle*: one request of a fetcher, from its plan to its response
//! - *line*: the partitions of a fetcher that wait for room in one queue
//! - *rank*: the number that orders a line and a request. A partition gets the highest one after its turn
//! - *idle*: at the end of its log. The fetch session repeats its *standing* request
//! - *omitted*: not in a request, for lack of room
//! - *proof*: the separate fetches which show that a log ends with a gap
//! - *full request*: names all partitions, and so begins a new fetch session
//! - *lookup*: a request for offsets, epochs or topic ids, between two fetches
//! - *further fetcher*: an additional one for a distant broker
//!
//! This layer sends no request to a group's coordinator. It reaches ZooKeeper only through `ClusterMetadata`, which
//! reads brokers, topics and leaders there, so the leader finder can wait for ZooKeeper.
//!
//! It reaches a stream only through the layer `queue`: it fills the stream's queue, and decompresses the batches that
//! the stream has put into `Offers`.

mod checks;
mod fetch_context;
mod fetch_failure;
mod fetcher_manager;
mod fetcher_thread;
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
pub(crate) use leaders::LeaderlessPartitions;
#[cfg(test)]
pub(crate) use leaders::due_reminders;
#[cfg(test)]
pub(crate) use request::FetcherPartitions;
