//! Hands partitions over one by one, so that a slow handler stops only its own partition.
//!
//! Suppose we own the partitions 0 to 2, a handler is in a slow message of 2, and the new assignment is 0 and 3. The
//! classic rebalance stops all three until that handler has finished. In a *handover*, 0 never stops, 1 is released at
//! once, and 3 starts as soon as its former owner has released it. Only 2 waits: it is *leaving* from its stop to its
//! release.
//!
//! Each attempt stops, releases and starts what it can. None waits for a handler, because the same thread must react
//! to the group and to the end of the lease. No release waits for a start, so two members cannot block each other.
//!
//! - `handover_state`: decides the next step, as plain state
//! - `leaving_partitions`: stops, commits and releases the partitions that leave

mod handover_state;
mod leaving_partitions;

pub(crate) use handover_state::{HandoverState, Step};
pub(crate) use leaving_partitions::{LEAVING_PAUSE, LeavingPartitions};
