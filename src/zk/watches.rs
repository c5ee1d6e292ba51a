use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use async_channel::{Receiver, Sender, bounded};
use async_executor::{Executor, Task};
use futures_lite::FutureExt;
use parking_lot::Mutex;
use zookeeper_client::{EventType, OneshotWatcher, Stat};

use crate::zk::event::ZkEvent;
use crate::zk::event_queue::EventQueue;

/// The aspect of a node that a watch covers. A node may have one watch of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum WatchedAspect {
    /// Existence and data of a node, which may be missing.
    Data,
    /// The set of children of an existing node.
    Children,
}

/// The kind of a watch and its path.
pub(super) type WatchKey = (WatchedAspect, String);

/// The state of a node when its watch was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    Missing,
    /// Transactions that created the node and last changed its watched aspect.
    Node {
        created: i64,
        changed: i64,
    },
}

impl Seen {
    pub(super) fn data(stat: Option<&Stat>) -> Self {
        stat.map_or(Self::Missing, |stat| Self::Node {
            created: stat.czxid,
            changed: stat.mzxid,
        })
    }

    pub(super) fn children(stat: &Stat) -> Self {
        Self::Node {
            created: stat.czxid,
            changed: stat.pzxid,
        }
    }
}

/// The watches of a session. Each fires once and moves to the next link until then.
///
/// A task holds each watcher until it fires or its link is dead, because a server 3.4 closes the
/// connection when the crate drops a watcher earlier.
pub(super) struct Watches {
    executor: Arc<Executor<'static>>,
    events: Arc<EventQueue>,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    /// The number of the current link; 0 for none.
    generation: u64,
    watches: HashMap<WatchKey, Watch>,
    /// Wakes the task that restores the watches on the current link.
    postponed: Option<Sender<()>>,
}

#[derive(Default)]
struct Watch {
    /// `None` until the watch is set for the first time.
    seen: Option<Seen>,
    state: WatchState,
    /// A request to set it has failed, so a change may have been missed.
    ///
    /// Without a state to compare, the next successful request then reports an event.
    overdue: bool,
}

#[derive(Default)]
enum WatchState {
    /// A retry or the next link sets it.
    #[default]
    Unset,
    /// A request to set it is in flight.
    Setting,
    /// A task waits for it to fire.
    Set(Task<()>),
}

impl Watches {
    pub(super) fn new(executor: Arc<Executor<'static>>, events: Arc<EventQueue>) -> Arc<Self> {
        Arc::new(Self {
            executor,
            events,
            table: Mutex::default(),
        })
    }

    /// Returns `true` if the caller must set the watch now, `false` if it is set or being set.
    pub(super) fn reserve(&self, generation: u64, key: &WatchKey) -> bool {
        let mut table = self.table.lock();
        if table.generation != generation {
            // The link is dead, so the request fails and its next attempt reserves the watch.
            return false;
        }
        let watch = table.watches.entry(key.clone()).or_default();
        let unset = matches!(watch.state, WatchState::Unset);
        if unset {
            watch.state = WatchState::Setting;
        }
        unset
    }

    /// Stores a watch that a request over the link `generation` has set.
    pub(super) fn set(
        self: &Arc<Self>,
        generation: u64,
        key: WatchKey,
        seen: Seen,
        watcher: OneshotWatcher,
    ) {
        let mut table = self.table.lock();
        if table.generation != generation {
            // The link is dead, and its watchers too.
            return;
        }
        let hold = hold(Arc::clone(self), generation, key.clone(), watcher);
        let watch = table.watches.entry(key.clone()).or_default();
        watch.state = WatchState::Set(self.executor.spawn(hold));
        let known = watch.seen.replace(seen);
        let missed = known.map_or(watch.overdue, |known| known != seen);
        watch.overdue = false;
        drop(table);
        if missed {
            self.events.emit(missed_event(key, known, seen));
        }
    }

    /// Leaves the watch to a retry or to the next link, after the request over the link `generation` failed.
    pub(super) fn postpone(&self, generation: u64, key: &WatchKey) {
        let mut table = self.table.lock();
        if table.generation == generation
            && let Some(watch) = table.watches.get_mut(key)
        {
            watch.state = WatchState::Unset;
            watch.overdue = true;
            let postponed = table.postponed.clone();
            drop(table);
            if let Some(postponed) = postponed {
                // Fails if the last message is still unread.
                let _ = postponed.try_send(());
            }
        }
    }

    /// Removes a watch that cannot be set, because the node is missing or access is denied.
    ///
    /// Reports the node as deleted if an earlier call relies on the watch.
    pub(super) fn forget(&self, generation: u64, key: WatchKey) {
        let mut table = self.table.lock();
        if table.generation != generation {
            return;
        }
        let watch = table.watches.remove(&key);
        drop(table);
        if watch.is_some_and(|watch| watch.seen.is_some() || watch.overdue) {
            self.events.emit(ZkEvent::NodeDeleted(key.1));
        }
    }

    /// Sets watches on the link with this number from here on.
    ///
    /// The returned channel reports [postponed](Self::postpone) watches, and closes when the link is detached.
    pub(super) fn attach(&self, generation: u64) -> Receiver<()> {
        let (sender, postponed) = bounded(1);
        let mut table = self.table.lock();
        table.generation = generation;
        table.postponed = Some(sender);
        postponed
    }

    /// Drops the watchers of a dead link. The watches wait for the next link.
    pub(super) fn detach(&self) {
        let mut table = self.table.lock();
        table.generation = 0;
        table.postponed = None;
        let mut tasks = Vec::new();
        for watch in table.watches.values_mut() {
            watch.overdue |= watch.seen.is_none();
            if let WatchState::Set(task) = std::mem::take(&mut watch.state) {
                tasks.push(task);
            }
        }
        drop(table);
        drop(tasks);
    }

    /// Removes all watches, which end with their session.
    pub(super) fn expire(&self) {
        self.detach();
        self.table.lock().watches.clear();
    }

    /// Returns the watches that are neither set nor being set.
    pub(super) fn unset(&self) -> Vec<WatchKey> {
        let table = self.table.lock();
        let watches = table.watches.iter();
        let unset = watches.filter(|(_, watch)| matches!(watch.state, WatchState::Unset));
        unset.map(|(key, _)| key.clone()).collect()
    }

    fn fired(&self, generation: u64, key: WatchKey, event: EventType) {
        let mut table = self.table.lock();
        if table.generation != generation {
            return;
        }
        let watch = table.watches.remove(&key);
        drop(table);
        if let Some(WatchState::Set(task)) = watch.map(|watch| watch.state) {
            // Dropping the task would cancel this method, which runs in it.
            task.detach();
        }
        let path = key.1;
        self.events.emit(match event {
            EventType::NodeCreated => ZkEvent::NodeCreated(path),
            EventType::NodeDeleted => ZkEvent::NodeDeleted(path),
            EventType::NodeDataChanged => ZkEvent::DataChanged(path),
            EventType::NodeChildrenChanged => ZkEvent::ChildrenChanged(path),
            EventType::Session => return,
        });
    }
}

/// Holds a watcher until it fires.
async fn hold(watches: Arc<Watches>, generation: u64, key: WatchKey, watcher: OneshotWatcher) {
    // `changed` panics if the service task of the crate has panicked.
    let changed = AssertUnwindSafe(watcher.changed()).catch_unwind().await;
    match changed {
        // The supervisor handles the end of the session.
        Ok(event) if event.event_type == EventType::Session => {}
        Ok(event) => watches.fired(generation, key, event.event_type),
        Err(_) => error!("lost the watch of {}: the client task has panicked", key.1),
    }
}

/// Returns the event for a change that happened while no link watched the node.
fn missed_event(key: WatchKey, known: Option<Seen>, seen: Seen) -> ZkEvent {
    let (aspect, path) = key;
    match (aspect, known, seen) {
        (WatchedAspect::Children, _, _) => ZkEvent::ChildrenChanged(path),
        (WatchedAspect::Data, _, Seen::Missing) => ZkEvent::NodeDeleted(path),
        (WatchedAspect::Data, Some(Seen::Missing), Seen::Node { .. }) => ZkEvent::NodeCreated(path),
        (WatchedAspect::Data, _, Seen::Node { .. }) => ZkEvent::DataChanged(path),
    }
}
