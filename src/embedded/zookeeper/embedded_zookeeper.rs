//! The server, with methods that cause faults.

use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::Receiver;

use crate::embedded::acceptor::Acceptor;
use crate::embedded::reserved_port::ReservedPort;
use crate::embedded::zookeeper::data::session::SessionInfo;
use crate::embedded::zookeeper::local_session::LocalSession;
use crate::embedded::zookeeper::options::EmbeddedZooKeeperOptions;
use crate::embedded::zookeeper::server::Server;
use crate::error::Error;
use crate::sync::Mutex;
use crate::thread::ShutdownableThread;

/// A ZooKeeper server inside the process, for development and tests.
///
/// It speaks the protocol of ZooKeeper 3.4 on a loopback port. Dropping it stops the server and
/// deletes the nodes, unless the options name a data folder.
#[derive(Debug)]
pub struct EmbeddedZooKeeper {
    pub(crate) server: Arc<Server>,
    port: ReservedPort,
    running: Mutex<ServerThreads>,
}

#[derive(Debug, Default)]
struct ServerThreads {
    acceptor: Option<Acceptor>,
    expiry: Option<ShutdownableThread>,
    refuses: bool,
}

impl EmbeddedZooKeeper {
    /// Starts a server.
    ///
    /// # Errors
    /// - [`Error::ZooKeeper`] if the port is in use
    /// - [`Error::InvalidArgument`] for invalid options
    /// - [`Error::DataFolder`] if the folder cannot be used
    pub fn start(options: EmbeddedZooKeeperOptions) -> Result<Self, Error> {
        options.check()?;
        let port = ReservedPort::new(options.port).map_err(|error| Error::ZooKeeper {
            doing: format!("binding port {}", options.port),
            source: Box::new(error),
        })?;
        let path = options.data_dir.clone().unwrap_or_default();
        let server = Server::new(options);
        let server = server.map_err(|source| Error::DataFolder { path, source })?;
        let zookeeper = Self {
            server: Arc::new(server),
            port,
            running: Mutex::default(),
        };
        zookeeper.restart()?;
        Ok(zookeeper)
    }

    /// Returns the address, for `zookeeper.connect`.
    pub fn connect_string(&self) -> String {
        self.port.address().to_string()
    }

    /// Returns the port, which a restart does not change.
    pub fn port(&self) -> u16 {
        self.port.port()
    }

    /// Opens a session without a connection.
    pub fn local_session(&self) -> LocalSession {
        LocalSession::open(&self.server)
    }

    /// Returns all sessions, oldest first.
    pub fn sessions(&self) -> Vec<SessionInfo> {
        self.server.database().session_infos()
    }

    /// Returns a channel that receives the path and data of each node that is created or set.
    ///
    /// Unlike a watch, it also reports data that the next write replaces at once. While 10,000
    /// writes wait in the channel, it omits further ones.
    pub fn record_writes(&self) -> Receiver<(String, Vec<u8>)> {
        self.server.database().record_writes()
    }

    /// Expires a session at once: deletes its ephemeral nodes and closes its connection.
    ///
    /// Returns `false` if the session does not exist.
    pub fn expire_session(&self, id: i64) -> bool {
        self.server.expire_session(id)
    }

    /// Simulates a server that has lost its ensemble, for the connection of one session.
    ///
    /// Over this connection, reads keep returning the nodes as they are now, pings succeed, and
    /// writes and syncs get no response. For all other clients the session expires. New connections
    /// are not affected. Returns `false` if the session has no connection.
    pub fn isolate_session(&self, id: i64) -> bool {
        self.server.database().isolate(id)
    }

    /// Closes all connections. Clients can reconnect at once and keep their sessions.
    pub fn drop_connections(&self) {
        self.server.drop_connections();
    }

    /// Refuses new connections, or accepts them again. Existing connections are not affected.
    pub fn refuse_connections(&self, refuses: bool) -> Result<(), Error> {
        let mut running = self.running.lock();
        running.refuses = refuses;
        self.listen_or_not(&mut running)
    }

    /// Makes the server hang, or ends that. It accepts connections, but sends no responses.
    ///
    /// Sessions can expire during this time.
    pub fn silence(&self, is_silent: bool) {
        self.server.set_silent(is_silent);
    }

    /// Delays every response and event. Zero ends that.
    pub fn delay(&self, delay: Duration) {
        *self.server.faults.delay.lock() = delay;
    }

    /// Damages the first byte of a node's data in the next `count` responses that contain it.
    pub fn damage_reads(&self, path: &str, count: usize) {
        let mut damaged = self.server.faults.damaged.lock();
        damaged.insert(path.to_owned(), count);
    }

    /// Stops the server as a crash does: closes all connections and refuses new ones.
    ///
    /// Nodes and sessions exist again after [`restart`](Self::restart).
    pub fn stop(&self) {
        self.stop_running(&mut self.running.lock());
    }

    /// Restarts the server. All session timeouts start again.
    ///
    /// # Errors
    /// [`Error::ZooKeeper`] if the port is in use, [`Error::Thread`] if no thread can start.
    pub fn restart(&self) -> Result<(), Error> {
        let mut running = self.running.lock();
        self.stop_running(&mut running);
        self.server.set_running(true);
        let server = Arc::clone(&self.server);
        running.expiry = Some(ShutdownableThread::start("zk-expiry", move |stop| {
            server.expire_sessions(&stop);
        })?);
        self.listen_or_not(&mut running)
    }

    fn stop_running(&self, running: &mut ServerThreads) {
        self.server.set_running(false);
        running.acceptor = None;
        running.expiry = None;
        self.server.drop_connections();
    }

    fn listen_or_not(&self, running: &mut ServerThreads) -> Result<(), Error> {
        if running.refuses || !self.server.is_running() {
            running.acceptor = None;
        } else if running.acceptor.is_none() {
            let address = self.port.address();
            let listener = self.port.listen().map_err(|error| Error::ZooKeeper {
                doing: format!("listening on {address}"),
                source: Box::new(error),
            })?;
            let server = Arc::clone(&self.server);
            let admit = move |socket, peer| server.admit(socket, peer);
            let name = String::from("embedded-zookeeper");
            running.acceptor = Some(Acceptor::start(name, address, listener, admit)?);
        }
        Ok(())
    }
}

impl Drop for EmbeddedZooKeeper {
    fn drop(&mut self) {
        self.stop();
    }
}
