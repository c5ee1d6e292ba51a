//! Plans the next request of a fetcher.
//!
//! ```text
//!  FetchRound ---> Lines, one per queue ---> RequestBuilder ---> FetchRequest
//!       |
//!       +--------> IdlePartitions ---> FetchSession
//! ```
//!
//! - `fetch_round`: the partitions of a fetcher, from one request to its response
//! - `lines`: the order in which partitions get room
//! - `request_builder`: reserves the room, and chooses the wait
//! - `idle_partitions`: the partitions at the end of their logs

mod fetch_round;
mod idle_partitions;
mod lines;
mod request_builder;

pub(crate) use fetch_round::{FetchRound, PartitionResult, Plan};
pub(crate) use request_builder::RequestedPartition;
