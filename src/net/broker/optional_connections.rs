//! Closes the connections that only add speed, when a necessary one cannot be opened.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::net::broker::canceller::Canceller;
use crate::sync;

/// How long a broker may still count a closed connection towards its limit.
const CLOSING_TIME: Duration = Duration::from_millis(500);

/// The optional connections of one client. Clones share them.
#[derive(Clone, Default)]
pub(super) struct OptionalConnections(Arc<Mutex<OptionalState>>);

#[derive(Default)]
struct OptionalState {
    open: Vec<Weak<OptionalConnection>>,
    last_closed: Option<Instant>,
}

/// Marks the connection of a dialer as optional, until it is dropped.
pub(super) struct OptionalConnection {
    address: BrokerAddress,
    canceller: Canceller,
    all: OptionalConnections,
}

impl OptionalConnections {
    pub(super) fn add(
        &self,
        address: &BrokerAddress,
        canceller: &Canceller,
    ) -> Arc<OptionalConnection> {
        let connection = Arc::new(OptionalConnection {
            address: address.clone(),
            canceller: canceller.clone(),
            all: self.clone(),
        });
        let open = &mut self.0.lock().open;
        open.retain(|it| it.strong_count() > 0);
        open.push(Arc::downgrade(&connection));
        connection
    }

    /// Whether a broker may have counted one of them at `time` or later.
    pub(super) fn existed_since(&self, time: Instant) -> bool {
        let registry = self.0.lock();
        registry.open.iter().any(|it| it.strong_count() > 0)
            || registry
                .last_closed
                .is_some_and(|it| time < it + CLOSING_TIME)
    }

    /// Whether one of them is open to `address`.
    pub(super) fn leads_to(&self, address: &BrokerAddress) -> bool {
        // The last handle of a connection takes the lock when it is dropped.
        let open = self.0.lock().open.clone();
        open.iter()
            .filter_map(Weak::upgrade)
            .any(|it| it.address == *address)
    }

    /// Closes those whose address `is_meant`.
    pub(super) fn close(&self, is_meant: impl Fn(&BrokerAddress) -> bool) {
        let open = self.0.lock().open.clone();
        for entry in open {
            if let Some(connection) = entry.upgrade().filter(|it| is_meant(&it.address)) {
                connection.canceller.cancel();
                let mut registry = self.0.lock();
                registry.open.retain(|it| !it.ptr_eq(&entry));
                registry.last_closed = Some(sync::now());
            }
        }
    }
}

impl Drop for OptionalConnection {
    fn drop(&mut self) {
        self.all.0.lock().last_closed = Some(sync::now());
    }
}
