//! Makes all channels of a member search for the coordinator when one of them doubts it.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::cluster::Broker;
use crate::net::cluster::broker_order::BrokerOrder;

/// The failures of coordinators, shared by the channels of one member.
///
/// A broker that is cut off from its cluster fails commits, but responds to heartbeats and names itself in a search.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorDoubts {
    pub(super) order: BrokerOrder,
    count: AtomicU64,
    /// The result of the latest search, and the number of doubts before it.
    latest: Mutex<Option<(Broker, u64)>>,
}

impl CoordinatorDoubts {
    /// Makes each channel search before its next call, and send that request to `broker` last.
    pub(super) fn raise(&self, broker: i32) {
        self.order.put_last(broker);
        self.count.fetch_add(1, Ordering::SeqCst);
    }

    /// Records the result of a search that began after `count` doubts.
    pub(super) fn on_found(&self, coordinator: &Broker, count: u64) {
        *self.latest.lock() = Some((coordinator.clone(), count));
    }

    /// Returns the result of the latest search, if that began after `count` doubts.
    pub(super) fn found_after(&self, count: u64) -> Option<Broker> {
        let (coordinator, before) = self.latest.lock().clone()?;
        (before == count).then_some(coordinator)
    }

    pub(super) fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }
}
