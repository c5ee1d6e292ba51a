use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_executor::{Executor, Task};
use futures_lite::future;
use parking_lot::Mutex;
use zookeeper_client::{Acls, Client, CreateMode, Error, MultiWriteError, SessionInfo};

use crate::cluster::BrokerAddress;
use crate::zk::access::Access;
use crate::zk::error::{AttemptError, OpenError};
use crate::zk::link::{Link, Pipeline};
#[cfg(feature = "security")]
use crate::zk::login::{connect, uses_tls};
use crate::zk::request::{ZkRequest, ZkResponse};
use crate::zk::session::ZkSession;
use crate::zk::watch_request::WatchRequests;
use crate::zk::watches::Watches;
use crate::zk::znode::{CreateOutcome, NodeLifetime, Znode};

pub(super) struct SocketLink {
    pub(super) client: Client,
    generation: u64,
    executor: Arc<Executor<'static>>,
    watches: Arc<Watches>,
    access: Access,
    chroot: String,
}

/// A connection with the parts that only the supervisor owns.
pub(super) struct OwnedLink {
    pub(super) link: Arc<SocketLink>,
    /// The task that serves the socket.
    ///
    /// Dropping it closes the socket and keeps the session. If it ends after the last [`SocketLink`] is
    /// dropped, it closes the session.
    pub(super) service: Task<()>,
    /// A time at which the session was alive.
    pub(super) opened: Instant,
    pub(super) address: SocketAddr,
    _tunnel: Option<Task<io::Result<()>>>,
}

/// A client that has opened or resumed a session.
pub(super) struct Connected {
    pub(super) client: Client,
    pub(super) access: Access,
    /// The task that carries the connection over TLS.
    pub(super) tunnel: Option<Task<io::Result<()>>>,
}

/// Connects to one address of `server`, to resume the session `info` or to open a new one.
///
/// `connect_timeout` limits the connection and the server's response together.
pub(super) async fn open(
    server: &BrokerAddress,
    address: SocketAddr,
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
    let spawner = Spawner {
        executor: Arc::clone(&session.executor),
        spawned: Mutex::default(),
    };
    let deadline = opened + connect_timeout;
    let late = async {
        session
            .shutdown_limit
            .end_of_attempt(opened, deadline)
            .await;
        Err(OpenError::Failed("no response".into()))
    };
    let connected = future::or(
        spawner.scope(connect(connector, server, address, session, deadline)),
        late,
    )
    .await;
    // The diagnosis uses clear text, and would report that the server requires TLS.
    #[cfg(feature = "security")]
    if let Err(OpenError::Failed(reason)) = &connected
        && uses_tls(session)
    {
        return Err(OpenError::Diagnosed(reason.clone()));
    }
    let Connected {
        client,
        access,
        tunnel,
    } = connected?;
    let Some(service) = spawner.spawned.into_inner() else {
        return Err(OpenError::Failed("no service task".into()));
    };
    let link = SocketLink {
        generation,
        executor: Arc::clone(&session.executor),
        watches: Arc::clone(&session.watches),
        chroot: session.connect.chroot().to_owned(),
        client,
        access,
    };
    Ok(OwnedLink {
        link: Arc::new(link),
        service,
        opened,
        address,
        _tunnel: tunnel,
    })
}

#[cfg(not(feature = "security"))]
async fn connect(
    connector: zookeeper_client::Connector,
    _server: &BrokerAddress,
    address: SocketAddr,
    session: &ZkSession,
    _deadline: Instant,
) -> Result<Connected, OpenError> {
    let cluster = format!("{address}{}", session.connect.chroot());
    Ok(Connected {
        client: connector.connect(&cluster).await?,
        access: Access::default(),
        tunnel: None,
    })
}

impl Link for SocketLink {
    fn generation(&self) -> u64 {
        self.generation
    }

    fn session(&self) -> i64 {
        self.client.session_id().0
    }

    /// The task runs to its end even if the caller stops waiting, because a server 3.4 closes the connection when the
    /// watcher in a late response is dropped.
    fn send(self: Arc<Self>, pipeline: Pipeline) {
        let executor = Arc::clone(&self.executor);
        executor
            .spawn(async move { self.run(&pipeline).await })
            .detach();
    }
}

/// The response to a request that was sent.
type Sent<'a> = Pin<Box<dyn Future<Output = Result<ZkResponse, AttemptError>> + Send + 'a>>;

impl SocketLink {
    /// Restores the unset watches of the session, and reports the changes that they have missed.
    pub(super) async fn restore_watches(self: Arc<Self>) {
        self.watch_requests().restore().await;
    }

    async fn run(&self, pipeline: &Pipeline) {
        let requests = &pipeline.requests;
        let sent: Vec<Sent<'_>> = requests
            .iter()
            .map(|(path, it)| self.start(path, it))
            .collect();
        for (index, (sent, (_, request))) in sent.into_iter().zip(requests).enumerate() {
            let outcome = match sent.await {
                Ok(response) => Ok(response),
                Err(AttemptError::Refused(error)) => Err(error),
                Err(AttemptError::NoAuth { path }) => {
                    let permission = request.permission();
                    Err(self
                        .access
                        .denied(&self.client, &self.chroot, &path, permission)
                        .await)
                }
                Err(AttemptError::Lost) => continue,
            };
            pipeline.respond(index, outcome);
        }
    }

    /// Sends a request before it returns, so that a pipeline stays in order.
    ///
    /// `WatchChildren` is never part of a pipeline, and is sent at the first poll.
    fn start<'a>(&'a self, path: &'a str, request: &'a ZkRequest) -> Sent<'a> {
        let client = &self.client;
        match request {
            ZkRequest::Get => respond(path, client.get_data(path), |got| match got {
                Ok((data, stat)) => Ok(ZkResponse::Node(Some(Znode::new(data, &stat)))),
                Err(Error::NoNode) => Ok(ZkResponse::Node(None)),
                Err(error) => Err(error),
            }),
            ZkRequest::Stat => respond(path, client.check_stat(path), |stat| {
                Ok(ZkResponse::Node(
                    stat?.map(|it| Znode::new(Vec::new(), &it)),
                ))
            }),
            ZkRequest::Children => respond(path, client.list_children(path), |names| match names {
                Err(Error::NoNode) => Ok(ZkResponse::Children(None)),
                names => Ok(ZkResponse::children_of(Some(names?))),
            }),
            ZkRequest::GetAndWatch => match self.watch_requests().get_and_watch(path) {
                Some(read) => Box::pin(async move { read.await.map(ZkResponse::Node) }),
                None => self.start(path, &ZkRequest::Get),
            },
            ZkRequest::WatchData => {
                let watch = self.watch_requests().watch_data(path);
                let read = self.start(path, &ZkRequest::Get);
                Box::pin(async move {
                    watch.await?;
                    read.await
                })
            }
            ZkRequest::WatchChildren => Box::pin(async move {
                let names = self.watch_requests().watch_children(path).await;
                names.map(ZkResponse::children_of)
            }),
            ZkRequest::Create { data, lifetime } => self.create(path, data, *lifetime),
            ZkRequest::Set { data, version } => {
                let sent = client.set_data(path, data, *version);
                respond(path, sent, |stat| Ok(ZkResponse::Set(stat?.version)))
            }
            ZkRequest::Delete { version, .. } => respond(
                path,
                client.delete(path, Some(*version)),
                |result| match result {
                    Err(Error::NoNode) => Ok(ZkResponse::Deleted(false)),
                    deleted => deleted.map(|()| ZkResponse::Deleted(true)),
                },
            ),
            ZkRequest::DeleteTogether { before, .. } => self.delete_together(before, path),
        }
    }

    fn create<'a>(&'a self, path: &'a str, data: &[u8], lifetime: NodeLifetime) -> Sent<'a> {
        let mode = match lifetime {
            NodeLifetime::Persistent => CreateMode::Persistent,
            NodeLifetime::Ephemeral => CreateMode::Ephemeral,
        };
        let acl = self.access.acl(path);
        let sent = self
            .client
            .create(path, data, &mode.with_acls(Acls::new(&acl)));
        respond(path, sent, |created| match created {
            Err(Error::NodeExists) => Ok(ZkResponse::Created(CreateOutcome::Exists)),
            created => created.map(|_| ZkResponse::Created(CreateOutcome::Created)),
        })
    }

    fn delete_together<'a>(&'a self, before: &'a [String], last: &'a str) -> Sent<'a> {
        let mut writer = self.client.new_multi_writer();
        let added = before
            .iter()
            .map(String::as_str)
            .chain([last])
            .try_for_each(|path| {
                let added = writer.add_delete(path, None);
                added.map_err(|error| AttemptError::new(path, error))
            });
        let sent = added.map(|()| writer.commit());
        Box::pin(async move {
            match sent?.await {
                Ok(_) => Ok(ZkResponse::Deleted(true)),
                Err(MultiWriteError::RequestFailed { source }) => Err(AttemptError::new(
                    before.first().map_or(last, String::as_str),
                    source,
                )),
                Err(MultiWriteError::OperationFailed { index, source }) => {
                    let path = before.get(index).map_or(last, String::as_str);
                    Err(AttemptError::new(path, source))
                }
            }
        })
    }

    fn watch_requests(&self) -> WatchRequests<'_> {
        WatchRequests {
            client: &self.client,
            watches: &self.watches,
            generation: self.generation,
        }
    }
}

/// Converts the crate's result of a request for `path`.
fn respond<'a, T>(
    path: &'a str,
    sent: impl Future<Output = T> + Send + 'a,
    convert: impl FnOnce(T) -> Result<ZkResponse, Error> + Send + 'a,
) -> Sent<'a> {
    Box::pin(async move { convert(sent.await).map_err(|error| AttemptError::new(path, error)) })
}

/// Keeps the task that the crate spawns for each client, so that the supervisor can end it.
struct Spawner {
    executor: Arc<Executor<'static>>,
    spawned: Mutex<Option<Task<()>>>,
}

impl Spawner {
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
}

impl spawns_core::Spawn for Spawner {
    fn spawn(&self, task: spawns_core::Task) {
        let task = self.executor.spawn(Box::into_pin(task.future));
        *self.spawned.lock() = Some(task);
    }
}
