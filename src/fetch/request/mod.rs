//! Plans the next request of a fetcher.
//!
//! ```text
//!  FetcherPartitions ---> Slots ---> Lines, one per queue ---> RequestBuilder ---> FetchRequest
//!                           |
//!                           +------> IdlePartitions ---> FetchSession
//! ```
//!
//! - `fetcher_partitions`: chooses the partitions of a request, and records their results
//! - `slot_state`: where a partition can be in a round
//! - `slots`: moves the partitions between these states. Partitions wait for room in `Lines`. At the end of their
//!   logs they stay in `IdlePartitions`, until a response or `queue::Changes` ends that
//! - `line_order`: lets other streams go first after a message above `fetch.max.bytes`
//! - `request_builder`: reserves the room, and chooses the wait
//! - `failed_lookups`: when a lookup is repeated
//! - `id_timer`: when topic ids need a check
//!
//! A request names as many backlogs as fit into `fetch.max.bytes`, by their last message sets. A backlog that the
//! response passes over keeps its rank and its turn. If it was the first, its next request is a full one, which sets
//! the order of the broker's session (KAFKA-12330). So it becomes the first of a response, as a message above the fetch
//! size must. If it gets nothing even there, `GapChecks` finds the reason.
//!
//! While a partition with a backlog waits for room, each other partition of its queue gets at most two turns: one that
//! is under way, and one more. Four rules keep that true during a fault:
//!
//! - A fetcher keeps others waiting for one second at most. Then they pass its waiting partitions, and may use the room
//!   that it has reserved. A partition that was passed may exceed `queued.max.message.chunks` when its fetcher returns,
//!   and a late set that finds the queue full is fetched again.
//! - A failed lookup waits for a fetch. The fetches get as much time as the failure took, as long as they return
//!   messages.
//! - A request keeps its room while the fetcher checks the topic ids after a long time without a request.
//! - After a failed request, the partitions without messages come first, and the one at which it broke comes last.
//!
//! Three costs remain. The first fetch of a partition reserves a whole fetch size. A set that exceeds its reservation
//! is fetched twice if its request has reserved the whole queue. And each time a queue fills, the requests for other
//! queues begin with short waits, which double up to `fetch.wait.max.ms`.
//!
//! On a thin link, each 4 KiB of a response restart the socket timeout, and bytes that no earlier response had restart
//! the timer of a job.

mod failed_lookups;
mod fetcher_partitions;
mod id_timer;
mod line_order;
mod request_builder;
mod slot_state;
mod slots;

pub(crate) use fetcher_partitions::{FetcherPartitions, Plan};
pub(crate) use request_builder::RequestedPartition;
pub(crate) use slot_state::{PartitionResult, ResponseKind};
