use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_executor::{Executor, Task};
use async_io::Timer;
use futures_lite::future;
use parking_lot::Mutex;
use zookeeper_client::{Client, Error, SessionInfo};

use crate::cluster::BrokerAddress;
use crate::zk::access::Access;
#[cfg(feature = "security")]
use crate::zk::login::{connect, uses_tls};
use crate::zk::session::ZkSession;
use crate::zk::watches::Watches;

/// One connection to a server. A new link replaces a broken one.
pub(super) struct Link {
    pub(super) client: Client,
    /// Number of the link, from 1.
    pub(super) generation: u64,
    /// The session that this link belongs to.
    pub(super) session: i64,
    pub(super) watches: Arc<Watches>,
    pub(super) access: Access,
}

/// A link with the parts that only the supervisor owns.
pub(super) struct OwnedLink {
    pub(super) link: Arc<Link>,
    /// The task that serves the socket.
    ///
    /// Dropping it closes the socket and keeps the session. If it ends after the last [`Link`] is
    /// dropped, it closes the session.
    pub(super) service: Task<()>,
    /// A time at which the session was alive.
    pub(super) opened: Instant,
}

/// Why a link could not be opened.
#[cfg_attr(not(feature = "security"), expect(dead_code))]
pub(super) enum OpenError {
    /// The server does not know the session.
    SessionRefused,
    /// An old server closed the connection at a request that the next attempt omits.
    Interrupted,
    /// The cause needs a diagnosis.
    Failed(String),
    /// The cause is known, and a retry may succeed.
    Diagnosed(String),
    /// The TLS handshake or the login failed, so retries need a pause.
    Rejected(String),
}

impl From<Error> for OpenError {
    fn from(error: Error) -> Self {
        match error {
            Error::SessionExpired => Self::SessionRefused,
            error => Self::Failed(error.to_string()),
        }
    }
}

/// Connects to one server, to resume the session `info` or to open a new one.
///
/// `connect_timeout` limits the connection and the server's response together.
pub(super) async fn open(
    server: &BrokerAddress,
    session: &ZkSession,
    info: Option<SessionInfo>,
    generation: u64,
    connect_timeout: Duration,
) -> Result<OwnedLink, OpenError> {
    let opened = Instant::now();
    // Servers 3.4 close the connection at any request of a later version.
    let mut connector = Client::connector()
        .with_server_version(3, 4, 6)
        .with_session_timeout(session.config.session_timeout)
        .with_fail_eagerly();
    if let Some(info) = info {
        connector = connector.with_session(info);
    }
    let spawner = Spawner::new(&session.executor);
    let late = async {
        Timer::after(connect_timeout).await;
        Err(OpenError::Failed("no response".into()))
    };
    let connected = future::or(spawner.scope(connect(connector, server, session)), late).await;
    // The diagnosis uses clear text, and would report that the server requires TLS.
    #[cfg(feature = "security")]
    if let Err(OpenError::Failed(reason)) = &connected
        && uses_tls(session)
    {
        return Err(OpenError::Diagnosed(reason.clone()));
    }
    let (client, access) = connected?;
    let Some(service) = spawner.into_spawned() else {
        return Err(OpenError::Failed("no service task".into()));
    };
    let link = Link {
        generation,
        session: client.session_id().0,
        watches: Arc::clone(&session.watches),
        client,
        access,
    };
    Ok(OwnedLink {
        link: Arc::new(link),
        service,
        opened,
    })
}

#[cfg(not(feature = "security"))]
async fn connect(
    connector: zookeeper_client::Connector,
    server: &BrokerAddress,
    session: &ZkSession,
) -> Result<(Client, Access), OpenError> {
    let cluster = format!("{server}{}", session.connect.chroot());
    Ok((connector.connect(&cluster).await?, Access::default()))
}

/// Keeps the task that the crate spawns for each client, so that the supervisor can end it.
struct Spawner {
    executor: Arc<Executor<'static>>,
    spawned: Mutex<Option<Task<()>>>,
}

impl Spawner {
    fn new(executor: &Arc<Executor<'static>>) -> Self {
        Self {
            executor: Arc::clone(executor),
            spawned: Mutex::new(None),
        }
    }

    /// Polls `inner` with this spawner in scope.
    ///
    /// The scope ends with each poll, because it applies to all tasks of the thread.
    async fn scope<T>(&self, inner: impl Future<Output = T>) -> T {
        let mut inner = pin!(inner);
        poll_fn(|context| {
            let _scope = spawns_core::enter(self);
            inner.as_mut().poll(context)
        })
        .await
    }

    fn into_spawned(self) -> Option<Task<()>> {
        self.spawned.into_inner()
    }
}

impl spawns_core::Spawn for Spawner {
    fn spawn(&self, task: spawns_core::Task) {
        let task = self.executor.spawn(Box::into_pin(task.future));
        *self.spawned.lock() = Some(task);
    }
}
