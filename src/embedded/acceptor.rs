//! The thread that accepts the connections of a server.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use socket2::SockRef;

use crate::embedded::server_socket::ServerSocket;
use crate::error::Error;
use crate::sync::{self, TcpListener, TcpStream};
use crate::thread::{ShutdownableThread, wait};

/// Pause after a failed accept or connect, e.g. when the process has too many open files.
const BACKOFF: Duration = Duration::from_millis(50);

/// How long a drop tries to wake the thread.
const WAKE_TIMEOUT: Duration = Duration::from_secs(2);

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
        admit: impl Fn(ServerSocket, SocketAddr) -> io::Result<()> + Send + 'static,
    ) -> Result<Self, Error> {
        let server = name.clone();
        let thread = ShutdownableThread::start(name, move |stop| {
            loop {
                let accepted = listener.accept();
                if stop.is_stopped() {
                    return close(listener);
                }
                let admitted =
                    accepted.and_then(|(stream, peer)| admit(ServerSocket::new(stream)?, peer));
                if let Err(error) = admitted {
                    warn!("{server} cannot accept a connection: {error}");
                    stop.wait(BACKOFF);
                }
            }
        })?;
        Ok(Self { address, thread })
    }

    /// Connects to the thread, which cannot observe the stop signal while it waits. That needs a free descriptor.
    fn wake(&self) -> io::Result<()> {
        let deadline = sync::now() + WAKE_TIMEOUT;
        while let Err(error) = TcpStream::connect_timeout(&self.address, Duration::from_secs(1))
            && !self.thread.is_finished()
        {
            if sync::now() >= deadline {
                return Err(error);
            }
            wait(BACKOFF);
        }
        Ok(())
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.thread.signal_stop();
        match self.wake() {
            // A restart needs the port, which the thread frees at its end.
            Ok(()) => self.thread.stop(),
            Err(error) => {
                warn!(
                    "cannot stop {}, so {} stays in use: {error}; if too many files are open, raise `ulimit -n`",
                    self.thread.name(),
                    self.address
                );
                self.thread.detach();
            }
        }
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
    use std::thread;

    use crossbeam_channel::{Receiver, bounded};
    use rustix::process::{Resource::Nofile, Rlimit, getrlimit, setrlimit};

    use super::*;
    use crate::embedded::reserved_port::ReservedPort;
    use crate::tests::own_process;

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

    #[test]
    fn a_drop_without_descriptors_ends() {
        let test = "embedded::acceptor::tests::a_drop_without_descriptors_ends";
        own_process::run(test, || {
            let port = ReservedPort::new(0).unwrap();
            let ended = drop_without_descriptors(&port);
            ended.recv_timeout(10 * WAKE_TIMEOUT).unwrap();
        });
    }

    #[test]
    fn a_drop_frees_the_port_once_it_has_a_descriptor() {
        let test = "embedded::acceptor::tests::a_drop_frees_the_port_once_it_has_a_descriptor";
        own_process::run(test, || {
            let (port, usual) = (ReservedPort::new(0).unwrap(), getrlimit(Nofile));
            let ended = drop_without_descriptors(&port);
            thread::sleep(2 * BACKOFF);
            setrlimit(Nofile, usual).unwrap();
            ended.recv_timeout(10 * WAKE_TIMEOUT).unwrap();
            port.listen().unwrap();
        });
    }

    /// Starts an acceptor, and drops it in another thread. The channel reports the end of that drop.
    fn drop_without_descriptors(port: &ReservedPort) -> Receiver<()> {
        let listener = port.listen().unwrap();
        let acceptor = Acceptor::start("server".into(), port.address(), listener, |_, _| Ok(()));
        let acceptor = acceptor.unwrap();
        // Only an `accept` that has begun before the limit waits, and no event shows its start.
        thread::sleep(4 * BACKOFF);
        let none = Rlimit {
            current: Some(0),
            ..getrlimit(Nofile)
        };
        setrlimit(Nofile, none).unwrap();
        let (end, ended) = bounded(1);
        thread::spawn(move || {
            drop(acceptor);
            end.send(())
        });
        ended
    }
}
