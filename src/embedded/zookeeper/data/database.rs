//! Executes transactions, and sends watch events.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};

use crate::embedded::zookeeper::data::data_tree::DataTree;
use crate::embedded::zookeeper::data::journal::Journal;
use crate::embedded::zookeeper::data::local_event::LocalEvent;
use crate::embedded::zookeeper::data::node::{Node, Stat};
use crate::embedded::zookeeper::data::session::{
    EventSink, OpenSession, SessionInfo, first_id, password_of,
};
use crate::embedded::zookeeper::data::transaction::{
    Change, Moment, NodeError, Operation, Rejected, WriteOutcome,
};
use crate::embedded::zookeeper::data::watch_manager::{
    EventKind, KnownWatches, WatchManager, WatchType, WatcherId,
};
use crate::embedded::zookeeper::outbox::Outbox;
use crate::embedded::zookeeper::wire::reply;

/// Maximum number of recorded writes that wait for their receiver.
const RECORDED_WRITES: usize = 10_000;

/// The path of a node, and its new data.
type RecordedWrite = (String, Vec<u8>);

/// The nodes, sessions and watches of a server.
///
/// A transaction queues its events before it releases the lock, so they precede its response.
#[derive(Debug)]
pub(crate) struct Database {
    pub(crate) tree: DataTree,
    pub(crate) sessions: BTreeMap<i64, OpenSession>,
    next_session: i64,
    watches: WatchManager,
    /// Id of the last transaction, even if it failed.
    zxid: i64,
    next_watcher: WatcherId,
    sinks: HashMap<WatcherId, EventSink>,
    journal: Option<Journal>,
    /// The frozen state of isolated connections, by watcher. See [`isolate`](Self::isolate).
    isolated: HashMap<WatcherId, Database>,
    recorders: Vec<Sender<RecordedWrite>>,
}

impl Database {
    /// Loads the nodes from a folder, if one is given.
    pub(crate) fn open(folder: Option<&Path>) -> io::Result<Self> {
        let opened = folder.map(Journal::open).transpose()?;
        Ok(match opened {
            Some((journal, tree, zxid)) => Self {
                journal: Some(journal),
                ..Self::with_tree(tree, zxid)
            },
            None => Self::with_tree(DataTree::new(), 0),
        })
    }

    fn with_tree(tree: DataTree, zxid: i64) -> Self {
        Self {
            tree,
            sessions: BTreeMap::new(),
            next_session: first_id(),
            watches: WatchManager::default(),
            zxid,
            next_watcher: 0,
            sinks: HashMap::new(),
            journal: None,
            isolated: HashMap::new(),
            recorders: Vec::new(),
        }
    }

    pub(crate) fn zxid(&self) -> i64 {
        self.zxid
    }

    /// Registers a watcher, which gets its events through `sink`.
    pub(crate) fn watcher(&mut self, sink: EventSink) -> WatcherId {
        self.next_watcher += 1;
        self.sinks.insert(self.next_watcher, sink);
        self.next_watcher
    }

    /// Returns a channel that receives all later writes of data.
    pub(crate) fn record_writes(&mut self) -> Receiver<RecordedWrite> {
        let (sender, receiver) = bounded(RECORDED_WRITES);
        self.recorders.push(sender);
        receiver
    }

    /// Removes a watcher, and detaches it from its session.
    pub(crate) fn detach(&mut self, watcher: WatcherId, session: Option<i64>) {
        self.watches.remove(watcher);
        self.sinks.remove(&watcher);
        self.isolated.remove(&watcher);
        if let Some(session) = session.and_then(|id| self.sessions.get_mut(&id))
            && session.attached == Some(watcher)
        {
            session.attached = None;
        }
    }

    /// Opens a session. As in ZooKeeper, this is a transaction.
    pub(crate) fn open_session(&mut self, timeout: Option<Duration>, watcher: WatcherId) -> i64 {
        self.zxid += 1;
        let id = self.next_session;
        self.next_session = id.wrapping_add(1);
        self.sessions.insert(id, OpenSession::new(timeout, watcher));
        id
    }

    /// Attaches a session to a new connection. Returns the old one, which the caller must close.
    ///
    /// Returns `None` if the session has expired or the password is wrong.
    pub(crate) fn resume_session(
        &mut self,
        id: i64,
        password: &[u8],
        timeout: Duration,
        watcher: WatcherId,
    ) -> Option<Option<Arc<Outbox>>> {
        let session = self.sessions.get_mut(&id)?;
        if session.timeout.is_none() || password != password_of(id) {
            return None;
        }
        session.expire_after(timeout);
        let before = session.attached.replace(watcher);
        Some(before.and_then(|before| {
            self.watches.remove(before);
            match self.sinks.remove(&before)? {
                EventSink::Connection(outbox) => Some(outbox),
                EventSink::Local(_) => None,
            }
        }))
    }

    pub(crate) fn is_attached(&self, id: i64, watcher: WatcherId) -> bool {
        self.sessions.get(&id).and_then(|it| it.attached) == Some(watcher)
    }

    /// Gives the connection of a session a frozen copy of the tree, as if its server had lost its ensemble.
    ///
    /// Returns `false` if the session has no connection.
    pub(crate) fn isolate(&mut self, id: i64) -> bool {
        let attached = self.sessions.get(&id).and_then(|it| it.attached);
        let sink = attached.and_then(|it| self.sinks.get_key_value(&it));
        let Some((&watcher, EventSink::Connection(_))) = sink else {
            return false;
        };
        self.detach(watcher, Some(id));
        let copy = Self::with_tree(self.tree.clone(), self.zxid);
        self.isolated.insert(watcher, copy);
        true
    }

    /// Returns the frozen state of an isolated connection.
    pub(crate) fn isolated(&mut self, watcher: WatcherId) -> Option<&mut Self> {
        self.isolated.get_mut(&watcher)
    }

    /// Ends a session and deletes its ephemeral nodes, in one transaction.
    ///
    /// Returns the sink of the session, or `None` if the session does not exist.
    pub(crate) fn close_session(&mut self, id: i64) -> Option<Option<EventSink>> {
        let session = self.sessions.remove(&id)?;
        self.zxid += 1;
        let moment = Moment::now(self.zxid);
        let mut changes = Vec::new();
        for path in self.tree.ephemerals(id) {
            let version = None;
            let operation = Operation::Delete { path, version };
            if let Ok((_, change)) = self.tree.apply(operation, id, moment) {
                changes.push(change);
            }
        }
        // A failure does no harm: the journal contains no ephemeral nodes.
        let _ = self.save(&changes);
        for change in &changes {
            self.publish(change);
        }
        Some(session.attached.and_then(|it| self.sinks.get(&it).cloned()))
    }

    pub(crate) fn write(
        &mut self,
        session: i64,
        operation: Operation,
    ) -> Result<WriteOutcome, NodeError> {
        let outcomes = self.write_all(session, vec![operation]);
        let outcomes = outcomes.map_err(|rejected| rejected.error)?;
        outcomes.into_iter().next().ok_or(NodeError::BadArguments)
    }

    /// Executes all operations in one transaction. After an error nothing has changed.
    pub(crate) fn write_all(
        &mut self,
        session: i64,
        operations: Vec<Operation>,
    ) -> Result<Vec<WriteOutcome>, Rejected> {
        // As in ZooKeeper, a failed transaction has an id too.
        self.zxid += 1;
        let moment = Moment::now(self.zxid);
        if !self.sessions.contains_key(&session) {
            let error = NodeError::SessionExpired;
            return Err(Rejected { index: 0, error });
        }
        let mut outcomes = Vec::new();
        let mut changes = Vec::new();
        for (index, operation) in operations.into_iter().enumerate() {
            match self.tree.apply(operation, session, moment) {
                Ok((outcome, change)) => {
                    outcomes.push(outcome);
                    changes.push(change);
                }
                Err(error) => {
                    self.undo(changes);
                    return Err(Rejected { index, error });
                }
            }
        }
        if let Err(error) = self.save(&changes) {
            self.undo(changes);
            return Err(Rejected { index: 0, error });
        }
        for change in &changes {
            self.publish(change);
        }
        Ok(outcomes)
    }

    /// Returns the state of a node, and sets a watch even if the node does not exist.
    pub(crate) fn exists(
        &mut self,
        path: &str,
        watcher: Option<WatcherId>,
    ) -> Result<Stat, NodeError> {
        if path.contains('\0') {
            return Err(NodeError::BadArguments);
        }
        if let Some(watcher) = watcher {
            self.watches.add(WatchType::Data, path, watcher);
        }
        Ok(self.tree.get(path)?.stat())
    }

    /// Returns a node, and sets a watch if the node exists.
    pub(crate) fn read(
        &mut self,
        path: &str,
        kind: WatchType,
        watcher: Option<WatcherId>,
    ) -> Result<&Node, NodeError> {
        let node = self.tree.get(path)?;
        if let Some(watcher) = watcher {
            self.watches.add(kind, path, watcher);
        }
        Ok(node)
    }

    /// Sets watches again after a reconnect. Changes that the client has missed fire at once.
    pub(crate) fn set_watches(&mut self, known: KnownWatches, watcher: WatcherId) {
        let seen = known.zxid;
        for path in known.data {
            match self.tree.get(&path).map(Node::stat) {
                Err(_) => self.notify(watcher, EventKind::NodeDeleted, path),
                Ok(stat) if stat.mzxid > seen => self.notify(watcher, EventKind::DataChanged, path),
                Ok(_) => self.watches.add(WatchType::Data, &path, watcher),
            }
        }
        for path in known.exists {
            match self.tree.get(&path) {
                Ok(_) => self.notify(watcher, EventKind::NodeCreated, path),
                Err(_) => self.watches.add(WatchType::Data, &path, watcher),
            }
        }
        for path in known.children {
            match self.tree.get(&path).map(Node::stat) {
                Err(_) => self.notify(watcher, EventKind::NodeDeleted, path),
                Ok(stat) if stat.pzxid > seen => {
                    self.notify(watcher, EventKind::ChildrenChanged, path);
                }
                Ok(_) => self.watches.add(WatchType::Children, &path, watcher),
            }
        }
    }

    pub(crate) fn session_infos(&self) -> Vec<SessionInfo> {
        let sessions = self.sessions.iter();
        sessions
            .map(|(id, session)| SessionInfo {
                id: *id,
                timeout: session.timeout,
                is_connected: session.attached.is_some(),
                ephemerals: self.tree.ephemerals(*id),
            })
            .collect()
    }

    /// Writes changes to the journal, if there is one.
    fn save(&mut self, changes: &[Change]) -> Result<(), NodeError> {
        let Some(journal) = &mut self.journal else {
            return Ok(());
        };
        journal
            .append(&self.tree, self.zxid, changes)
            .map_err(|error| {
                let zxid = self.zxid;
                error!("embedded zookeeper cannot save transaction {zxid}: {error}");
                NodeError::Storage
            })
    }

    fn undo(&mut self, changes: Vec<Change>) {
        for change in changes.into_iter().rev() {
            self.tree.undo(change);
        }
    }

    fn publish(&mut self, change: &Change) {
        if let Change::Created { path, .. } | Change::DataSet { path, .. } = change
            && let Ok(node) = self.tree.get(path)
        {
            self.recorders.retain(|recorder| {
                let write = (path.clone(), node.data.clone().unwrap_or_default());
                !matches!(recorder.try_send(write), Err(TrySendError::Disconnected(_)))
            });
        }
        for (watcher, kind, path) in self.watches.fire(change) {
            self.notify(watcher, kind, path);
        }
    }

    fn notify(&self, watcher: WatcherId, kind: EventKind, path: String) {
        match self.sinks.get(&watcher) {
            Some(EventSink::Connection(outbox)) => outbox.push(reply::event(kind, &path)),
            Some(EventSink::Local(events)) => events.push(LocalEvent::new(kind, path)),
            None => {}
        }
    }
}
