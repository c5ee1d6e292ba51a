//! The thread that accepts the connections of a server.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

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
                    return;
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
