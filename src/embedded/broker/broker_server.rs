//! The network side of one broker.

use std::io;
use std::io::{BufReader, Read, Write};
use std::sync::Arc;

use crate::cluster::BrokerAddress;
use crate::embedded::acceptor::Acceptor;
#[cfg(feature = "security")]
use crate::embedded::broker::requests::authenticator::Authenticator;
use crate::embedded::broker::requests::request_handler::{Reaction, RequestHandler};
use crate::embedded::faults::BrokerFaults;
use crate::embedded::reserved_port::ReservedPort;
use crate::embedded::server_socket::ServerSocket;
use crate::error::Error;
use crate::protocol::Reader;
use crate::sync::Mutex;
use crate::thread::{ShutdownableThread, StopSignal};

/// Size of the shortest token of a login. Requests with a header are longer.
const MIN_REQUEST: usize = 4;

/// `socket.request.max.bytes`
const MAX_REQUEST: usize = 100 * 1024 * 1024;

/// A listening socket and one thread per connection. Its port stays reserved while it does not listen.
#[derive(Debug)]
pub(crate) struct BrokerServer {
    port: ReservedPort,
    handler: Arc<RequestHandler>,
    acceptor: Option<Acceptor>,
    connections: Arc<Mutex<Vec<ClientConnection>>>,
}

#[derive(Debug)]
struct ClientConnection {
    stream: Arc<ServerSocket>,
    thread: ShutdownableThread,
}

impl BrokerServer {
    /// Reserves a port, without listening. 0 selects any free port.
    pub(crate) fn new(port: u16, handler: RequestHandler) -> Result<Self, Error> {
        Ok(Self {
            port: reserve(port)?,
            handler: Arc::new(handler),
            acceptor: None,
            connections: Arc::default(),
        })
    }

    pub(crate) fn faults(&self) -> &BrokerFaults {
        &self.handler.faults
    }

    /// Listens before it registers, so that clients never find a broker that refuses connections.
    pub(crate) fn start(&mut self) -> Result<(), Error> {
        self.listen()?;
        self.register();
        Ok(())
    }

    pub(crate) fn register(&self) {
        let controller = &self.handler.controller;
        controller.broker_started(self.handler.id, self.address());
    }

    /// Reserves another port for the next [`listen`](Self::listen).
    pub(crate) fn change_port(&mut self) -> Result<(), Error> {
        self.port = reserve(0)?;
        Ok(())
    }

    /// Starts to accept connections, if it does not yet.
    pub(crate) fn listen(&mut self) -> Result<(), Error> {
        if self.acceptor.is_some() {
            return Ok(());
        }
        let listener = self.port.listen().map_err(|source| Error::Broker {
            address: self.address(),
            doing: "listening",
            source,
        })?;
        let handler = Arc::clone(&self.handler);
        let connections = Arc::clone(&self.connections);
        let name = format!("embedded-broker-{}", handler.id);
        let acceptor = Acceptor::start(name, self.port.address(), listener, move |stream, _| {
            let connection = connect(stream, &handler)?;
            let mut open = connections.lock();
            open.retain(|connection| !connection.thread.is_finished());
            open.push(connection);
            Ok(())
        })?;
        self.acceptor = Some(acceptor);
        Ok(())
    }

    /// Closes all connections, and refuses new ones.
    pub(crate) fn stop(&mut self) {
        self.acceptor = None;
        self.cut_connections();
    }

    pub(crate) fn cut_connections(&self) {
        let open = std::mem::take(&mut *self.connections.lock());
        for connection in &open {
            connection.thread.signal_stop();
            connection.stream.close();
        }
        self.handler.shared.cluster.wake();
        self.handler.faults.wake();
        drop(open);
    }

    fn address(&self) -> BrokerAddress {
        BrokerAddress::new("127.0.0.1", self.port.port())
    }
}

impl Drop for BrokerServer {
    fn drop(&mut self) {
        self.stop();
    }
}

fn reserve(port: u16) -> Result<ReservedPort, Error> {
    ReservedPort::new(port).map_err(|source| Error::Broker {
        address: BrokerAddress::new("127.0.0.1", port),
        doing: "reserving its port",
        source,
    })
}

fn connect(stream: ServerSocket, handler: &Arc<RequestHandler>) -> io::Result<ClientConnection> {
    let stream = Arc::new(stream);
    let served = Arc::clone(&stream);
    let handler = Arc::clone(handler);
    let name = format!("embedded-connection-{}", handler.id);
    let thread = ShutdownableThread::start(name, move |stop| serve(&served, &handler, &stop));
    let thread = thread.map_err(io::Error::other)?;
    Ok(ClientConnection { stream, thread })
}

/// Serves the requests of one connection until either side closes it.
fn serve(stream: &ServerSocket, handler: &RequestHandler, stop: &StopSignal) {
    if let Err(error) = serve_listener(stream, handler, stop) {
        debug!("broker {} lost a connection: {error}", handler.id);
    }
    // Dropping the stream does not close it, because `ClientConnection` holds a clone.
    stream.close();
}

fn serve_listener(
    stream: &ServerSocket,
    handler: &RequestHandler,
    stop: &StopSignal,
) -> io::Result<()> {
    #[cfg(feature = "security")]
    if let Some(config) = handler
        .shared
        .read(|state| state.settings.security.tls.clone())
    {
        let connection = rustls::ServerConnection::new(config).map_err(io::Error::other)?;
        return serve_requests(rustls::StreamOwned::new(connection, stream), handler, stop);
    }
    serve_requests(stream, handler, stop)
}

fn serve_requests(
    stream: impl Read + Write,
    handler: &RequestHandler,
    stop: &StopSignal,
) -> io::Result<()> {
    let mut requests = BufReader::new(stream);
    #[cfg(feature = "security")]
    let mut dispatcher = Authenticator::new(handler);
    #[cfg(not(feature = "security"))]
    let dispatcher = handler;
    while !stop.is_stopped() {
        let Ok(mut frame) = Reader::next_frame(&mut requests, MIN_REQUEST, MAX_REQUEST) else {
            return Ok(());
        };
        let reaction = dispatcher.handle(&mut frame, stop);
        // The rest of an unreadable request must not be read as the next one.
        if frame.skip_rest().is_err() || reaction == Reaction::Close {
            return Ok(());
        }
        drop(frame);
        if reaction != Reaction::Ignore && !handler.faults.wait_to_respond(stop) {
            return Ok(());
        }
        let responses = requests.get_mut();
        match reaction {
            Reaction::Respond(frame) => responses.write_all(&frame)?,
            Reaction::RespondAndMute(frame, time) => {
                responses.write_all(&frame)?;
                responses.flush()?;
                stop.wait(time);
            }
            Reaction::RespondAndClose(frame) => return responses.write_all(&frame),
            Reaction::Ignore | Reaction::Close => (),
        }
    }
    Ok(())
}
