//! The thread that accepts the connections of a server.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use socket2::SockRef;

use crate::error::Error;
use crate::sync::{TcpListener, TcpStream};
use crate::thread::ShutdownableThread;

/// Pause after a failed accept, e.g. when the process has too many open files.
const BACKOFF: Duration = Duration::from_millis(50);

/// Accepts connections until it is dropped.
#[derive(Debug)]
pub(crate) struct Acceptor {
    address: SocketAddr,
    thread: ShutdownableThread,
}

impl Acceptor {
    /// Calls `admit` for each connection to `listener`, which has this address.
    pub(crate) fn start(
        name: String,
        address: SocketAddr,
        listener: TcpListener,
        admit: impl Fn(TcpStream, SocketAddr) -> io::Result<()> + Send + 'static,
    ) -> Result<Self, Error> {
        let server = name.clone();
        let thread = ShutdownableThread::start(name, move |stop| {
            loop {
                let accepted = listener.accept();
                if stop.is_stopped() {
                    return close(listener);
                }
                let admitted = accepted.and_then(|(stream, peer)| {
                    stream.set_nodelay(true)?;
                    admit(stream, peer)
                });
                if let Err(error) = admitted {
                    log::warn!("{server} cannot accept a connection: {error}");
                    stop.pause(BACKOFF);
                }
            }
        })?;
        Ok(Self { address, thread })
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.thread.signal_stop();
        // Wakes the thread, which cannot observe the stop signal while it waits.
        let _ = TcpStream::connect_timeout(&self.address, Duration::from_secs(1));
        self.thread.stop();
    }
}

/// Frees the port at once. A child process that is just starting has a copy of the socket, which would keep listening.
fn close(listener: TcpListener) {
    #[cfg(test)]
    let TcpListener::Real(listener) = listener else {
        return;
    };
    // Fails on systems that shut down only connected sockets.
    let _ = SockRef::from(&listener).shutdown(Shutdown::Both);
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use crate::embedded::reserved_port::ReservedPort;

    #[test]
    fn a_copy_of_the_socket_does_not_prevent_a_restart() {
        let port = ReservedPort::new(0).unwrap();
        let TcpListener::Real(copy) = port.listen().unwrap() else {
            panic!("a socket in memory");
        };
        let listener = TcpListener::Real(copy.try_clone().unwrap());
        drop(Acceptor::start("server".into(), port.address(), listener, |_, _| Ok(())).unwrap());
        let refused = TcpStream::connect(port.address()).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        port.listen().unwrap();
    }
}
