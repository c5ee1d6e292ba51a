//! The events of sessions without a connection.

use std::collections::VecDeque;
use std::mem;

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;

use crate::embedded::zookeeper::data::watch_manager::EventKind;

/// An event of a [`LocalSession`](crate::embedded::LocalSession).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LocalEvent {
    /// A watched node was created.
    NodeCreated(String),
    /// A watched node was deleted.
    NodeDeleted(String),
    /// The data of a watched node was written.
    DataChanged(String),
    /// A child of a watched node was created or deleted.
    ChildrenChanged(String),
    /// The session expired, and its ephemeral nodes were deleted.
    Expired,
}

impl LocalEvent {
    pub(crate) fn new(kind: EventKind, path: String) -> Self {
        match kind {
            EventKind::NodeCreated => Self::NodeCreated(path),
            EventKind::NodeDeleted => Self::NodeDeleted(path),
            EventKind::DataChanged => Self::DataChanged(path),
            EventKind::ChildrenChanged => Self::ChildrenChanged(path),
        }
    }
}

/// The event queue of a local session. Never longer than the number of its watches.
#[derive(Debug)]
pub(crate) struct LocalEvents {
    events: Mutex<VecDeque<LocalEvent>>,
    notify: Sender<()>,
    ready: Receiver<()>,
}

impl LocalEvents {
    pub(crate) fn new() -> Self {
        let (notify, ready) = bounded(1);
        Self {
            events: Mutex::default(),
            notify,
            ready,
        }
    }

    /// Returns a channel that receives a message when there are new events.
    pub(crate) fn ready(&self) -> &Receiver<()> {
        &self.ready
    }

    pub(crate) fn pop(&self) -> Option<LocalEvent> {
        self.events.lock().pop_front()
    }

    pub(crate) fn take(&self) -> Vec<LocalEvent> {
        mem::take(&mut *self.events.lock()).into()
    }

    pub(crate) fn push(&self, event: LocalEvent) {
        self.events.lock().push_back(event);
        // Full if the session has a notification already.
        let _ = self.notify.try_send(());
    }
}
