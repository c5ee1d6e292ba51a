//! The sockets of `sync` in tests. In a simulation, they use its network.

#![cfg_attr(not(feature = "embedded"), allow(dead_code))]

use std::io::{self, Read, Write};
use std::net::{self, Shutdown, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::Socket;

use crate::tests::simulator::network::{Backlog, FOREVER, dial, in_network, network};
use crate::tests::simulator::scheduler::{host, now, set_host, sleep, sleep_while};
use crate::tests::simulator::wire::{CLIENT, SERVER, Wire};

#[derive(Debug)]
pub(crate) enum TcpStream {
    Real(net::TcpStream),
    /// Writes block only at a full link.
    Memory(Arc<MemorySocket>),
}

#[derive(Debug)]
pub(crate) enum TcpListener {
    Real(net::TcpListener),
    Memory(MemoryListener),
}

/// One end of a connection.
#[derive(Debug)]
pub(crate) struct MemorySocket {
    wire: Arc<Wire>,
    end: usize,
    timeout: Mutex<Option<Duration>>,
}

#[derive(Debug)]
pub(crate) struct MemoryListener(Arc<Backlog>);

impl TcpStream {
    /// Connects over the simulated network. Returns `None` if the sockets are real.
    pub(crate) fn in_memory(
        target: SocketAddr,
        deadline: Instant,
        pause: impl Fn(Duration) -> bool,
    ) -> Option<io::Result<Self>> {
        in_network(|_| ())?;
        Some(dial(target, deadline, pause).map(|wire| Self::at(wire, CLIENT)))
    }

    /// In a simulation, this meets no fault, because a server wakes its own listener with it.
    pub(crate) fn connect_timeout(target: &SocketAddr, timeout: Duration) -> io::Result<Self> {
        let wire = Wire::new(host(), *target);
        match in_network(|it| it.deliver(&wire, target.port())) {
            Some(delivered) => delivered.map(|()| Self::at(wire, CLIENT)),
            None => net::TcpStream::connect_timeout(target, timeout).map(Self::Real),
        }
    }

    /// Connects a client of the test itself, which meets no fault either.
    pub(crate) fn connect(target: impl ToSocketAddrs) -> io::Result<Self> {
        if in_network(|_| ()).is_none() {
            return net::TcpStream::connect(target).map(Self::Real);
        }
        Self::connect_timeout(&target.to_socket_addrs()?.next().unwrap(), Duration::ZERO)
    }

    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        match self {
            Self::Real(socket) => socket.try_clone().map(Self::Real),
            Self::Memory(socket) => Ok(Self::Memory(Arc::clone(socket))),
        }
    }

    pub(crate) fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        self.apply(|it| it.shutdown(how), MemorySocket::close)
    }

    pub(crate) fn set_read_timeout(&self, time: Option<Duration>) -> io::Result<()> {
        self.apply(
            |it| it.set_read_timeout(time),
            |it| *it.timeout.lock() = time,
        )
    }

    pub(crate) fn set_write_timeout(&self, time: Option<Duration>) -> io::Result<()> {
        self.apply(|it| it.set_write_timeout(time), |_| ())
    }

    pub(crate) fn set_nodelay(&self, is_set: bool) -> io::Result<()> {
        self.apply(|it| it.set_nodelay(is_set), |_| ())
    }

    pub(crate) fn set_nonblocking(&self, is_set: bool) -> io::Result<()> {
        self.apply(|it| it.set_nonblocking(is_set), |_| ())
    }

    /// In a simulation, this never blocks, and shows only whether a read would.
    pub(crate) fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Real(socket) => socket.peek(buffer),
            Self::Memory(it) => it.wire.receive(it.end, &mut [], Some(now())),
        }
    }

    fn at(wire: Arc<Wire>, end: usize) -> Self {
        let timeout = Mutex::default();
        Self::Memory(Arc::new(MemorySocket { wire, end, timeout }))
    }

    fn apply(
        &self,
        real: impl FnOnce(&net::TcpStream) -> io::Result<()>,
        memory: impl FnOnce(&MemorySocket),
    ) -> io::Result<()> {
        match self {
            Self::Real(socket) => real(socket)?,
            Self::Memory(socket) => memory(socket),
        }
        Ok(())
    }
}

impl Read for &TcpStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            TcpStream::Real(socket) => (&mut &*socket).read(buffer),
            TcpStream::Memory(socket) => {
                let deadline = socket.timeout.lock().map(|it| now() + it);
                socket.wire.receive(socket.end, buffer, deadline)
            }
        }
    }
}

impl Read for TcpStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&*self).read(buffer)
    }
}

impl Write for &TcpStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            TcpStream::Real(socket) => (&mut &*socket).write(bytes),
            TcpStream::Memory(_) if bytes.is_empty() => Ok(0),
            TcpStream::Memory(socket) => {
                let (count, pause) = network(|it| it.write(&socket.wire, socket.end, bytes))?;
                if !pause.is_zero() {
                    sleep(pause);
                }
                Ok(count)
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for TcpStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl From<Socket> for TcpStream {
    fn from(socket: Socket) -> Self {
        Self::Real(socket.into())
    }
}

impl MemorySocket {
    fn close(&self) {
        in_network(|it| {
            let latency = if it.has_proxy {
                FOREVER
            } else {
                it.round_trip / 2
            };
            self.wire.close(self.end, it.arrival(&self.wire), latency);
        });
    }
}

impl Drop for MemorySocket {
    fn drop(&mut self) {
        self.close();
    }
}

impl TcpListener {
    /// Listens on a free loopback port, and returns that too.
    pub(crate) fn on_free_port() -> (Self, u16) {
        if let Some(port) = in_network(|it| it.reserve(0).port()) {
            return (Self::in_memory(port).unwrap(), port);
        }
        let listener = net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        (Self::Real(listener), port)
    }

    /// Listens in the simulated network. Returns `None` if the sockets are real.
    pub(crate) fn in_memory(port: u16) -> Option<Self> {
        let backlog = Arc::default();
        in_network(|it| it.listeners.insert(port, Arc::downgrade(&backlog)))?;
        Some(Self::Memory(MemoryListener(backlog)))
    }

    /// In a simulation, the caller takes the host of the client, so that a fault can depend on it.
    pub(crate) fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Real(listener) => listener.accept().map(|it| (TcpStream::Real(it.0), it.1)),
            Self::Memory(MemoryListener(backlog)) => {
                let awaited = Arc::clone(backlog);
                sleep_while(None, move || awaited.lock().is_empty());
                let wire = backlog.lock().pop().unwrap();
                set_host(wire.host);
                Ok((TcpStream::at(wire, SERVER), ([127, 0, 0, 1], 0).into()))
            }
        }
    }
}

impl From<Socket> for TcpListener {
    fn from(socket: Socket) -> Self {
        Self::Real(socket.into())
    }
}

impl Drop for MemoryListener {
    fn drop(&mut self) {
        self.0.lock().iter().for_each(|it| it.cut(Some(now())));
    }
}
