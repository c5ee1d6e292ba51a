//! Plans the next request of a fetcher.
//!
//! A partition with a *backlog* of unfetched messages needs *room* in the bounded queue of its stream, and in the
//! response. If there is not enough for all partitions, they take *turns* of one message set each.
//!
//! Suppose that A, B and C have backlogs, their last message sets had 1 MiB each, and `fetch.max.bytes` is 2 MiB. We
//! expect the same sizes again, so we request only A and B. Both then go to the back of the *line* of waiting
//! partitions, and the next request has C and A.
//!
//! ```text
//!  FetcherPartitions ---> Slots ---> Lines, one per queue ---> RequestBuilder ---> FetchRequest
//!                           |
//!                           +------> IdlePartitions ---> FetchSession
//! ```
//!
//! - `fetcher_partitions`: chooses the partitions of a request, and records their results
//! - `slot_state`: where a partition can be in a cycle
//! - `slots`: moves the partitions between these states. Partitions wait for room in `Lines`. At the end of their
//!   logs they stay in `IdlePartitions`, until a response or `queue::Changes` ends that
//! - `line_order`: lets other streams go first after a message above `fetch.max.bytes`
//! - `request_builder`: reserves the room, and chooses the wait
//! - `failed_lookups`: when a lookup is repeated
//! - `id_timer`: when topic ids need a check
//!
//! The rest of this page explains why no partition starves. Skip it at a first reading.
//!
//! # If a requested partition gets nothing
//!
//! The broker may send messages for A and none for B. For example, it sends a message above the fetch size only at the
//! start of a response. So only A goes to the back of the line, and B soon comes first.
//!
//! That may not suffice, because a broker's fetch session has its own order (KAFKA-12330). If B was first in our
//! request and still got nothing, we begin a new session, which takes our order. If B gets nothing even then,
//! `GapChecks` finds the reason.
//!
//! # If a broker is slow or fails
//!
//! The fetchers of several brokers can share a queue. While a partition with a backlog waits for room, each other
//! partition of its queue gets at most two turns: one that is under way, and one more. Four rules cover faults:
//!
//! - **A fetcher hangs.** After one second, the other fetchers stop waiting for its partitions, and may use the room
//!   that it has reserved. When the fetcher returns, a partition that has missed its turn may exceed
//!   `queued.max.message.chunks`. If its late message set finds the queue full, the set is fetched again.
//! - **A lookup fails**, such as the request for a start offset. Lookups precede fetches, so retries could starve the
//!   other partitions. We therefore fetch before the retry: at least once, and while messages arrive, for as long as
//!   the failure took.
//! - **Topic ids need a check**, after a long time without a request. The planned request keeps its room during that
//!   check, so its partitions keep their turns.
//! - **A response breaks off.** It may break at the same partition each time. So that partition comes last in the next
//!   request, and the partitions without messages come first.
//!
//! # Costs
//!
//! - The first fetch of a partition reserves a whole fetch size, because no earlier set gives an estimate.
//! - A set that exceeds its reservation is fetched twice if its request has reserved the whole queue.
//! - Each time a queue fills, the requests for other queues get short waits, so that we soon notice new room. These
//!   waits double up to `fetch.wait.max.ms`.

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
