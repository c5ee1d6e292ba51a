use std::collections::HashMap;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, unbounded};
use parking_lot::Mutex;

use crate::zk::event::ZkEvent;
use crate::zk::znode::Znode;

/// Sends events to the consumer without blocking `zk-session` or losing one.
///
/// The channel needs no limit: a watch fires once, and only the thread that reads the events sets it again.
/// Only the few events of each reconnect accumulate while no thread reads them.
pub(super) struct EventQueue {
    /// `None` after [`close`](Self::close), which ends the receiver.
    sender: Mutex<Option<Sender<ZkEvent>>>,
    /// Sees each event before the consumer, which then reads the node.
    pub(super) watched: WatchedNodes,
}

impl EventQueue {
    pub(super) fn new() -> (Arc<Self>, Receiver<ZkEvent>) {
        let (sender, receiver) = unbounded();
        let queue = Self {
            sender: Mutex::new(Some(sender)),
            watched: WatchedNodes::default(),
        };
        (Arc::new(queue), receiver)
    }

    /// Sends an event. Only `zk-session` may call this, or the order would be lost.
    pub(super) fn emit(&self, event: ZkEvent) {
        self.watched.on_event(&event);
        if let Some(sender) = &*self.sender.lock() {
            // A client that sets no watches has dropped the receiver.
            let _ = sender.send(event);
        }
    }

    pub(super) fn close(&self) {
        self.sender.lock().take();
    }
}

/// The nodes whose watches have not fired, by their paths. `None` while a read is in flight.
///
/// The member watches its own owner nodes and the registrations of all members. Each node stays here until its watch
/// fires or the connection breaks. So the check for a deleted owner node needs no request, and a rebalance reads only
/// the registrations that have changed.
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

    fn on_event(&self, event: &ZkEvent) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_ends_the_receiver() {
        let changed = |path: &str| ZkEvent::DataChanged(String::from(path));
        let (queue, receiver) = EventQueue::new();
        queue.emit(changed("/a"));
        queue.close();
        queue.emit(changed("/b"));
        assert_eq!(receiver.iter().collect::<Vec<_>>(), [changed("/a")]);
    }
}
