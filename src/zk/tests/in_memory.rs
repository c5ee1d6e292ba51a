//! A ZooKeeper in memory, for simulations. Replaces the sockets, the watch table and the supervisor.
//!
//! The database of the embedded server responds to the requests, in the thread of the caller.
//! The thread that calls [`MemoryZooKeeper::run_for`] renews leases, reconnects clients and expires sessions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use parking_lot::{Mutex, MutexGuard};

use crate::embedded::zookeeper::{
    Database, EmbeddedServer, EventSink, LocalEvents, Operation, WatchType, WriteOutcome,
};
use crate::embedded::{CreateMode, EmbeddedZooKeeper, LocalEvent, NodeError, Stat};
use crate::tests::simulator::{in_network, now, sleep, sleep_until, switch};
use crate::thread::ShutdownableThread;
use crate::zk::link::{Link, Pipeline};
use crate::zk::request::{Outcome, ZkRequest, ZkResponse};
use crate::zk::session::ZkSession;
use crate::zk::{
    CreateOutcome, NodeLifetime, SessionEvent, ZkClient, ZkConfig, ZkError, ZkEvent, Znode,
};

/// The timeout of sessions without a configuration. It is short, because a call without a link polls.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_millis(600);

thread_local! {
    /// The servers of the clusters in this simulation, by their addresses.
    static SERVERS: RefCell<BTreeMap<String, Weak<MemoryZooKeeper>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Opens a session, which ends when its client is closed. Returns `None` unless the address is a simulated one.
pub(in crate::zk) fn connect(config: &ZkConfig) -> Option<(Arc<ZkClient>, Receiver<ZkEvent>)> {
    let zookeeper = SERVERS.with_borrow(|it| it.get(&config.connect)?.upgrade())?;
    let (peer, client, events) = zookeeper.open(config.clone());
    let session = Arc::clone(&client);
    let thread = ShutdownableThread::start("zk-session", move |stop| {
        // Replaces the timer of `start_limit`, which runs on the real clock.
        while stop.wait(Duration::from_millis(250)) {
            if session.shutdown_limit.has_passed() {
                session.cancel();
            }
        }
        zookeeper.with(|server| server.close(peer));
    });
    Some((ZkClient::new(client, thread.ok()), events))
}

/// What happens to a request. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// The connection breaks, and no further response arrives. The server still applies `applied` requests.
    ///
    /// The client notices it after `silence`, and reaches the server again `outage` later.
    Break {
        applied: usize,
        silence: u64,
        outage: u64,
    },
    /// The session ends after the response, although its lease holds. The caller is suspended for `stall`.
    Expire { stall: u64 },
    /// The server responds with an error.
    Reject,
    /// The request arrives late.
    Delay(u64),
}

/// The requests that a fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Any,
    Stat,
    Get,
    Create,
    Set,
    Delete,
}

/// A fault for the next request of a kind, after `skip` such requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trap {
    pub(crate) target: Target,
    pub(crate) skip: usize,
    pub(crate) fault: Fault,
}

type Observer = Box<dyn Fn(&Server) + Send + Sync>;

/// A server with its clients, which are numbered from 0 in the order of [`connect`](Self::connect).
pub(crate) struct MemoryZooKeeper {
    /// Never held across a point where the thread can change.
    server: Mutex<Server>,
    observer: OnceLock<Observer>,
}

/// The nodes and the connections.
pub(crate) struct Server {
    embedded: Arc<EmbeddedServer>,
    /// The session of [`put`](Self::put).
    own: i64,
    peers: Vec<Peer>,
    /// The sessions that ended although their lease held.
    cut_short: Vec<i64>,
    /// Whether a fault has set a timer.
    has_changed: bool,
    /// The client of the last request.
    pub(crate) last_peer: usize,
    /// The requests that the clients would have sent over sockets, without the renewals of their leases.
    pub(crate) requests: usize,
    /// The delay of each pipeline of requests.
    pub(crate) round_trip: Duration,
    /// A node whose ACL denies all requests.
    pub(crate) denied: Option<&'static str>,
}

/// The connection of one client.
struct Peer {
    client: Arc<ZkSession>,
    /// The last session, which may have ended.
    session: i64,
    timeout: Duration,
    watcher: u64,
    events: Arc<LocalEvents>,
    generation: u64,
    /// When the server last received something.
    heard: Instant,
    /// When the last `sync` was sent, and when its response arrives.
    probe: Option<(Instant, Instant)>,
    state: PeerState,
    traps: Vec<Trap>,
    /// Pipelines whose callers wait until the client notices the break.
    unanswered: Vec<Pipeline>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PeerState {
    Connected,
    /// The link is broken, and the client notices it at `noticed`.
    Silent {
        noticed: Instant,
        back: Instant,
    },
    Disconnected {
        back: Instant,
    },
    Gone,
}

impl MemoryZooKeeper {
    pub(crate) fn new() -> Arc<Self> {
        Self::of(Arc::new(EmbeddedServer::new(Default::default()).unwrap()))
    }

    /// Takes the clients of `embedded`, and shares its nodes. The thread calls [`run_for`](Self::run_for).
    pub(crate) fn serve(embedded: &EmbeddedZooKeeper) -> (Arc<Self>, ShutdownableThread) {
        let zookeeper = Self::of(Arc::clone(&embedded.server));
        SERVERS
            .with_borrow_mut(|it| it.insert(embedded.connect_string(), Arc::downgrade(&zookeeper)));
        let supervised = Arc::clone(&zookeeper);
        let thread = ShutdownableThread::start("supervisor", move |stop| {
            while !stop.is_stopped() {
                supervised.run_for(SESSION_TIMEOUT);
            }
        });
        (zookeeper, thread.unwrap())
    }

    fn of(embedded: Arc<EmbeddedServer>) -> Arc<Self> {
        let own = embedded.database().open_session(None, 0);
        let server = Server {
            own,
            embedded,
            peers: Vec::new(),
            cut_short: Vec::new(),
            has_changed: false,
            last_peer: 0,
            requests: 0,
            round_trip: Duration::ZERO,
            denied: None,
        };
        Arc::new(Self {
            server: Mutex::new(server),
            observer: OnceLock::new(),
        })
    }

    /// Calls `observer` after each request and each other change.
    pub(crate) fn observe(&self, observer: impl Fn(&Server) + Send + Sync + 'static) {
        assert!(self.observer.set(Box::new(observer)).is_ok());
    }

    /// Runs `action` under the lock. It must not reach a point where the thread can change.
    pub(crate) fn with<T>(&self, action: impl FnOnce(&mut Server) -> T) -> T {
        let mut server = self.server.lock();
        let result = action(&mut server);
        server.peers.iter().for_each(Peer::forward_events);
        if let Some(observer) = self.observer.get() {
            observer(&server);
        }
        result
    }

    pub(crate) fn connect(self: &Arc<Self>) -> (Arc<ZkClient>, Receiver<ZkEvent>) {
        let (_, client, events) = self.open(ZkConfig {
            connect: String::from("memory:2181"),
            session_timeout: SESSION_TIMEOUT,
            connection_timeout: SESSION_TIMEOUT,
            security: Default::default(),
        });
        (ZkClient::new(client, None), events)
    }

    /// Counts the clients so far.
    pub(crate) fn clients(&self) -> usize {
        self.server.lock().peers.len()
    }

    fn open(self: &Arc<Self>, config: ZkConfig) -> (usize, Arc<ZkSession>, Receiver<ZkEvent>) {
        let timeout = config.session_timeout;
        let (client, events) = ZkSession::new(config).unwrap();
        let peer = self.with(|server| server.add(Arc::clone(&client), timeout));
        self.publish(peer);
        (peer, client, events)
    }

    /// Does the work of the supervisors and of the server's timers, while `time` passes.
    pub(crate) fn run_for(self: &Arc<Self>, time: Duration) {
        let end = now() + time;
        loop {
            self.server.lock().has_changed = false;
            // The brokers write without a request.
            self.server
                .lock()
                .peers
                .iter()
                .for_each(Peer::forward_events);
            let peers = self.server.lock().peers.len();
            (0..peers).for_each(|peer| self.supervise(peer));
            let timers = self.server.lock().next_timer();
            if now() >= end && timers.is_none_or(|first| first > now()) {
                return;
            }
            let next = timers.unwrap_or(end).min(end);
            let this = Arc::clone(self);
            sleep_until(next, move || {
                let server = this.server.lock();
                server.has_changed || server.peers.iter().any(|it| !it.events.ready().is_empty())
            });
        }
    }

    fn supervise(self: &Arc<Self>, number: usize) {
        let (client, session, state) = {
            let mut server = self.server.lock();
            let peer = &mut server.peers[number];
            if peer.state == PeerState::Connected {
                peer.heard = now();
            }
            let seen = (Arc::clone(&peer.client), peer.session, peer.state);
            if peer.heard + peer.timeout <= now() && server.is_open(seen.1) {
                drop(server);
                self.with(|server| server.end_session(seen.1));
            }
            seen
        };
        match state {
            PeerState::Connected => self.renew_lease(number, &client, session),
            PeerState::Silent { noticed, back } if noticed <= now() => {
                self.with(|server| server.peers[number].change(PeerState::Disconnected { back }));
                client.withdraw();
                client
                    .events
                    .emit(ZkEvent::Session(SessionEvent::Disconnected));
            }
            PeerState::Disconnected { back } if back <= now() => {
                self.reconnect(number, &client, session)
            }
            _ => {}
        }
    }

    /// Sends a `sync`, whose response waits in the queue of the link. Abandons a server that is too slow.
    fn renew_lease(&self, number: usize, client: &ZkSession, session: i64) {
        let (delay, timeout, probe) = {
            let server = self.server.lock();
            let peer = &server.peers[number];
            (server.delay(), peer.timeout, peer.probe)
        };
        match probe {
            Some((_, due)) if now() < due => return,
            Some((sent, _)) => client.contact(session, sent),
            None => {}
        }
        self.server.lock().peers[number].probe = None;
        if delay < timeout / 8 {
            return client.contact(session, now() - delay);
        }
        let patience = (client.lease_ends() - now()).min(timeout * 2 / 5);
        let millis = |time: Duration| time.as_millis().try_into().unwrap();
        self.with(|server| {
            if delay < patience {
                server.peers[number].probe = Some((now(), now() + delay));
            } else {
                // The server still hears the client, and the new connection waits in the same queue.
                server.disconnect(number, millis(patience), millis(delay));
                server.peers[number].heard += patience;
            }
        });
    }

    fn reconnect(self: &Arc<Self>, peer: usize, client: &ZkSession, session: i64) {
        let event = if self.server.lock().is_open(session) {
            SessionEvent::Reconnected
        } else {
            client.expire();
            client.events.emit(ZkEvent::Session(SessionEvent::Expired));
            let session = self.with(|server| server.open_session(peer));
            SessionEvent::Established { session }
        };
        self.publish(peer);
        client.events.emit(ZkEvent::Session(event));
    }

    fn publish(self: &Arc<Self>, number: usize) {
        let (client, link, timeout) = self.with(|server| {
            let peer = &mut server.peers[number];
            peer.change(PeerState::Connected);
            peer.generation += 1;
            peer.heard = now();
            let link = MemoryLink {
                zookeeper: Arc::downgrade(self),
                peer: number,
                generation: peer.generation,
                session: peer.session,
            };
            (Arc::clone(&peer.client), link, peer.timeout)
        });
        client.publish(Arc::new(link), timeout, now());
    }
}

impl Server {
    /// Returns the data of a node, and the session of an ephemeral one.
    pub(crate) fn node(&self, path: &str) -> Option<(String, Option<i64>)> {
        let database = self.database();
        let node = database.tree.get(path).ok()?;
        Some((
            String::from_utf8(node.data.clone().unwrap_or_default()).unwrap(),
            node.owner,
        ))
    }

    /// Returns the transaction that has last written a node.
    pub(crate) fn modified(&self, path: &str) -> Option<i64> {
        Some(self.database().tree.get(path).ok()?.stat().mzxid)
    }

    /// Writes a persistent node as another client, and creates its parents.
    pub(crate) fn put(&mut self, path: &str, data: &str) {
        if !self.create(self.own, path, data, CreateMode::Persistent) {
            let (path, data) = (path.to_owned(), Some(data.into()));
            let set = Operation::SetData {
                path,
                data,
                version: None,
            };
            self.database().write(self.own, set).unwrap();
        }
    }

    /// Creates an ephemeral node in a new session. Returns the session, or `None` if the node exists.
    pub(crate) fn occupy(&mut self, path: &str, data: &str) -> Option<i64> {
        let session = self.database().open_session(None, 0);
        self.create(session, path, data, CreateMode::Ephemeral)
            .then_some(session)
    }

    pub(crate) fn end_session(&mut self, session: i64) {
        self.database().close_session(session);
    }

    /// Returns whether a session ended although its lease held.
    pub(crate) fn is_cut_short(&self, session: i64) -> bool {
        self.cut_short.contains(&session)
    }

    pub(crate) fn arm(&mut self, peer: usize, trap: Trap) {
        self.peers[peer].traps.push(trap);
    }

    /// Returns whether a fault has not happened yet.
    pub(crate) fn is_armed(&self) -> bool {
        self.peers.iter().any(|peer| !peer.traps.is_empty())
    }

    /// Returns whether each client is connected, or gone with its session.
    pub(crate) fn is_calm(&self) -> bool {
        self.peers.iter().all(|peer| match peer.state {
            PeerState::Gone => !self.is_open(peer.session),
            state => state == PeerState::Connected,
        })
    }

    /// Removes all faults that have not happened yet. Returns whether there were any.
    pub(crate) fn disarm(&mut self) -> bool {
        let was_armed = self.is_armed();
        self.peers.iter_mut().for_each(|peer| peer.traps.clear());
        was_armed
    }

    /// Breaks the connection of a client, as [`Fault::Break`] does.
    pub(crate) fn disconnect(&mut self, peer: usize, silence: u64, outage: u64) {
        let peer = &mut self.peers[peer];
        if peer.state == PeerState::Connected {
            // The supervisor abandons a silent server at this limit.
            let noticed = now() + Duration::from_millis(silence).min(peer.timeout * 2 / 5);
            let back = noticed + Duration::from_millis(outage);
            peer.change(PeerState::Silent { noticed, back });
            self.has_changed = true;
        }
    }

    /// Removes a client, whose session then expires.
    pub(crate) fn crash(&mut self, peer: usize) {
        self.peers[peer].change(PeerState::Gone);
        self.has_changed = true;
    }

    /// Removes a client, and ends its session if it has a connection.
    pub(crate) fn close(&mut self, peer: usize) {
        if self.peers[peer].state == PeerState::Connected {
            self.end_session(self.peers[peer].session);
        }
        self.crash(peer);
    }

    fn add(&mut self, client: Arc<ZkSession>, timeout: Duration) -> usize {
        self.has_changed = true;
        self.peers.push(Peer {
            client,
            session: 0,
            timeout,
            watcher: 0,
            events: Arc::new(LocalEvents::new()),
            generation: 0,
            heard: now(),
            probe: None,
            state: PeerState::Connected,
            traps: Vec::new(),
            unanswered: Vec::new(),
        });
        self.open_session(self.peers.len() - 1);
        self.peers.len() - 1
    }

    /// Opens the next session of a client, without the watches and events of the last one.
    fn open_session(&mut self, peer: usize) -> i64 {
        let peer = &mut self.peers[peer];
        let mut database = self.embedded.database();
        database.detach(peer.watcher, None);
        peer.events.take();
        peer.watcher = database.watcher(EventSink::Local(Arc::clone(&peer.events)));
        peer.session = database.open_session(None, peer.watcher);
        peer.session
    }

    fn database(&self) -> MutexGuard<'_, Database> {
        self.embedded.database()
    }

    /// Returns the time from a request to its response.
    fn delay(&self) -> Duration {
        self.round_trip + in_network(|it| it.queue_time()).unwrap_or_default()
    }

    fn is_open(&self, session: i64) -> bool {
        self.database().sessions.contains_key(&session)
    }

    fn next_timer(&self) -> Option<Instant> {
        let timers = self.peers.iter().flat_map(|peer| {
            let step = match peer.state {
                PeerState::Silent { noticed: at, .. } | PeerState::Disconnected { back: at } => {
                    Some(at)
                }
                PeerState::Connected => Some(peer.heard + peer.timeout / 4),
                PeerState::Gone => None,
            };
            [
                step,
                peer.probe.map(|it| it.1),
                self.is_open(peer.session)
                    .then(|| peer.heard + peer.timeout),
            ]
        });
        timers.flatten().min()
    }

    fn create(&mut self, session: i64, path: &str, data: &str, mode: CreateMode) -> bool {
        for (end, _) in path.match_indices('/').skip(1) {
            if self.node(&path[..end]).is_none() {
                let parent = Operation::create(&path[..end], b"", CreateMode::Persistent);
                self.database().write(session, parent).unwrap();
            }
        }
        let create = Operation::create(path, data.as_bytes(), mode);
        self.database().write(session, create).is_ok()
    }

    fn execute(&mut self, peer: usize, path: &str, request: &ZkRequest) -> Outcome {
        (self.peers[peer].heard, self.last_peer) = (now(), peer);
        self.requests += 1 + usize::from(*request == ZkRequest::WatchData);
        let Peer {
            session, watcher, ..
        } = self.peers[peer];
        let mut database = self.database();
        let delete = |path: &str, version| Operation::Delete {
            path: path.to_owned(),
            version,
        };
        let operations = match request {
            ZkRequest::Get | ZkRequest::Stat | ZkRequest::GetAndWatch | ZkRequest::WatchData => {
                let is_watched = *request == ZkRequest::WatchData
                    || (*request == ZkRequest::GetAndWatch && database.tree.get(path).is_ok());
                let _ = database.exists(path, is_watched.then_some(watcher));
                let node = database.tree.get(path).ok().map(|node| {
                    let data = node.data.clone().filter(|_| *request != ZkRequest::Stat);
                    znode(data.unwrap_or_default(), node.stat())
                });
                return Ok(ZkResponse::Node(node));
            }
            ZkRequest::Children | ZkRequest::WatchChildren => {
                let watcher = (*request == ZkRequest::WatchChildren).then_some(watcher);
                let node = database.read(path, WatchType::Children, watcher).ok();
                let names = node.map(|node| node.children.iter().cloned().collect());
                if names.is_none() {
                    let _ = database.exists(path, watcher);
                }
                return Ok(ZkResponse::Children(names));
            }
            ZkRequest::Create { data, lifetime } => {
                let mode = match lifetime {
                    NodeLifetime::Persistent => CreateMode::Persistent,
                    NodeLifetime::Ephemeral => CreateMode::Ephemeral,
                };
                vec![Operation::create(path, data, mode)]
            }
            ZkRequest::Set { data, version } => {
                let (path, data) = (path.to_owned(), Some(data.clone()));
                vec![Operation::SetData {
                    path,
                    data,
                    version: *version,
                }]
            }
            ZkRequest::Delete { version, .. } => vec![delete(path, Some(*version))],
            ZkRequest::DeleteTogether { before, .. } => {
                let paths = before.iter().map(String::as_str).chain([path]);
                paths.map(|path| delete(path, None)).collect()
            }
        };
        match database.write_all(session, operations).as_deref() {
            Ok([WriteOutcome::Created(_)]) => Ok(ZkResponse::Created(CreateOutcome::Created)),
            Ok([WriteOutcome::DataSet(stat)]) => Ok(ZkResponse::Set(stat.version)),
            Ok(_) => Ok(ZkResponse::Deleted(true)),
            Err(rejected) => rejection(path, request, rejected.index, rejected.error),
        }
    }
}

impl Peer {
    fn change(&mut self, state: PeerState) {
        if self.state != PeerState::Gone {
            (self.state, self.probe) = (state, None);
            self.unanswered.clear();
        }
    }

    /// Events during an outage arrive after it, as those of restored watches do.
    fn forward_events(&self) {
        let _ = self.events.ready().try_recv();
        if self.state != PeerState::Connected {
            return;
        }
        for event in self.events.take() {
            self.client.events.emit(match event {
                LocalEvent::NodeCreated(path) => ZkEvent::NodeCreated(path),
                LocalEvent::NodeDeleted(path) => ZkEvent::NodeDeleted(path),
                LocalEvent::DataChanged(path) => ZkEvent::DataChanged(path),
                LocalEvent::ChildrenChanged(path) => ZkEvent::ChildrenChanged(path),
                LocalEvent::Expired => continue,
            });
        }
    }

    fn spring_trap(&mut self, request: &ZkRequest) -> Option<Fault> {
        let target = match request {
            ZkRequest::Stat => Target::Stat,
            ZkRequest::Get | ZkRequest::GetAndWatch => Target::Get,
            ZkRequest::Create { .. } => Target::Create,
            ZkRequest::Set { .. } => Target::Set,
            ZkRequest::Delete { .. } | ZkRequest::DeleteTogether { .. } => Target::Delete,
            _ => Target::Any,
        };
        let due = self.traps.iter_mut().position(|trap| {
            let is_match = trap.target == Target::Any || trap.target == target;
            is_match
                && trap
                    .skip
                    .checked_sub(1)
                    .map(|left| trap.skip = left)
                    .is_none()
        })?;
        Some(self.traps.remove(due).fault)
    }
}

struct MemoryLink {
    zookeeper: Weak<MemoryZooKeeper>,
    peer: usize,
    generation: u64,
    session: i64,
}

impl MemoryLink {
    /// Returns the connection, unless another one has replaced it.
    fn peer<'a>(&self, server: &'a mut Server) -> Option<&'a mut Peer> {
        Some(&mut server.peers[self.peer]).filter(|peer| peer.generation == self.generation)
    }

    fn is_up(&self, server: &mut Server) -> bool {
        self.peer(server)
            .is_some_and(|peer| peer.state == PeerState::Connected)
    }

    /// Sends the first of `requests`. Returns `None` if the link is broken.
    fn exchange(
        &self,
        server: &mut Server,
        requests: &[(String, ZkRequest)],
        fault: Option<Fault>,
    ) -> Option<Outcome> {
        if !self.is_up(server) {
            return None;
        }
        let (path, request) = &requests[0];
        if server.denied == Some(path.as_str()) {
            return Some(Err(ZkError::NoAuth {
                path: path.clone(),
                permission: "READ",
                reason: String::new(),
            }));
        }
        match fault {
            Some(Fault::Break {
                applied,
                silence,
                outage,
            }) => {
                for (path, request) in requests.iter().take(applied) {
                    let _ = server.execute(self.peer, path, request);
                }
                server.disconnect(self.peer, silence, outage);
                None
            }
            Some(Fault::Expire { .. }) => {
                let outcome = server.execute(self.peer, path, request);
                server.cut_short.push(self.session);
                server.end_session(self.session);
                server.disconnect(self.peer, 0, 0);
                Some(outcome)
            }
            Some(Fault::Reject) => Some(rejection(path, request, 0, NodeError::Storage)),
            Some(Fault::Delay(_)) | None => Some(server.execute(self.peer, path, request)),
        }
    }
}

impl Link for MemoryLink {
    fn generation(&self) -> u64 {
        self.generation
    }

    fn session(&self) -> i64 {
        self.session
    }

    fn send(self: Arc<Self>, pipeline: Pipeline) {
        let zookeeper = self.zookeeper.upgrade().unwrap();
        let round_trip = zookeeper.server.lock().delay();
        if !round_trip.is_zero() {
            sleep(round_trip);
        }
        for (index, (_, request)) in pipeline.requests.iter().enumerate() {
            switch();
            let fault = zookeeper.server.lock().peers[self.peer].spring_trap(request);
            if let Some(Fault::Delay(time)) = fault {
                sleep(Duration::from_millis(time));
            }
            let rest = &pipeline.requests[index..];
            let Some(outcome) = zookeeper.with(|server| self.exchange(server, rest, fault)) else {
                let mut server = zookeeper.server.lock();
                let peer = self.peer(&mut server);
                if let Some(peer) = peer.filter(|it| matches!(it.state, PeerState::Silent { .. })) {
                    peer.unanswered.push(pipeline);
                }
                return;
            };
            pipeline.respond(index, outcome);
            if let Some(Fault::Expire { stall }) = fault {
                sleep(Duration::from_millis(stall));
            }
        }
    }
}

fn znode(data: Vec<u8>, stat: Stat) -> Znode {
    Znode {
        data,
        version: stat.version,
        created: stat.czxid,
        modified: stat.mzxid,
        created_at: stat.ctime,
        modified_at: stat.mtime,
        ephemeral_owner: stat.ephemeral_owner,
    }
}

/// Returns the outcome of a request whose operation at `index` has failed.
fn rejection(path: &str, request: &ZkRequest, index: usize, error: NodeError) -> Outcome {
    let path = match request {
        ZkRequest::DeleteTogether { before, .. } if index < before.len() => before[index].clone(),
        _ => path.to_owned(),
    };
    match (error, request) {
        (NodeError::NodeExists, _) => Ok(ZkResponse::Created(CreateOutcome::Exists)),
        (NodeError::NoNode, ZkRequest::Delete { .. }) => Ok(ZkResponse::Deleted(false)),
        (NodeError::NoNode, _) => Err(ZkError::NoNode { path }),
        (NodeError::BadVersion, _) => Err(ZkError::BadVersion { path }),
        (NodeError::NotEmpty, _) => Err(ZkError::NotEmpty { path }),
        (error, _) => Err(ZkError::Other {
            path,
            source: Box::new(error),
        }),
    }
}
