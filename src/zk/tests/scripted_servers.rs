//! Relays to an embedded ZooKeeper, in which a script decides what happens to each request.

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::embedded::{EmbeddedZooKeeper, EmbeddedZooKeeperOptions};
use crate::support::wait_until;
use crate::zk::ZkConfig;
use crate::zk::tests::{Connected, LIMIT, config, connect_to, read_frame};

/// The longest session timeout. No timer of such a session can hide a fault by replacing a link within [`LIMIT`].
pub(super) const LONG_SESSION_MS: u64 = 120_000;

/// The error code of a request that the server drops under load. The connection stays open.
pub(super) const THROTTLED: i32 = -127;
pub(super) const NO_AUTH: i32 = -102;

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    NewSession,
    Resume,
    CloseSession,
    /// The command `srvr`, or the probe of a diagnosis. Only [`Action::Respond`] sends a response.
    Probe,
    Create,
    Delete,
    Exists,
    Get,
    Set,
    GetAcl,
    SetAcl,
    Children,
    Multi,
    /// A `sync`.
    Heartbeat,
    Ping,
    Digest,
    /// Succeeds with any password, unless the script fails it.
    Login,
    WhoAmI,
    Other,
}

/// A request that has reached a relay.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) operation: Operation,
    /// The port of the relay.
    pub(super) port: u16,
    pub(super) time: Instant,
}

/// The decision of a script about one request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Pass,
    /// Also delays the later requests of the connection.
    Delay(Duration),
    /// Drops this request and all later ones, and keeps the connection open.
    Silence,
    /// Drops the request, and closes the connection.
    Close,
    /// Passes the request on, and closes the connection instead of responding.
    LoseResponse,
    /// Responds with this error code. The request has no effect.
    Fail(i32),
    /// Responds with this body. The request has no effect.
    Respond(&'static [u8]),
}

/// An ensemble whose servers share their data and one script.
///
/// A client starts at a random server, so scripts choose requests by their order.
pub(super) struct ScriptedServers {
    pub(super) zookeeper: EmbeddedZooKeeper,
    pub(super) addresses: Vec<BrokerAddress>,
    script: Arc<Mutex<Script>>,
}

struct Script {
    decide: Box<dyn FnMut(Arrival) -> Action + Send>,
    arrivals: Vec<Arrival>,
    is_over: bool,
}

impl ScriptedServers {
    pub(super) fn start(count: usize) -> Self {
        let options = EmbeddedZooKeeperOptions {
            tick: Duration::from_millis(500),
            max_session_timeout: Some(Duration::from_millis(LONG_SESSION_MS)),
            ..Default::default()
        };
        let zookeeper = EmbeddedZooKeeper::start(options).unwrap();
        let script = Arc::new(Mutex::new(Script {
            decide: Box::new(|_| Action::Pass),
            arrivals: Vec::new(),
            is_over: false,
        }));
        let addresses =
            Vec::from_iter((0..count).map(|_| listen(zookeeper.port(), Arc::clone(&script))));
        Self {
            zookeeper,
            addresses,
            script,
        }
    }

    pub(super) fn connect_string(&self) -> String {
        Vec::from_iter(self.addresses.iter().map(ToString::to_string)).join(",")
    }

    /// Returns the settings of a long session.
    pub(super) fn config(&self) -> ZkConfig {
        let session = Duration::from_millis(LONG_SESSION_MS);
        config(&self.connect_string(), session, LIMIT)
    }

    /// Opens a long session, and waits for its first `sync`, so that the next script sees only later requests.
    pub(super) fn connect(&self) -> Connected {
        let connected = connect_to(&self.connect_string(), LONG_SESSION_MS);
        connected.0.exists("/").unwrap();
        connected
    }

    /// Replaces the script, and forgets the earlier requests.
    pub(super) fn script(&self, decide: impl FnMut(Arrival) -> Action + Send + 'static) {
        let mut script = self.script.lock();
        script.decide = Box::new(decide);
        script.arrivals.clear();
    }

    /// Sets a script that applies each rule to all requests of its kind.
    pub(super) fn always(&self, rules: &[(Operation, Action)]) {
        let rules = rules.to_vec();
        self.script(move |request| {
            let rule = rules.iter().find(|it| it.0 == request.operation);
            rule.map_or(Action::Pass, |it| it.1)
        });
    }

    /// Sets a script that applies each step once, in this order, to the next request of its kind.
    pub(super) fn in_order(&self, steps: &[(Operation, Action)]) {
        let mut steps = steps.to_vec();
        self.script(move |request| match steps.first() {
            Some((operation, _)) if *operation == request.operation => steps.remove(0).1,
            _ => Action::Pass,
        });
    }

    /// Sets a script that runs `change` before the server receives the next request of this kind.
    pub(super) fn before(&self, operation: Operation, change: impl FnOnce() + Send + 'static) {
        let mut change = Some(change);
        self.script(move |request| {
            if request.operation == operation
                && let Some(change) = change.take()
            {
                change();
            }
            Action::Pass
        });
    }

    /// Returns the kinds of the requests that the script has seen, without pings.
    pub(super) fn operations(&self) -> Vec<Operation> {
        let script = self.script.lock();
        let operations = script.arrivals.iter().map(|it| it.operation);
        operations.filter(|it| *it != Operation::Ping).collect()
    }

    /// Returns the requests of one kind that the script has seen.
    pub(super) fn arrivals(&self, operation: Operation) -> Vec<Arrival> {
        let mut arrivals = self.script.lock().arrivals.clone();
        arrivals.retain(|it| it.operation == operation);
        arrivals
    }

    /// Returns the times between those requests.
    pub(super) fn pauses(&self, operation: Operation) -> Vec<Duration> {
        let arrivals = self.arrivals(operation);
        Vec::from_iter(arrivals.windows(2).map(|it| it[1].time - it[0].time))
    }

    #[track_caller]
    pub(super) fn await_requests(&self, operation: Operation, count: usize) {
        let what = format!("{count} times {operation:?}");
        wait_until(LIMIT, &what, || self.arrivals(operation).len() >= count);
    }

    #[track_caller]
    pub(super) fn await_no_session(&self) {
        wait_until(LIMIT, "the session to end", || {
            self.zookeeper.sessions().is_empty()
        });
    }

    /// Breaks the link, and returns while the client's next attempt waits for a response that never comes.
    pub(super) fn stall_reconnect(&self) {
        self.in_order(&[(Operation::Resume, Action::Silence)]);
        self.zookeeper.drop_connections();
        self.await_requests(Operation::Resume, 1);
    }
}

impl Drop for ScriptedServers {
    fn drop(&mut self) {
        self.script.lock().is_over = true;
        for address in &self.addresses {
            // Wakes the thread of the listener.
            let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, address.port));
        }
    }
}

/// Starts a relay to the port `server`, and returns its address.
fn listen(server: u16, script: Arc<Mutex<Script>>) -> BrokerAddress {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            if script.lock().is_over {
                return;
            }
            if let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, server)) {
                RelayedConnection::start(client, server, Arc::clone(&script));
            }
        }
    });
    BrokerAddress::new("127.0.0.1", port)
}

/// One connection, with a thread for each direction. Both end when either side closes.
struct RelayedConnection {
    client: TcpStream,
    server: TcpStream,
    script: Arc<Mutex<Script>>,
    /// The actions that change a response, by the id of their request.
    pending: Mutex<HashMap<i32, Action>>,
}

impl RelayedConnection {
    fn start(client: TcpStream, server: TcpStream, script: Arc<Mutex<Script>>) {
        let pending = Mutex::default();
        let connection = Arc::new(Self {
            client,
            server,
            script,
            pending,
        });
        for forward in [Self::forward_requests, Self::forward_responses] {
            let connection = Arc::clone(&connection);
            thread::spawn(move || {
                let _ = forward(&connection);
                let _ = connection.client.shutdown(Shutdown::Both);
                let _ = connection.server.shutdown(Shutdown::Both);
            });
        }
    }

    fn forward_requests(&self) -> io::Result<()> {
        self.server.set_nodelay(true)?;
        let mut body = read_body(&self.client)?;
        let mut operation = match body.get(16..24) {
            None => Operation::Probe,
            Some(session) if session == [0; 8] => Operation::NewSession,
            Some(_) => Operation::Resume,
        };
        loop {
            let action = self.decide(operation)?;
            match (operation, action) {
                (_, Action::Silence) => {
                    return io::copy(&mut &self.client, &mut io::sink()).map(drop);
                }
                (Operation::Probe, Action::Respond(text)) => return (&self.client).write_all(text),
                (Operation::Probe, _) | (_, Action::Close) => return Ok(()),
                // The embedded server has no logins. A null token completes the login for the client.
                (Operation::Login, Action::Pass) => {
                    self.replace(&mut body, Action::Respond(&[0xff; 4]))
                }
                (_, Action::Fail(_) | Action::Respond(_)) => self.replace(&mut body, action),
                (_, Action::LoseResponse) => _ = self.pending.lock().insert(integer(&body), action),
                (_, Action::Delay(time)) => thread::sleep(time),
                (_, Action::Pass) => {}
            }
            write_frame(&self.server, &body)?;
            body = read_body(&self.client)?;
            operation = operation_of(integer(&body[4..]));
        }
    }

    fn decide(&self, operation: Operation) -> io::Result<Action> {
        let arrival = Arrival {
            operation,
            port: self.client.local_addr()?.port(),
            time: Instant::now(),
        };
        let mut script = self.script.lock();
        script.arrivals.push(arrival);
        Ok((script.decide)(arrival))
    }

    /// Turns a request into an `exists` of the root. We edit the response to that, so all responses stay in order.
    fn replace(&self, body: &mut Vec<u8>, action: Action) {
        self.pending.lock().insert(integer(body), action);
        body.truncate(4);
        body.extend(b"\0\0\0\x03\0\0\0\x01/\0");
    }

    fn forward_responses(&self) -> io::Result<()> {
        self.client.set_nodelay(true)?;
        // The response to the handshake has no id.
        write_frame(&self.client, &read_body(&self.server)?)?;
        loop {
            let body = read_body(&self.server)?;
            // The id and the transaction precede the error code.
            let body = match self.pending.lock().remove(&integer(&body)) {
                Some(Action::LoseResponse) => return Ok(()),
                Some(Action::Fail(code)) => [&body[..12], &code.to_be_bytes()].concat(),
                Some(Action::Respond(rest)) => [&body[..16], rest].concat(),
                _ => body,
            };
            write_frame(&self.client, &body)?;
        }
    }
}

fn operation_of(code: i32) -> Operation {
    match code {
        -11 => Operation::CloseSession,
        1 => Operation::Create,
        2 => Operation::Delete,
        3 => Operation::Exists,
        4 => Operation::Get,
        5 => Operation::Set,
        6 => Operation::GetAcl,
        7 => Operation::SetAcl,
        8 | 12 => Operation::Children,
        9 => Operation::Heartbeat,
        11 => Operation::Ping,
        14 => Operation::Multi,
        100 => Operation::Digest,
        102 => Operation::Login,
        107 => Operation::WhoAmI,
        _ => Operation::Other,
    }
}

fn integer(bytes: &[u8]) -> i32 {
    i32::from_be_bytes(*bytes.first_chunk().unwrap())
}

/// Returns the bytes after the size. The command `srvr` has none.
fn read_body(mut socket: &TcpStream) -> io::Result<Vec<u8>> {
    let mut size = [0; 4];
    socket.read_exact(&mut size)?;
    if size == *b"srvr" {
        return Ok(Vec::new());
    }
    Ok(read_frame(size.chain(socket))?.split_off(4))
}

fn write_frame(mut socket: &TcpStream, body: &[u8]) -> io::Result<()> {
    let size = u32::try_from(body.len()).unwrap();
    socket.write_all(&[&size.to_be_bytes(), body].concat())
}
