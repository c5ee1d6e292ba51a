//! Where a partition is in the cycles of its fetcher.
//!
//! ```text
//!            +------------- the next cycle -------------+
//!            v                                          |
//!  new ---> Due ------> InLine ------ room ------> Requested
//!            |           |  |                           ^
//!            v           |  v                           |
//!          Parked <------+ Idle -- a changed response --+
//! ```
//!
//! From any state, a change by another thread leads to `Due`, and a failure to `Failed`.

use crate::fetch::fetch_failure::FetchFailure;
use crate::fetch::request::request_builder::RequestedPartition;
use crate::partition::Ticket;

/// The state of a partition in a cycle.
pub(super) enum SlotState {
    /// Its next step is unknown, or a lookup.
    Due,
    /// It waits for room, in the line of its queue.
    InLine,
    /// It is part of the current request.
    Requested {
        /// `None` once the response has reached the partition.
        request: Option<RequestedPartition>,
        result: PartitionResult,
    },
    /// It has caught up with its log, and the fetch session keeps it in each request.
    ///
    /// It reserves no room. A message set for it is queued if it fits, and otherwise fetched again with a reservation.
    Idle {
        ticket: Ticket,
        fetch_size: i32,
        /// The number of the last request whose response had the partition.
        confirmed: u64,
    },
    /// It is paused, stopped, or at the end of its job. Another thread must change it first.
    Parked,
    /// It must return to the leader finder.
    Failed(FetchFailure),
}

/// What a whole response contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseKind {
    /// At least one message set, with or without a throttle time.
    Data,
    Empty,
    /// A throttle time in place of all partitions.
    EmptiedByQuota,
}

/// What the response has done for a requested partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartitionResult {
    Nothing,
    /// The partition has had its turn. Its new messages, if any, are in the queue.
    Delivered,
    /// The request has failed at this partition, which may be the cause.
    Broken,
    OutOfRange(Ticket),
}

impl SlotState {
    pub(super) fn requested(request: RequestedPartition) -> Self {
        Self::Requested {
            request: Some(request),
            result: PartitionResult::Nothing,
        }
    }

    /// Whether a partition may move from this state to `next`. The next cycle makes a requested one due first.
    pub(super) fn leads_to(&self, next: &Self) -> bool {
        match next {
            Self::Due | Self::Failed(_) => true,
            Self::InLine => self.is_due(),
            // A pause can also come while the partition waits for room.
            Self::Parked => self.is_due() || matches!(self, Self::InLine),
            Self::Idle { .. } => matches!(self, Self::InLine),
            Self::Requested { .. } => matches!(self, Self::InLine | Self::Idle { .. }),
        }
    }

    fn is_due(&self) -> bool {
        matches!(self, Self::Due | Self::Requested { .. })
    }

    pub(super) fn is_idle(&self) -> bool {
        matches!(self, Self::Idle { .. })
    }

    /// Whether the partition is requested, and the response has not reached it.
    pub(super) fn has_request(&self) -> bool {
        matches!(self, Self::Requested { request, .. } if request.is_some())
    }

    /// Returns `None` unless the partition is requested.
    pub(super) fn result(&self) -> Option<PartitionResult> {
        match self {
            Self::Requested { result, .. } => Some(*result),
            _ => None,
        }
    }
}
