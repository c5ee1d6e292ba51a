use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

use crate::sync::TcpListener;

const BACKLOG: i32 = 128;

/// A loopback port that stays reserved while no server listens on it.
///
/// A second socket, bound but never listening, keeps other processes off the port. macOS refuses two sockets on one
/// address, so there the port is free between listeners. `SO_REUSEPORT` would allow both, but a connection to a stopped
/// server would then time out instead of being refused.
#[derive(Debug)]
pub(crate) struct ReservedPort {
    address: SocketAddr,
    /// `None` in a simulation, and if the system would refuse to bind the listener to the same port.
    _bound: Option<Socket>,
}

impl ReservedPort {
    /// Reserves a port. 0 selects any free port.
    pub(crate) fn new(port: u16) -> io::Result<Self> {
        #[cfg(test)]
        if let Some(address) = crate::tests::simulator::in_network(|it| it.reserve(port)) {
            return Ok(Self {
                address,
                _bound: None,
            });
        }
        Self::of(bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))?)
    }

    fn of(bound: Socket) -> io::Result<Self> {
        let address = bound.local_addr()?.as_socket();
        let address = address.ok_or(io::ErrorKind::AddrNotAvailable)?;
        let allows_listener = bind(address).is_ok();
        Ok(Self {
            address,
            _bound: allows_listener.then_some(bound),
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn port(&self) -> u16 {
        self.address.port()
    }

    /// Starts to listen. Fails if a listener exists already.
    pub(crate) fn listen(&self) -> io::Result<TcpListener> {
        #[cfg(test)]
        if let Some(listener) = TcpListener::in_memory(self.port()) {
            return Ok(listener);
        }
        let socket = bind(self.address)?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    }
}

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;
    use crate::support::free_port;

    #[test]
    fn a_port_stays_reserved_between_listeners() {
        let port = ReservedPort::new(0).unwrap();
        #[cfg(target_os = "linux")]
        assert!(bind_alone(port.port()).is_err(), "port not reserved");
        assert_restarts(&port);
    }

    #[test]
    fn listens_if_the_system_refuses_a_second_socket() {
        // Other tests could get an ephemeral port while it is free.
        let bound = bind_alone(free_port()).unwrap();
        assert_restarts(&ReservedPort::of(bound).unwrap());
    }

    /// Without `SO_REUSEADDR`, Linux refuses a second socket too.
    fn bind_alone(port: u16) -> io::Result<Socket> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
        Ok(socket)
    }

    fn assert_restarts(port: &ReservedPort) {
        for _ in 0..3 {
            let refused = TcpStream::connect(port.address()).unwrap_err();
            assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
            let listener = port.listen().unwrap();
            let client = TcpStream::connect(port.address()).unwrap();
            let (server, _) = listener.accept().unwrap();
            assert!(ReservedPort::new(port.port()).is_err(), "port in use");
            drop((listener, server, client));
        }
    }
}
