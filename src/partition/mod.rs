//! The rules of one partition, as plain state.
//!
//! ```text
//!  fetcher --- Ticket and response --->  PartitionState  <--- stream, application, rebalance
//!                                             |
//!                        acks, commits, damage, end, fetch_size, gap, leaders
//! ```
//!
//! - `state`: the offsets, and everything that moves them
//! - `ticket`: the position at which a request was sent
//! - `stop`: why a partition waits for the application
//!
//! Each refinement sees only its own state, and returns a decision:
//!
//! - `acks`: unacknowledged messages
//! - `commits`: the offset that a commit may store
//! - `damage`: damaged entries of the log
//! - `end`: where a job reads; `progress` is the copy for the job
//! - `fetch_size`: the size of the next response
//! - `gap`: empty responses before the end of the log
//! - `identity`: the id of the topic, which may be created again
//! - `leaders`: new leaders, which may have lost messages

mod acks;
mod commits;
mod damage;
mod end;
mod fetch_size;
mod gap;
mod identity;
mod leaders;
mod progress;
mod state;
mod stop;
mod ticket;

#[cfg(test)]
mod tests;

pub(crate) use acks::MessageId;
pub(crate) use commits::Successor;
pub(crate) use fetch_size::{FetchSize, FullSet, SetSize, StreamProgress};
pub(crate) use gap::{EmptyResponse, Finding, GapStep};
pub(crate) use leaders::UnverifiedPosition;
pub(crate) use progress::{OffsetRanges, Progress};
pub(crate) use state::{Marker, Next, Ownership, PartitionState, SetStart, StreamView};
pub(crate) use stop::{REPORT_INTERVAL, StoppedAt};
pub(crate) use ticket::{LookupTicket, Ticket};
