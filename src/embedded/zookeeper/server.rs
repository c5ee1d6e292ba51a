//! Accepts connections, and expires sessions.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::embedded::server_socket::ServerSocket;
use crate::embedded::zookeeper::connection::ZkConnection;
use crate::embedded::zookeeper::data::database::Database;
use crate::embedded::zookeeper::data::local_event::LocalEvent;
use crate::embedded::zookeeper::data::session::{EventSink, OpenSession};
use crate::embedded::zookeeper::faults::Faults;
use crate::embedded::zookeeper::options::EmbeddedZooKeeperOptions;
use crate::embedded::zookeeper::outbox::{ConnectionInfo, Outbox};
use crate::thread::{ShutdownableThread, StopSignal};

/// The state that the threads of a server share.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) options: EmbeddedZooKeeperOptions,
    is_running: AtomicBool,
    /// In the order of their start. Locked before the database.
    connections: Mutex<BTreeMap<u64, OpenConnection>>,
    database: Mutex<Database>,
    pub(crate) faults: Arc<Faults>,
}

#[derive(Debug)]
struct OpenConnection {
    outbox: Arc<Outbox>,
    /// The reading thread, which owns the writing one.
    thread: ShutdownableThread,
}

impl Server {
    /// Fails if the data folder cannot be used.
    pub(crate) fn new(options: EmbeddedZooKeeperOptions) -> io::Result<Self> {
        let database = Database::open(options.data_dir.as_deref())?;
        Ok(Self {
            options,
            is_running: AtomicBool::new(false),
            connections: Mutex::default(),
            database: Mutex::new(database),
            faults: Arc::default(),
        })
    }

    pub(crate) fn database(&self) -> MutexGuard<'_, Database> {
        self.database.lock()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is_running.load(Ordering::SeqCst)
    }

    /// Starts or stops the server. All session timeouts start again.
    pub(crate) fn set_running(&self, is_running: bool) {
        let mut database = self.database();
        database.sessions.values_mut().for_each(OpenSession::touch);
        self.is_running.store(is_running, Ordering::SeqCst);
    }

    pub(crate) fn admit(
        self: &Arc<Self>,
        socket: ServerSocket,
        peer: SocketAddr,
    ) -> io::Result<()> {
        self.reap();
        let socket = Arc::new(socket);
        let reading = Arc::clone(&socket);
        let outbox = Arc::new(Outbox::new(socket, peer, Arc::clone(&self.faults)));
        let connection = ZkConnection::new(Arc::clone(self), Arc::clone(&outbox));
        let mut connections = self.connections.lock();
        let last = connections.last_key_value();
        let number = last.map_or(1, |(last, _)| last + 1);
        let writer = Arc::clone(&outbox);
        let thread = ShutdownableThread::start(format!("zk-read-{number}"), move |_| {
            let written = Arc::clone(&writer);
            let name = format!("zk-write-{number}");
            match ShutdownableThread::start(name, move |_| written.write_frames()) {
                Ok(_writing) => connection.serve(&reading),
                Err(error) => {
                    warn!("{}", error.chain());
                    writer.cut();
                }
            }
        });
        let thread = thread.map_err(io::Error::other)?;
        connections.insert(number, OpenConnection { outbox, thread });
        Ok(())
    }

    pub(crate) fn connection_infos(&self) -> Vec<ConnectionInfo> {
        self.reap();
        let connections = self.connections.lock();
        let open = connections.values();
        open.map(|connection| connection.outbox.info()).collect()
    }

    /// Closes all connections, and waits for their threads.
    pub(crate) fn drop_connections(&self) {
        let open = std::mem::take(&mut *self.connections.lock());
        for connection in open.values() {
            connection.outbox.cut();
        }
        drop(open);
    }

    pub(crate) fn set_silent(&self, is_silent: bool) {
        self.faults.is_silent.store(is_silent, Ordering::SeqCst);
        for connection in self.connections.lock().values() {
            connection.outbox.wake();
        }
    }

    /// Expires a session and closes its connection. Returns `false` if it does not exist.
    pub(crate) fn expire_session(&self, id: i64) -> bool {
        let sink = self.database().close_session(id);
        match sink {
            Some(Some(EventSink::Connection(outbox))) => outbox.cut(),
            Some(Some(EventSink::Local(events))) => events.push(LocalEvent::Expired),
            Some(None) => {}
            None => return false,
        }
        true
    }

    /// Expires sessions until the stop. Runs in the thread `zk-expiry`.
    pub(crate) fn expire_sessions(&self, stop: &StopSignal) {
        while stop.wait(self.until_expiry()) {
            let now = Instant::now();
            let is_overdue =
                |session: &OpenSession| session.deadline.is_some_and(|deadline| deadline <= now);
            let mut overdue: Vec<i64> = Vec::new();
            for (id, session) in &self.database().sessions {
                overdue.extend(is_overdue(session).then_some(*id));
            }
            for id in overdue {
                debug!("embedded zookeeper expires session {id:#x}");
                self.expire_session(id);
            }
            self.reap();
        }
    }

    /// Returns the time until the next expiry, at most a tick, because new sessions can expire earlier.
    fn until_expiry(&self) -> Duration {
        let database = self.database();
        let sessions = database.sessions.values();
        let next = sessions.filter_map(|session| session.deadline).min();
        let wait = next.map_or(self.options.tick, |next| {
            next.saturating_duration_since(Instant::now())
        });
        wait.clamp(Duration::from_millis(1), self.options.tick)
    }

    /// Removes closed connections.
    fn reap(&self) {
        let mut connections = self.connections.lock();
        connections.retain(|_, connection| !connection.thread.is_finished());
    }
}
