use std::iter;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_executor::{Executor, Task};
use async_io::Timer;
use crossbeam_channel::{Receiver, bounded};
use parking_lot::Mutex;

use crate::config::{ConnectString, ConsumerConfig};
use crate::error::Error;
use crate::security::Security;
use crate::thread::{ShutdownableThread, StopSignal};
use crate::zk::call::call_all;
use crate::zk::error::ZkError;
use crate::zk::event::ZkEvent;
use crate::zk::event_queue::EventQueue;
use crate::zk::request::{Children, Create, Creation, Delete, DeleteTogether, Get, Set, ZkRequest};
use crate::zk::session::{Caller, ZkSession};
use crate::zk::supervisor;
use crate::zk::watch_request::{WatchChildren, WatchData};

/// Attempts to create a node whose parents other clients keep deleting.
const PARENT_ATTEMPTS: usize = 8;

/// Addresses, timeouts and credentials of ZooKeeper.
#[derive(Clone, Debug)]
pub(crate) struct ZkConfig {
    /// `host:port[,host:port][/chroot]`.
    pub(crate) connect: String,
    /// The requested timeout; the servers may grant another.
    pub(crate) session_timeout: Duration,
    /// The limit for the first connection.
    pub(crate) connection_timeout: Duration,
    #[cfg_attr(not(feature = "security"), expect(dead_code))]
    pub(crate) security: Security,
}

impl ZkConfig {
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        Self {
            connect: config.zookeeper_connect().unwrap_or_default().to_owned(),
            session_timeout: config.zookeeper_session_timeout(),
            connection_timeout: config.zookeeper_connection_timeout(),
            security: config.security().clone(),
        }
    }
}

/// The content and metadata of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Znode {
    pub(crate) data: Vec<u8>,
    /// Number of changes of the data.
    pub(crate) version: i32,
    /// Transaction that created the node.
    pub(crate) created: i64,
    /// Transaction that last wrote the data.
    pub(crate) modified: i64,
    /// Time of that transaction, in milliseconds since 1970.
    pub(crate) modified_at: i64,
    /// Session of an ephemeral node; `None` for a persistent node.
    pub(crate) ephemeral_owner: Option<i64>,
}

/// How long a node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeLifetime {
    Persistent,
    /// Deleted when the session ends.
    Ephemeral,
}

/// The result of a successful create request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreateOutcome {
    Created,
    /// A node exists already.
    ///
    /// A persistent node may come from this call, if the connection broke. An ephemeral one does not.
    Exists,
}

/// A client that replaces its ZooKeeper session when it expires.
///
/// Paths are relative to the chroot. Calls block and may come from any thread. They wait through
/// short disconnects and end after the session or the connection timeout, the longer of both.
/// A write fails with [`ZkError::SessionExpired`] when the session of its call ends.
pub(crate) struct ZkClient {
    pub(super) session: Arc<ZkSession>,
    /// Ends the calls made through this handle.
    caller: Caller,
    /// `None` once closed, and in a handle that only [observes](Self::observing).
    thread: Mutex<Option<ShutdownableThread>>,
    /// The timer of [`cancel_at`](Self::cancel_at).
    cancelling: Mutex<Option<Task<()>>>,
}

impl ZkClient {
    /// Connects within the connection timeout. The receiver ends when the client is closed.
    ///
    /// # Errors
    /// [`Error::MissingChroot`]: the chroot is never created (KAFKA-2088).
    /// [`Error::ZooKeeper`]: no server can be reached.
    pub(crate) fn connect(config: ZkConfig) -> Result<(Arc<Self>, Receiver<ZkEvent>), Error> {
        let connect = ConnectString::parse(&config.connect)?;
        check_timeouts(&config)?;
        let executor = Arc::new(Executor::new());
        let (events, receiver) = EventQueue::new(Arc::clone(&executor));
        let session = Arc::new(ZkSession::new(config, connect, executor, events));
        let (report, connected) = bounded(1);
        let supervised = Arc::clone(&session);
        let thread = ShutdownableThread::start("zk-session", move |_| {
            supervisor::run(supervised, report);
        })?;
        // Fails only if the supervisor dies; it observes the connection timeout itself.
        connected.recv().unwrap_or(Err(Error::Closed))?;
        let caller = Caller {
            stop: session.cancel_signal(),
            within_lease: false,
            session: None,
            timeout: None,
        };
        let client = Self {
            caller,
            session,
            thread: Mutex::new(Some(thread)),
            cancelling: Mutex::default(),
        };
        Ok((Arc::new(client), receiver))
    }

    /// Returns a handle whose calls also end at `stop`. It cannot close the session.
    pub(crate) fn observing(&self, stop: &StopSignal) -> Arc<Self> {
        self.handle(Caller {
            stop: stop.clone(),
            ..self.caller.clone()
        })
    }

    /// Returns a handle that writes only in this session.
    ///
    /// In the next session, the nodes of this one may belong to another member.
    pub(crate) fn in_session(&self, session: i64) -> Arc<Self> {
        self.handle(Caller {
            session: Some(session),
            ..self.caller.clone()
        })
    }

    /// Returns a handle whose calls wait for a connection only until [`lease_ends`](Self::lease_ends).
    pub(crate) fn within_lease(&self) -> Arc<Self> {
        self.handle(Caller {
            within_lease: true,
            ..self.caller.clone()
        })
    }

    /// Returns a handle whose calls each end after `timeout`.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Arc<Self> {
        self.handle(Caller {
            timeout: Some(timeout),
            ..self.caller.clone()
        })
    }

    /// Returns the session id, or `None` after a session expired and before the next one.
    pub(crate) fn session_id(&self) -> Option<i64> {
        self.session.id()
    }

    /// Returns the timeout that the servers granted.
    pub(crate) fn session_timeout(&self) -> Duration {
        self.session.timeout()
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.session.is_connected()
    }

    /// Returns the time until which the servers keep the session.
    ///
    /// This is three quarters of the session timeout after the last successful write or sync was sent.
    pub(crate) fn lease_ends(&self) -> Instant {
        self.session.lease_ends()
    }

    /// Returns whether `session` is current and its lease has not ended.
    ///
    /// Then no other member can own its nodes. Does not block.
    pub(crate) fn is_leased(&self, session: i64) -> bool {
        self.session_id() == Some(session) && Instant::now() < self.lease_ends()
    }

    /// Reads a node. Returns `None` if it does not exist.
    pub(crate) fn get(&self, path: &str) -> Result<Option<Znode>, ZkError> {
        self.call(path, Get)
    }

    #[cfg(all(test, any(feature = "embedded", feature = "real-brokers")))]
    pub(crate) fn exists(&self, path: &str) -> Result<bool, ZkError> {
        Ok(self.get(path)?.is_some())
    }

    /// Returns the sorted names of the children, or `None` if the node does not exist.
    pub(crate) fn children(&self, path: &str) -> Result<Option<Vec<String>>, ZkError> {
        self.call(path, Children)
    }

    /// Creates one node. Fails with [`ZkError::NoNode`] if its parent is missing.
    pub(crate) fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: NodeLifetime,
    ) -> Result<CreateOutcome, ZkError> {
        let data = data.into();
        self.call(path, Create { data, mode })
    }

    /// Creates a node, and its missing parents as empty persistent nodes.
    ///
    /// Fails with [`ZkError::NoNode`] if the chroot is missing.
    pub(crate) fn create_with_parents(
        &self,
        path: &str,
        data: &[u8],
        mode: NodeLifetime,
    ) -> Result<CreateOutcome, ZkError> {
        for _ in 0..PARENT_ATTEMPTS {
            match self.create(path, data, mode) {
                Err(ZkError::NoNode { .. }) => {}
                result => return result,
            }
            // Create only missing parents, because an ACL may forbid writes further up.
            match path.rsplit_once('/') {
                None | Some(("", _)) => break,
                Some((parent, _)) => {
                    self.create_with_parents(parent, &[], NodeLifetime::Persistent)?;
                }
            }
        }
        Err(ZkError::NoNode { path: path.into() })
    }

    /// Replaces the data of a node and returns the new version.
    ///
    /// Fails with [`ZkError::NoNode`], or with [`ZkError::BadVersion`] if `version` is not the current one.
    pub(crate) fn set(
        &self,
        path: &str,
        data: &[u8],
        version: Option<i32>,
    ) -> Result<i32, ZkError> {
        let data = data.into();
        self.call(path, Set { data, version })
    }

    /// Deletes a node, if `version` is `None` or current. Returns `false` if it did not exist.
    pub(crate) fn delete(&self, path: &str, version: Option<i32>) -> Result<bool, ZkError> {
        self.call(path, Delete { version })
    }

    /// Deletes all of the nodes in this order, or none. The error names the failed node.
    pub(crate) fn delete_together(&self, paths: Vec<String>) -> Result<(), ZkError> {
        let first = paths.first().cloned().unwrap_or_default();
        self.call(&first, DeleteTogether(paths))
    }

    /// Lists a node and all its descendants, parents first. Empty if the node does not exist.
    pub(crate) fn tree(&self, path: &str) -> Result<Vec<String>, ZkError> {
        let mut tree = Vec::new();
        let mut level = vec![String::from(path)];
        while !level.is_empty() {
            let children = self.children_all(&level);
            let mut below = Vec::new();
            for (parent, children) in level.into_iter().zip(children) {
                if let Some(children) = children? {
                    below.extend(children.iter().map(|child| format!("{parent}/{child}")));
                    tree.push(parent);
                }
            }
            level = below;
        }
        Ok(tree)
    }

    /// [`get`](Self::get) of many nodes in one pipeline.
    pub(crate) fn get_all(&self, paths: &[String]) -> Vec<Result<Option<Znode>, ZkError>> {
        self.call_all(paths.iter().map(|path| (path.clone(), Get)))
    }

    /// Returns [`Znode::created`] of many nodes in one pipeline. `None` for a missing node.
    pub(crate) fn created_all(&self, paths: &[String]) -> Vec<Result<Option<i64>, ZkError>> {
        self.call_all(paths.iter().map(|path| (path.clone(), Creation)))
    }

    /// [`children`](Self::children) of many nodes in one pipeline.
    pub(crate) fn children_all(
        &self,
        paths: &[String],
    ) -> Vec<Result<Option<Vec<String>>, ZkError>> {
        self.call_all(paths.iter().map(|path| (path.clone(), Children)))
    }

    /// [`create`](Self::create) of many nodes (path, data) in one pipeline.
    pub(crate) fn create_all(
        &self,
        nodes: &[(String, Vec<u8>)],
        mode: NodeLifetime,
    ) -> Vec<Result<CreateOutcome, ZkError>> {
        let nodes = nodes.iter().cloned();
        self.call_all(nodes.map(|(path, data)| (path, Create { data, mode })))
    }

    /// [`set`](Self::set) of many nodes (path, data, version) in one pipeline.
    pub(crate) fn set_all(
        &self,
        nodes: &[(String, Vec<u8>, Option<i32>)],
    ) -> Vec<Result<i32, ZkError>> {
        let nodes = nodes.iter().cloned();
        self.call_all(nodes.map(|(path, data, version)| (path, Set { data, version })))
    }

    /// [`delete`](Self::delete) of many nodes (path, version) in one pipeline, in this order.
    pub(crate) fn delete_all(&self, nodes: &[(String, Option<i32>)]) -> Vec<Result<bool, ZkError>> {
        let nodes = nodes.iter().cloned();
        self.call_all(nodes.map(|(path, version)| (path, Delete { version })))
    }

    /// Lists the children of a node and reports their next change once.
    ///
    /// The event is [`ZkEvent::ChildrenChanged`] or [`ZkEvent::NodeDeleted`].
    /// If the node does not exist, returns `None` and reports [`ZkEvent::NodeCreated`].
    /// Call this again after each event. The watch survives reconnects, but not the end of the session.
    pub(crate) fn watch_children(&self, path: &str) -> Result<Option<Vec<String>>, ZkError> {
        self.call(path, WatchChildren)
    }

    /// Reads a node and reports its next change once.
    ///
    /// The event is [`ZkEvent::DataChanged`], [`ZkEvent::NodeDeleted`] or [`ZkEvent::NodeCreated`].
    /// Otherwise like [`watch_children`](Self::watch_children).
    pub(crate) fn watch_data(&self, path: &str) -> Result<Option<Znode>, ZkError> {
        self.call(path, WatchData)
    }

    /// [`watch_data`](Self::watch_data) of many nodes in one pipeline.
    pub(crate) fn watch_data_all(&self, paths: &[String]) -> Vec<Result<Option<Znode>, ZkError>> {
        self.call_all(paths.iter().map(|path| (path.clone(), WatchData)))
    }

    /// Ends all current and future calls with [`ZkError::Cancelled`].
    ///
    /// The session lives until [`close`](Self::close).
    pub(crate) fn cancel(&self) {
        self.session.cancel();
    }

    /// Calls [`cancel`](Self::cancel) at that time, unless the client is closed earlier.
    pub(crate) fn cancel_at(&self, when: Instant) {
        let session = Arc::downgrade(&self.session);
        let cancelling = self.session.executor.spawn(async move {
            Timer::at(when).await;
            if let Some(session) = session.upgrade() {
                session.cancel();
            }
        });
        *self.cancelling.lock() = Some(cancelling);
    }

    /// Revokes a pending [`cancel_at`](Self::cancel_at).
    pub(crate) fn cancel_later(&self) {
        drop(self.cancelling.lock().take());
    }

    /// Returns a signal that stops when all calls are cancelled.
    pub(crate) fn cancel_signal(&self) -> StopSignal {
        self.session.cancel_signal()
    }

    /// Cancels all calls and ends the session, so that the servers delete its ephemeral nodes.
    ///
    /// Waits for the servers' response for 1.5 s at most. Further calls have no effect.
    pub(crate) fn close(&self) {
        let thread = self.thread.lock().take();
        if let Some(mut thread) = thread {
            drop(self.cancelling.lock().take());
            self.cancel();
            self.session.closing.ring();
            thread.stop();
        }
    }

    fn call<R: ZkRequest>(&self, path: &str, request: R) -> Result<R::Response, ZkError> {
        let mut results = self.call_all(iter::once((path.to_owned(), request)));
        results.pop().unwrap_or(Err(ZkError::Cancelled))
    }

    fn call_all<R: ZkRequest>(
        &self,
        requests: impl Iterator<Item = (String, R)>,
    ) -> Vec<Result<R::Response, ZkError>> {
        call_all(&self.session, &self.caller, requests.collect())
    }

    /// Another handle of the same session.
    fn handle(&self, caller: Caller) -> Arc<Self> {
        Arc::new(Self {
            session: Arc::clone(&self.session),
            caller,
            thread: Mutex::new(None),
            cancelling: Mutex::default(),
        })
    }
}

impl Drop for ZkClient {
    fn drop(&mut self) {
        self.close();
    }
}

fn check_timeouts(config: &ZkConfig) -> Result<(), Error> {
    let timeouts = [
        ("zookeeper.session.timeout.ms", config.session_timeout),
        ("zookeeper.connection.timeout.ms", config.connection_timeout),
    ];
    for (key, timeout) in timeouts {
        let millis = timeout.as_millis();
        if millis == 0 || i32::try_from(millis).is_err() {
            return Err(Error::InvalidConfig {
                key: key.into(),
                reason: format!("{millis} is not between 1 and {}", i32::MAX),
            });
        }
    }
    Ok(())
}
