//! Sessions without a connection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;

use crate::embedded::zookeeper::data::database::Database;
use crate::embedded::zookeeper::data::local_event::{LocalEvent, LocalEvents};
use crate::embedded::zookeeper::data::node::{Node, Stat};
use crate::embedded::zookeeper::data::session::EventSink;
use crate::embedded::zookeeper::data::transaction::{
    CreateMode, NodeError, Operation, WriteOutcome,
};
use crate::embedded::zookeeper::data::watch_manager::{WatchType, WatcherId};
use crate::embedded::zookeeper::server::Server;

/// A ZooKeeper session without a connection, and therefore without a timeout or network faults.
///
/// Its methods fail with a [`NodeError`]. A failed read sets no watch.
///
/// It ends when it is dropped, or with
/// [`expire_session`](crate::embedded::EmbeddedZooKeeper::expire_session). After that, calls fail with
/// [`NodeError::SessionExpired`]. While the server is stopped, they fail with
/// [`NodeError::ConnectionLoss`], but the session and its watches remain.
#[derive(Debug)]
pub struct LocalSession {
    server: Arc<Server>,
    id: i64,
    watcher: WatcherId,
    events: Arc<LocalEvents>,
}

impl LocalSession {
    pub(crate) fn open(server: &Arc<Server>) -> Self {
        let events = Arc::new(LocalEvents::new());
        let mut database = server.database();
        let watcher = database.watcher(EventSink::Local(Arc::clone(&events)));
        let id = database.open_session(None, watcher);
        drop(database);
        Self {
            server: Arc::clone(server),
            id,
            watcher,
            events,
        }
    }

    /// Returns its id, which is the owner of its ephemeral nodes.
    pub fn id(&self) -> i64 {
        self.id
    }

    /// Creates a node and returns its path, which has a number at the end if it is sequential.
    pub fn create(&self, path: &str, data: &[u8], mode: CreateMode) -> Result<String, NodeError> {
        match self.write(Operation::create(path, data, mode))? {
            WriteOutcome::Created(path) => Ok(path),
            _ => Err(NodeError::BadArguments),
        }
    }

    /// Like [`create`](Self::create), and creates missing parents as persistent nodes.
    pub fn create_with_parents(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<String, NodeError> {
        for (end, _) in path.match_indices('/').skip(1) {
            let parent = path.get(..end).unwrap_or(path);
            match self.create(parent, b"", CreateMode::Persistent) {
                Ok(_) | Err(NodeError::NodeExists) => {}
                Err(error) => return Err(error),
            }
        }
        self.create(path, data, mode)
    }

    /// Returns data and state of a node.
    pub fn get(&self, path: &str) -> Result<(Vec<u8>, Stat), NodeError> {
        self.data(path, None)
    }

    /// Like [`get`](Self::get), and sends an event at the next change.
    pub fn get_and_watch(&self, path: &str) -> Result<(Vec<u8>, Stat), NodeError> {
        self.data(path, Some(self.watcher))
    }

    /// Writes the data of a node, if it has the given version. `None` matches any version.
    pub fn set(&self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, NodeError> {
        let operation = Operation::SetData {
            path: path.to_owned(),
            data: Some(data.to_vec()),
            version,
        };
        match self.write(operation)? {
            WriteOutcome::DataSet(stat) => Ok(stat),
            _ => Err(NodeError::BadArguments),
        }
    }

    /// Deletes a node, if it has the given version. `None` matches any version.
    pub fn delete(&self, path: &str, version: Option<i32>) -> Result<(), NodeError> {
        let path = path.to_owned();
        self.write(Operation::Delete { path, version }).map(drop)
    }

    /// Returns the state of a node, if it exists.
    pub fn exists(&self, path: &str) -> Result<Option<Stat>, NodeError> {
        optional(self.database()?.exists(path, None))
    }

    /// Like [`exists`](Self::exists), and sends an event when the node is created, changed or deleted.
    pub fn exists_and_watch(&self, path: &str) -> Result<Option<Stat>, NodeError> {
        optional(self.database()?.exists(path, Some(self.watcher)))
    }

    /// Returns the names of a node's children, in order.
    pub fn children(&self, path: &str) -> Result<Vec<String>, NodeError> {
        self.names(path, None)
    }

    /// Like [`children`](Self::children), and sends an event when the next child is created or deleted.
    pub fn children_and_watch(&self, path: &str) -> Result<Vec<String>, NodeError> {
        self.names(path, Some(self.watcher))
    }

    /// Returns a channel that receives a message when there are new events, for use in `select!`.
    pub fn events_ready(&self) -> &Receiver<()> {
        self.events.ready()
    }

    /// Removes and returns all events, in order.
    pub fn take_events(&self) -> Vec<LocalEvent> {
        self.events.take()
    }

    /// Waits for the next event. Returns `None` after the time `limit`.
    pub fn next_event(&self, limit: Duration) -> Option<LocalEvent> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(event) = self.events.pop() {
                return Some(event);
            }
            self.events.ready().recv_deadline(deadline).ok()?;
        }
    }

    /// Ends the session and deletes its ephemeral nodes, like a drop.
    pub fn close(self) {}

    /// Abandons the session as a crash does. It expires after `timeout`.
    pub fn abandon(self, timeout: Duration) {
        let mut database = self.server.database();
        if let Some(session) = database.sessions.get_mut(&self.id) {
            session.expire_after(timeout);
        }
        database.detach(self.watcher, Some(self.id));
    }

    fn write(&self, operation: Operation) -> Result<WriteOutcome, NodeError> {
        self.database()?.write(self.id, operation)
    }

    fn data(&self, path: &str, watcher: Option<WatcherId>) -> Result<(Vec<u8>, Stat), NodeError> {
        let mut database = self.database()?;
        let node = database.read(path, WatchType::Data, watcher)?;
        Ok((node.data.clone().unwrap_or_default(), node.stat()))
    }

    fn names(&self, path: &str, watcher: Option<WatcherId>) -> Result<Vec<String>, NodeError> {
        let mut database = self.database()?;
        let node: &Node = database.read(path, WatchType::Children, watcher)?;
        Ok(node.children.iter().cloned().collect())
    }

    fn database(&self) -> Result<parking_lot::MutexGuard<'_, Database>, NodeError> {
        let database = self.server.database();
        if !self.server.is_running() {
            return Err(NodeError::ConnectionLoss);
        }
        if database.is_attached(self.id, self.watcher) {
            Ok(database)
        } else {
            Err(NodeError::SessionExpired)
        }
    }
}

impl Drop for LocalSession {
    fn drop(&mut self) {
        let mut database = self.server.database();
        // An abandoned session must live until its timeout.
        if database.is_attached(self.id, self.watcher) {
            database.close_session(self.id);
        }
        database.detach(self.watcher, None);
    }
}

/// Converts [`NodeError::NoNode`] into `None`.
pub(crate) fn optional<T>(found: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    match found {
        Ok(found) => Ok(Some(found)),
        Err(NodeError::NoNode) => Ok(None),
        Err(error) => Err(error),
    }
}
