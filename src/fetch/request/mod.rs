//! Plans the next request of a fetcher.
//!
//! ```text
//!  FetchRound ---> Slots ---> Lines, one per queue ---> RequestBuilder ---> FetchRequest
//!                    |
//!                    +------> IdlePartitions ---> FetchSession
//! ```
//!
//! - `fetch_round`: chooses the partitions of a request, and records their results
//! - `place`: where a partition can be in a round
//! - `slots`: moves the partitions between these places
//! - `lines`: the partitions of this fetcher that wait for room
//! - `idle_partitions`: the partitions at the end of their logs, until a response or `queue::Changes` ends that
//! - `request_builder`: reserves the room, and chooses the wait
//! - `failed_lookups`: when a lookup is repeated
//! - `id_timer`: when topic ids need a check

mod failed_lookups;
mod fetch_round;
mod id_timer;
mod idle_partitions;
mod lines;
mod place;
mod request_builder;
mod slots;

pub(crate) use fetch_round::{FetchRound, Plan};
pub(crate) use place::PartitionResult;
pub(crate) use request_builder::RequestedPartition;
