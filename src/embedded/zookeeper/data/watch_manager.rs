//! The watches of all clients.

use std::collections::{HashMap, HashSet};

use crate::embedded::zookeeper::data::node_path;
use crate::embedded::zookeeper::data::transaction::Change;

/// The id of a connection or a local session. Ids are never reused.
pub(crate) type WatcherId = u64;

/// The type of a watch event, with its code in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    NodeCreated = 1,
    NodeDeleted = 2,
    DataChanged = 3,
    ChildrenChanged = 4,
}

/// A watch on a node's data and existence, or on its children.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum WatchType {
    Data,
    Children,
}

/// The watches that a client sets again after a reconnect, and the last transaction it has seen.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct KnownWatches {
    pub(crate) zxid: i64,
    pub(crate) data: Vec<String>,
    pub(crate) exists: Vec<String>,
    pub(crate) children: Vec<String>,
}

/// The watches of all connections and local sessions. Each watch fires once.
#[derive(Debug, Default)]
pub(crate) struct WatchManager {
    watches: HashMap<(WatchType, String), HashSet<WatcherId>>,
}

impl WatchManager {
    /// Sets a watch, unless it is set already.
    pub(crate) fn add(&mut self, kind: WatchType, path: &str, watcher: WatcherId) {
        let watchers = self.watches.entry((kind, path.to_owned())).or_default();
        watchers.insert(watcher);
    }

    pub(crate) fn remove(&mut self, watcher: WatcherId) {
        self.watches.retain(|_, watchers| {
            watchers.remove(&watcher);
            !watchers.is_empty()
        });
    }

    /// Fires the watches of a change, and returns the events in the order of sending.
    pub(crate) fn fire(&mut self, change: &Change) -> Vec<(WatcherId, EventKind, String)> {
        let mut events = Vec::new();
        let mut notify = |watchers: &HashSet<WatcherId>, kind, path: &str| {
            events.extend(watchers.iter().map(|id| (*id, kind, path.to_owned())));
        };
        let (kind, path) = match change {
            Change::Created { path, .. } => (EventKind::NodeCreated, path),
            Change::Deleted { path, .. } => (EventKind::NodeDeleted, path),
            Change::DataSet { path, .. } => (EventKind::DataChanged, path),
            Change::AclSet { .. } | Change::Checked => return events,
        };
        let notified = self.take(WatchType::Data, path);
        notify(&notified, kind, path);
        if kind == EventKind::NodeDeleted {
            // A watcher with both kinds of watches gets one event.
            let watchers = self.take(WatchType::Children, path);
            notify(&(&watchers - &notified), kind, path);
        }
        if kind != EventKind::DataChanged
            && let Ok((parent, _)) = node_path::split(path)
        {
            let watchers = self.take(WatchType::Children, parent);
            notify(&watchers, EventKind::ChildrenChanged, parent);
        }
        events
    }

    fn take(&mut self, kind: WatchType, path: &str) -> HashSet<WatcherId> {
        let watchers = self.watches.remove(&(kind, path.to_owned()));
        watchers.unwrap_or_default()
    }
}
