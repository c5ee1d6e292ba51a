//! A broker for tests, which listens on a free local port and has one handler per API.

use std::collections::{BTreeMap, HashMap};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use socket2::{Domain, SockAddr, SockRef, Socket, Type};

use crate::cluster::{Broker, BrokerAddress};
use crate::protocol::{Reader, Request, RequestHeader, Response, response_frame};
use crate::runtime::{JoinHandle, spawn};
use crate::support::free_port;
use crate::tests::simulator::{TcpListener, TcpStream};

/// The action on the connection after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Then {
    /// Read the next request.
    Continue,
    /// Close the connection normally.
    HangUp,
    /// Reset the connection. A simulation only closes it.
    Reset,
}

/// One received request.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) header: RequestHeader,
    body: Vec<u8>,
    /// The number of earlier requests of this API, over all connections.
    pub(crate) before: usize,
}

type Handler = Box<dyn Fn(&Received, &mut TcpStream) -> Then + Send + Sync>;

/// The broker. Its drop closes the port and all connections.
pub(crate) struct FakeBroker {
    address: BrokerAddress,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

struct Shared {
    handlers: HashMap<i16, Handler>,
    state: Mutex<FakeBrokerState>,
}

#[derive(Default)]
struct FakeBrokerState {
    is_closed: bool,
    /// The number of connections so far.
    connections: usize,
    /// A second handle of each open connection, by its number.
    streams: BTreeMap<usize, TcpStream>,
    received: Vec<RequestHeader>,
}

/// Collects the handlers of a [`FakeBroker`].
#[derive(Default)]
pub(crate) struct FakeBrokerBuilder {
    handlers: HashMap<i16, Handler>,
}

impl FakeBrokerBuilder {
    /// Handles requests `Q` with `handler`.
    pub(crate) fn on<Q: Request>(
        mut self,
        handler: impl Fn(&Received, &mut TcpStream) -> Then + Send + Sync + 'static,
    ) -> Self {
        self.handlers.insert(Q::KEY, Box::new(handler));
        self
    }

    /// Responds to requests `Q` with the result of `respond`.
    pub(crate) fn respond<Q: Request>(
        self,
        respond: impl Fn(Q) -> Q::Response + Send + Sync + 'static,
    ) -> Self {
        self.on::<Q>(move |received, stream| {
            received.send(stream, &respond(received.decode()));
            Then::Continue
        })
    }

    pub(crate) fn start(self) -> FakeBroker {
        let (listener, port) = TcpListener::on_free_port();
        let shared = Arc::new(Shared {
            handlers: self.handlers,
            state: Mutex::default(),
        });
        let acceptor = {
            let shared = Arc::clone(&shared);
            spawn(move || accept(&listener, &shared))
        };
        FakeBroker {
            address: BrokerAddress::new("127.0.0.1", port),
            shared,
            acceptor: Some(acceptor),
        }
    }
}

impl FakeBroker {
    /// Starts a broker that responds to `Q` only.
    pub(crate) fn responding<Q: Request>(
        respond: impl Fn(Q) -> Q::Response + Send + Sync + 'static,
    ) -> Self {
        FakeBrokerBuilder::default().respond(respond).start()
    }

    /// Starts a broker that handles `Q` only.
    pub(crate) fn handling<Q: Request>(
        handler: impl Fn(&Received, &mut TcpStream) -> Then + Send + Sync + 'static,
    ) -> Self {
        FakeBrokerBuilder::default().on::<Q>(handler).start()
    }

    pub(crate) fn address(&self) -> BrokerAddress {
        self.address.clone()
    }

    pub(crate) fn as_broker(&self, id: i32) -> Broker {
        Broker {
            id,
            address: self.address(),
        }
    }

    /// The number of connections so far.
    pub(crate) fn connections(&self) -> usize {
        self.shared.state.lock().connections
    }

    /// The headers of all requests so far.
    pub(crate) fn received(&self) -> Vec<RequestHeader> {
        self.shared.state.lock().received.clone()
    }

    /// Closes all connections, as a broker does with idle ones, and keeps listening.
    pub(crate) fn hang_up(&self) {
        for stream in self.shared.state.lock().streams.values() {
            drop(stream.shutdown(Shutdown::Both));
        }
    }
}

impl Drop for FakeBroker {
    fn drop(&mut self) {
        self.shared.state.lock().is_closed = true;
        self.hang_up();
        // Wakes the acceptor.
        drop(TcpStream::connect((
            self.address.host.as_str(),
            self.address.port,
        )));
        if let Some(acceptor) = self.acceptor.take() {
            drop(acceptor.join());
        }
    }
}

impl Received {
    pub(crate) fn body(&self) -> &[u8] {
        &self.body
    }

    pub(crate) fn decode<Q: Request>(&self) -> Q {
        let mut body = Reader::new(&self.body);
        Q::decode(self.header.api_version, &mut body).unwrap()
    }

    /// Encodes the whole frame of a response.
    pub(crate) fn frame<P: Response>(&self, response: &P) -> Vec<u8> {
        let header = &self.header;
        response_frame(
            response,
            header.api_version,
            header.correlation_id,
            Vec::new(),
        )
        .unwrap()
    }

    /// Sends a response. Ignores a client that has closed the connection.
    pub(crate) fn send<P: Response>(&self, stream: &mut TcpStream, response: &P) {
        drop(stream.write_all(&self.frame(response)));
    }
}

/// Waits until the client closes the connection, as a handler that never responds.
pub(crate) fn await_hang_up(stream: &mut TcpStream) -> Then {
    drop(stream.read(&mut [0]));
    Then::HangUp
}

fn accept(listener: &TcpListener, shared: &Arc<Shared>) {
    let mut threads = Vec::new();
    loop {
        let (stream, _) = listener.accept().unwrap();
        let mut state = shared.state.lock();
        if state.is_closed {
            break;
        }
        let number = state.connections;
        state.connections += 1;
        state.streams.insert(number, stream.try_clone().unwrap());
        drop(state);
        let shared = Arc::clone(shared);
        threads.push(spawn(move || {
            serve(stream, &shared);
            // The second handle would keep a file open, and hold back a reset.
            shared.state.lock().streams.remove(&number);
        }));
    }
    for thread in threads {
        drop(thread.join());
    }
}

fn serve(mut stream: TcpStream, shared: &Shared) {
    while let Some(received) = receive(&mut stream, shared) {
        let handler = shared.handlers.get(&received.header.api_key);
        // Old brokers close the connection after an unknown request.
        match handler.map_or(Then::HangUp, |handler| handler(&received, &mut stream)) {
            Then::Continue => {}
            Then::HangUp => break,
            Then::Reset => {
                let TcpStream::Real(stream) = stream else {
                    break;
                };
                SockRef::from(&stream)
                    .set_linger(Some(Duration::ZERO))
                    .unwrap();
                return;
            }
        }
    }
    drop(stream.shutdown(Shutdown::Both));
}

fn receive(stream: &mut TcpStream, shared: &Shared) -> Option<Received> {
    let mut frame = Reader::next_frame(stream, 8, 100 << 20).ok()?;
    let header = RequestHeader::decode(&mut frame).ok()?;
    let mut body = Vec::new();
    frame.fill("body", frame.remaining(), &mut body).ok()?;
    let mut state = shared.state.lock();
    let same = |it: &&RequestHeader| it.api_key == header.api_key;
    let before = state.received.iter().filter(same).count();
    state.received.push(header.clone());
    Some(Received {
        header,
        body,
        before,
    })
}

/// A port without a listener, which refuses connections.
pub(crate) fn closed_port() -> BrokerAddress {
    BrokerAddress::new("127.0.0.1", crate::support::free_port())
}

/// A port with a full backlog, so that connecting hangs.
pub(crate) struct FullPort {
    pub(crate) address: BrokerAddress,
    listener: Socket,
    _waiting: Vec<Socket>,
}

impl FullPort {
    pub(crate) fn new() -> Self {
        let listener = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        // A test can close the port and expect a refusal, so the system must not pass it to another test.
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        listener.set_reuse_address(true).unwrap();
        listener.bind(&SockAddr::from(address)).unwrap();
        listener.listen(1).unwrap();
        let target = listener.local_addr().unwrap();
        let mut waiting = Vec::new();
        loop {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            let is_full = socket
                .connect_timeout(&target, Duration::from_millis(100))
                .is_err();
            waiting.push(socket);
            if is_full {
                break;
            }
            assert!(waiting.len() < 1000, "the queue never fills");
        }
        Self {
            address: BrokerAddress::new("127.0.0.1", target.as_socket().unwrap().port()),
            listener,
            _waiting: waiting,
        }
    }

    /// Lets a waiting client connect when it repeats its first packet.
    pub(crate) fn make_room(&self) {
        self.listener.listen(16).unwrap();
    }
}
