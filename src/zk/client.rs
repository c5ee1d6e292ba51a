use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, bounded};
use parking_lot::Mutex;

use crate::error::Error;
use crate::sync;
use crate::thread::{ShutdownableThread, StopSignal, ThreadFailure};
use crate::zk::call::call_all;
use crate::zk::config::ZkConfig;
use crate::zk::error::ZkError;
use crate::zk::event::ZkEvent;
use crate::zk::request::{ZkRequest, ZkResponse};
use crate::zk::session::{Caller, ZkSession};
use crate::zk::supervisor;
use crate::zk::znode::{CreateOutcome, NodeLifetime, Znode};

/// Attempts to create a node whose parents other clients keep deleting.
const PARENT_ATTEMPTS: usize = 8;

/// A client that replaces its ZooKeeper session when it expires.
///
/// Paths are relative to the chroot. Calls block and may come from any thread. They wait through
/// short disconnects and end after the session or the connection timeout without progress, the longer of both.
/// A write fails with [`ZkError::SessionExpired`] when the session of its call ends.
pub(crate) struct ZkClient {
    pub(super) session: Arc<ZkSession>,
    /// Ends the calls made through this handle.
    caller: Caller,
    /// `None` once closed, and in a handle that only [observes](Self::observing).
    thread: Mutex<Option<ShutdownableThread>>,
}

impl ZkClient {
    /// Connects within the connection timeout. The receiver ends when the client is closed.
    ///
    /// # Errors
    /// [`Error::MissingChroot`]: the chroot is never created (KAFKA-2088).
    /// [`Error::ZooKeeper`]: no server can be reached.
    pub(crate) fn connect(config: ZkConfig) -> Result<(Arc<Self>, Receiver<ZkEvent>), Error> {
        Self::connect_member(config, &ThreadFailure::default())
    }

    /// As [`connect`](Self::connect), and records a panic of the thread `zk-session` in `failure`.
    pub(crate) fn connect_member(
        config: ZkConfig,
        failure: &ThreadFailure,
    ) -> Result<(Arc<Self>, Receiver<ZkEvent>), Error> {
        #[cfg(all(test, feature = "embedded"))]
        if let Some(connected) = crate::zk::tests::in_memory::connect(&config) {
            return Ok(connected);
        }
        let (session, receiver) = ZkSession::new(config)?;
        let (report, connected) = bounded(1);
        let supervised = Arc::clone(&session);
        let thread = ShutdownableThread::start_vital("zk-session", failure, move |_| {
            supervisor::run(supervised, report);
        })?;
        // Fails only if the supervisor dies; it observes the connection timeout itself.
        connected.recv().unwrap_or(Err(Error::Closed))?;
        Ok((Self::new(session, Some(thread)), receiver))
    }

    /// Creates the first handle of a session, which `thread` supervises.
    pub(super) fn new(session: Arc<ZkSession>, thread: Option<ShutdownableThread>) -> Arc<Self> {
        let caller = Caller {
            stop: session.requests_cancelled(),
            within_lease: false,
            needs_link: false,
            is_progress: false,
            session: None,
            timeout: None,
        };
        Arc::new(Self {
            caller,
            session,
            thread: Mutex::new(thread),
        })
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

    /// Returns a handle whose calls do not wait for a connection.
    pub(crate) fn while_connected(&self) -> Arc<Self> {
        self.handle(Caller {
            needs_link: true,
            ..self.caller.clone()
        })
    }

    /// Returns a handle that calls [`on_progress`](Self::on_progress) for each successful request.
    pub(crate) fn with_progress(&self) -> Arc<Self> {
        self.handle(Caller {
            is_progress: true,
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
        self.session_id() == Some(session) && sync::now() < self.lease_ends()
    }

    /// Returns whether the current session has created this ephemeral node.
    pub(crate) fn owns(&self, node: &Znode) -> bool {
        node.ephemeral_owner.is_some() && node.ephemeral_owner == self.session_id()
    }

    /// Reads a node. Returns `None` if it does not exist.
    pub(crate) fn get(&self, path: &str) -> Result<Option<Znode>, ZkError> {
        self.call(path, ZkRequest::Get, ZkResponse::node)
    }

    #[cfg(all(test, feature = "embedded"))]
    pub(crate) fn exists(&self, path: &str) -> Result<bool, ZkError> {
        Ok(self.get(path)?.is_some())
    }

    /// Returns the sorted names of the children, or `None` if the node does not exist.
    pub(crate) fn children(&self, path: &str) -> Result<Option<Vec<String>>, ZkError> {
        self.call(path, ZkRequest::Children, ZkResponse::children)
    }

    /// Creates one node. Fails with [`ZkError::NoNode`] if its parent is missing.
    pub(crate) fn create(
        &self,
        path: &str,
        data: &[u8],
        lifetime: NodeLifetime,
    ) -> Result<CreateOutcome, ZkError> {
        let data = data.into();
        self.call(
            path,
            ZkRequest::Create { data, lifetime },
            ZkResponse::created,
        )
    }

    /// Creates a node, and its missing parents as empty persistent nodes.
    ///
    /// Fails with [`ZkError::NoNode`] if the chroot is missing.
    pub(crate) fn create_with_parents(
        &self,
        path: &str,
        data: &[u8],
        lifetime: NodeLifetime,
    ) -> Result<CreateOutcome, ZkError> {
        for _ in 0..PARENT_ATTEMPTS {
            match self.create(path, data, lifetime) {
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
    /// Without a version, a lost request fails with [`ZkError::ConnectionLost`]: a repeat could undo a later write.
    pub(crate) fn set(
        &self,
        path: &str,
        data: &[u8],
        version: Option<i32>,
    ) -> Result<i32, ZkError> {
        let data = data.into();
        self.call(path, ZkRequest::Set { data, version }, ZkResponse::version)
    }

    /// Deletes a node. Returns `false` if it did not exist, or another client changed it in between.
    pub(crate) fn delete(&self, path: &str) -> Result<bool, ZkError> {
        only(self.delete_if(&[path.to_owned()], |_| true))
    }

    /// Deletes the nodes of the current session among `paths`. Returns for each path whether it was deleted.
    pub(crate) fn delete_own(&self, paths: &[String]) -> Vec<Result<bool, ZkError>> {
        match self.session_id() {
            // In a later session, the same path and version can be the node of another client.
            Some(session) => self
                .in_session(session)
                .delete_if(paths, |node| node.ephemeral_owner == Some(session)),
            None => paths.iter().map(|_| Ok(false)).collect(),
        }
    }

    /// Reads nodes without their data, and deletes the selected ones. Takes two round trips.
    ///
    /// Returns for each path whether it was deleted.
    pub(crate) fn delete_if(
        &self,
        paths: &[String],
        is_selected: impl Fn(&Znode) -> bool,
    ) -> Vec<Result<bool, ZkError>> {
        let nodes = self
            .read_all(paths, ZkRequest::Stat, ZkResponse::node)
            .into_iter();
        let selected: Vec<_> = nodes.map(|node| Ok(node?.filter(&is_selected))).collect();
        let deletes = paths.iter().zip(&selected).filter_map(|(path, node)| {
            let &Znode {
                version, created, ..
            } = node.as_ref().ok()?.as_ref()?;
            Some((path.clone(), ZkRequest::Delete { version, created }))
        });
        let mut deleted = self.call_all(deletes, ZkResponse::deleted).into_iter();
        let results = selected.into_iter().map(|node: Result<_, ZkError>| {
            match node?.and_then(|_| deleted.next()) {
                None | Some(Err(ZkError::BadVersion { .. })) => Ok(false),
                Some(result) => result,
            }
        });
        results.collect()
    }

    /// Deletes all of the nodes in this order, or none. The error names the failed node.
    pub(crate) fn delete_together(&self, mut before: Vec<String>) -> Result<(), ZkError> {
        let Some(path) = before.pop() else {
            return Ok(());
        };
        let Some(Znode { created, .. }) = self.call(&path, ZkRequest::Stat, ZkResponse::node)?
        else {
            return Err(ZkError::NoNode { path });
        };
        let request = ZkRequest::DeleteTogether { before, created };
        match self.call(&path, request, ZkResponse::deleted) {
            Err(ZkError::ConnectionLost { .. } | ZkError::Timeout { .. }) => {
                Err(ZkError::TransactionLost { path })
            }
            result => result.map(drop),
        }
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
        self.read_all(paths, ZkRequest::Get, ZkResponse::node)
    }

    /// Returns many nodes without their data, in one pipeline. `None` for a missing node.
    pub(crate) fn stat_all(&self, paths: &[String]) -> Vec<Result<Option<Znode>, ZkError>> {
        self.read_all(paths, ZkRequest::Stat, ZkResponse::node)
    }

    /// [`children`](Self::children) of many nodes in one pipeline.
    pub(crate) fn children_all(
        &self,
        paths: &[String],
    ) -> Vec<Result<Option<Vec<String>>, ZkError>> {
        self.read_all(paths, ZkRequest::Children, ZkResponse::children)
    }

    /// [`create`](Self::create) of many nodes (path, data) in one pipeline.
    pub(crate) fn create_all(
        &self,
        nodes: &[(String, Vec<u8>)],
        lifetime: NodeLifetime,
    ) -> Vec<Result<CreateOutcome, ZkError>> {
        let nodes = nodes.iter().cloned();
        let creates = nodes.map(|(path, data)| (path, ZkRequest::Create { data, lifetime }));
        self.call_all(creates, ZkResponse::created)
    }

    /// [`set`](Self::set) of many nodes (path, data, version) in one pipeline.
    pub(crate) fn set_all(
        &self,
        nodes: &[(String, Vec<u8>, Option<i32>)],
    ) -> Vec<Result<i32, ZkError>> {
        let nodes = nodes.iter().cloned();
        let sets = nodes.map(|(path, data, version)| (path, ZkRequest::Set { data, version }));
        self.call_all(sets, ZkResponse::version)
    }

    /// Lists the children of a node and reports their next change once.
    ///
    /// The event is [`ZkEvent::ChildrenChanged`] or [`ZkEvent::NodeDeleted`].
    /// If the node does not exist, returns `None` and reports [`ZkEvent::NodeCreated`].
    /// Call this again after each event. The watch survives reconnects, but not the end of the session.
    pub(crate) fn watch_children(&self, path: &str) -> Result<Option<Vec<String>>, ZkError> {
        self.call(path, ZkRequest::WatchChildren, ZkResponse::children)
    }

    /// Reads a node and reports its next change once.
    ///
    /// The event is [`ZkEvent::DataChanged`], [`ZkEvent::NodeDeleted`] or [`ZkEvent::NodeCreated`].
    /// Otherwise like [`watch_children`](Self::watch_children).
    pub(crate) fn watch_data(&self, path: &str) -> Result<Option<Znode>, ZkError> {
        self.call(path, ZkRequest::WatchData, ZkResponse::node)
    }

    /// [`watch_data`](Self::watch_data) of many nodes in one pipeline.
    pub(crate) fn watch_data_all(&self, paths: &[String]) -> Vec<Result<Option<Znode>, ZkError>> {
        self.read_all(paths, ZkRequest::WatchData, ZkResponse::node)
    }

    /// As [`get_all`](Self::get_all), but watches the nodes that exist, and reads each again only after its event.
    ///
    /// Only one thread may call this.
    pub(crate) fn get_watched(&self, paths: &[String]) -> Vec<Result<Option<Znode>, ZkError>> {
        let watched = &self.session.events.watched;
        let known = Vec::from_iter(paths.iter().map(|path| (path, watched.get(path))));
        let unknown = known.iter().filter(|(_, node)| node.is_none());
        let reads = unknown.map(|(path, _)| (String::clone(path), ZkRequest::GetAndWatch));
        let mut read = self.call_all(reads, ZkResponse::node).into_iter();
        let nodes = known.into_iter().map(|(path, node)| {
            if node.is_some() {
                return Ok(node);
            }
            let node = read.next().unwrap_or(Err(ZkError::Cancelled));
            watched.on_read(path, node.as_ref().ok().and_then(Option::as_ref));
            node
        });
        nodes.collect()
    }

    /// Ends all current and future calls with [`ZkError::Cancelled`].
    ///
    /// The session lives until [`close`](Self::close).
    pub(crate) fn cancel(&self) {
        self.session.cancel();
    }

    /// Calls [`cancel`](Self::cancel) at that time, unless the client is closed earlier.
    ///
    /// Until then, the client leaves a silent server early.
    pub(crate) fn start_limit(&self, when: Instant) {
        self.session.shutdown_limit.set(Some(when));
    }

    /// Extends the time of [`start_limit`](Self::start_limit) to [`SHUTDOWN_GRACE`](super::SHUTDOWN_GRACE) from now.
    pub(crate) fn on_progress(&self) {
        self.session.shutdown_limit.on_progress();
    }

    /// Undoes [`start_limit`](Self::start_limit).
    pub(crate) fn lift_limit(&self) {
        self.session.shutdown_limit.set(None);
    }

    /// Returns a signal that stops when all calls are cancelled.
    pub(crate) fn requests_cancelled(&self) -> StopSignal {
        self.session.requests_cancelled()
    }

    /// Cancels all calls and ends the session, so that the servers delete its ephemeral nodes.
    ///
    /// Waits 1.5 s at most for the server in use, and as long for the others. Further calls have no effect.
    pub(crate) fn close(&self) {
        let thread = self.thread.lock().take();
        if let Some(mut thread) = thread {
            self.cancel();
            self.session.closing.ring();
            thread.stop();
        }
    }

    fn call<T>(
        &self,
        path: &str,
        request: ZkRequest,
        value: fn(ZkResponse) -> Option<T>,
    ) -> Result<T, ZkError> {
        only(self.call_all([(path.to_owned(), request)], value))
    }

    fn read_all<T>(
        &self,
        paths: &[String],
        request: ZkRequest,
        value: fn(ZkResponse) -> Option<T>,
    ) -> Vec<Result<T, ZkError>> {
        self.call_all(paths.iter().map(|it| (it.clone(), request.clone())), value)
    }

    /// Sends a pipeline, and takes the `value` out of each response.
    fn call_all<T>(
        &self,
        requests: impl IntoIterator<Item = (String, ZkRequest)>,
        value: fn(ZkResponse) -> Option<T>,
    ) -> Vec<Result<T, ZkError>> {
        let outcomes = call_all(&self.session, &self.caller, Vec::from_iter(requests)).into_iter();
        // A link always responds in the kind of the request.
        outcomes
            .map(|it| value(it?).ok_or(ZkError::Cancelled))
            .collect()
    }

    fn handle(&self, caller: Caller) -> Arc<Self> {
        Arc::new(Self {
            session: Arc::clone(&self.session),
            caller,
            thread: Mutex::new(None),
        })
    }
}

impl Drop for ZkClient {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns the result of a pipeline with one request.
fn only<T>(mut results: Vec<Result<T, ZkError>>) -> Result<T, ZkError> {
    results.pop().unwrap_or(Err(ZkError::Cancelled))
}
