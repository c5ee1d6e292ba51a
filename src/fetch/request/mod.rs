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
//! - `slots`: moves the partitions between these places. Partitions wait for room in `Lines`. At the end of their
//!   logs they stay in `IdlePartitions`, until a response or `queue::Changes` ends that
//! - `request_builder`: reserves the room, and chooses the wait
//! - `failed_lookups`: when a lookup is repeated
//! - `id_timer`: when topic ids need a check
//!
//! A request names no more backlogs than fit into `fetch.max.bytes`, so that the order of a broker's session does not
//! matter. If the broker cuts a response nevertheless, the partitions without messages move to the front.
//!
//! A *turn* is one message set. While a partition with a backlog waits for room, each other partition of its queue gets
//! at most two turns: one that is under way, and one more. Four rules keep that true during a fault:
//!
//! - A fetcher keeps others waiting for one second at most. Then they pass its waiting partitions, and may use the room
//!   that it has reserved. A partition that was passed may exceed `queued.max.message.chunks` when its fetcher returns,
//!   and a late set that finds the queue full is fetched again.
//! - A failed lookup waits for a fetch. The fetches get as much time as the failure took, as long as they return
//!   messages.
//! - A request keeps its room while the fetcher checks the topic ids after a pause.
//! - After a failed request, the partitions without messages come first, and the one at which it broke comes last.
//!
//! On a thin link, each 4 KiB of a response restart the socket timeout, and bytes that no earlier response had restart
//! the timer of a job.

mod failed_lookups;
mod fetch_round;
mod id_timer;
mod place;
mod request_builder;
mod slots;

pub(crate) use fetch_round::{FetchRound, Plan};
pub(crate) use place::PartitionResult;
pub(crate) use request_builder::RequestedPartition;
