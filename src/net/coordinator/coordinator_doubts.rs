//! Makes all channels of a member search for the coordinator when one of them doubts it.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::net::broker_order::BrokerOrder;

/// The failures of coordinators, shared by the channels of one member.
///
/// A broker that is cut off from its cluster fails commits, but responds to heartbeats and names itself in a search.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorDoubts {
    pub(super) order: BrokerOrder,
    count: AtomicU64,
}

impl CoordinatorDoubts {
    /// Makes each channel search before its next call, and send that request to `broker` last.
    pub(super) fn raise(&self, broker: i32) {
        self.order.put_last(broker);
        self.count.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }
}
