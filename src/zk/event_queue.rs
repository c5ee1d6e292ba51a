use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, unbounded};
use parking_lot::Mutex;

use crate::zk::event::ZkEvent;
use crate::zk::watched_nodes::WatchedNodes;

/// Sends events to the consumer without blocking `zk-session` or losing one.
///
/// The channel needs no limit: a watch fires once, and only the thread that reads the events sets it again.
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
