//! Remembers watched nodes until they change.
//!
//! The member watches its own owner nodes and the registrations of all members, and `WatchedNodes` remembers each node
//! until its watch fires or the connection breaks. So the check for a deleted owner node needs no request, and a
//! rebalance reads only the registrations that have changed.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::zk::event::ZkEvent;
use crate::zk::znode::Znode;

/// The nodes whose watches have not fired, by their paths. `None` while a read is in flight.
#[derive(Default)]
pub(super) struct WatchedNodes(Mutex<HashMap<String, Option<Znode>>>);

impl WatchedNodes {
    /// Returns an unchanged node. After `None`, the caller must read it and call [`on_read`](Self::on_read).
    pub(super) fn get(&self, path: &str) -> Option<Znode> {
        self.0.lock().entry(path.to_owned()).or_default().clone()
    }

    /// Remembers a node, unless its event has overtaken the caller. `None` if no watch was set.
    pub(super) fn on_read(&self, path: &str, node: Option<&Znode>) {
        let mut nodes = self.0.lock();
        if node.is_none() {
            nodes.remove(path);
        } else if let Some(place) = nodes.get_mut(path) {
            *place = node.cloned();
        }
    }

    pub(super) fn on_event(&self, event: &ZkEvent) {
        match event {
            // A new connection restores the watches only after calls can use it.
            ZkEvent::Session(_) => self.0.lock().clear(),
            ZkEvent::NodeCreated(path)
            | ZkEvent::NodeDeleted(path)
            | ZkEvent::DataChanged(path) => {
                self.0.lock().remove(path);
            }
            ZkEvent::ChildrenChanged(_) => {}
        }
    }
}
