//! The server's end of a connection, which another thread can close.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{self, Shutdown};

use async_channel::{Receiver, Sender};
use async_io::Async;
use futures_lite::future;

use crate::sync::TcpStream;

/// An accepted socket whose blocked reads and writes end at [`close`](Self::close).
///
/// A server that stops joins the threads of its connections, so a client that is idle, or does not read, must not keep
/// them waiting.
#[derive(Debug)]
pub(crate) enum ServerSocket {
    /// On Unix, the shutdown of a socket ends each blocked call.
    Blocking(TcpStream),
    /// On Windows it does not, so a call waits until the socket is ready, or the channel is closed.
    ///
    /// A timeout on the socket would not do, because a write that times out there does not report how much it has sent.
    NonBlocking {
        socket: Async<net::TcpStream>,
        closer: Sender<()>,
        closed: Receiver<()>,
    },
}

impl ServerSocket {
    pub(crate) fn new(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        if cfg!(windows) {
            Self::non_blocking(socket)
        } else {
            Ok(Self::Blocking(socket))
        }
    }

    fn non_blocking(socket: TcpStream) -> io::Result<Self> {
        #[cfg(test)]
        let TcpStream::Real(socket) = socket else {
            return Ok(Self::Blocking(socket));
        };
        let (closer, closed) = async_channel::bounded(1);
        Ok(Self::NonBlocking {
            socket: Async::new(socket)?,
            closer,
            closed,
        })
    }

    /// Closes the connection, even while other threads use it.
    pub(crate) fn close(&self) {
        // Fails if the client has closed the connection.
        let _ = match self {
            Self::Blocking(socket) => socket.shutdown(Shutdown::Both),
            Self::NonBlocking { socket, closer, .. } => {
                closer.close();
                socket.get_ref().shutdown(Shutdown::Both)
            }
        };
    }
}

impl Read for &ServerSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            ServerSocket::Blocking(socket) => (&mut &*socket).read(buffer),
            ServerSocket::NonBlocking { socket, closed, .. } => {
                unless_closed(closed, socket.read_with(|mut it| it.read(buffer)))
            }
        }
    }
}

impl Write for &ServerSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            ServerSocket::Blocking(socket) => (&mut &*socket).write(bytes),
            ServerSocket::NonBlocking { socket, closed, .. } => {
                unless_closed(closed, socket.write_with(|mut it| it.write(bytes)))
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Waits for `call`, and fails as soon as the channel is closed.
fn unless_closed(
    closed: &Receiver<()>,
    call: impl Future<Output = io::Result<usize>>,
) -> io::Result<usize> {
    let abort = async {
        let _ = closed.recv().await;
        Err(ErrorKind::ConnectionAborted.into())
    };
    async_io::block_on(future::or(abort, call))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::thread;
    use std::time::Duration;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    #[test]
    fn blocked_calls_end_without_a_shutdown_of_the_socket() {
        let (server, mut client) = connect();
        let (end, ended) = crossbeam_channel::bounded(2);
        let (reader, reader_end) = (Arc::clone(&server), end.clone());
        thread::spawn(move || reader_end.send(io::copy(&mut &*reader, &mut io::sink())));
        let writer = Arc::clone(&server);
        thread::spawn(move || end.send(io::copy(&mut io::repeat(0), &mut &*writer)));
        client.read_exact(&mut [0]).unwrap();

        // Only this half of `close` wakes a thread on Windows.
        let ServerSocket::NonBlocking { closer, .. } = &*server else {
            panic!("a blocking socket");
        };
        closer.close();
        for _ in 0..2 {
            let error = ended.recv_timeout(LIMIT).unwrap().unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionAborted);
        }
    }

    #[test]
    fn a_response_larger_than_the_buffers_arrives_once() {
        let (server, mut client) = connect();
        let response = Vec::from_iter(0..251).repeat(40_000);
        let sent = response.clone();
        thread::spawn(move || {
            (&*server).write_all(&sent).unwrap();
            server.close();
        });
        let mut received = Vec::new();
        client.read_to_end(&mut received).unwrap();
        assert!(received == response, "{} bytes", received.len());
    }

    /// Returns the server's end as on Windows, and the client's end.
    fn connect() -> (Arc<ServerSocket>, net::TcpStream) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.set_read_timeout(Some(LIMIT)).unwrap();
        let (server, _) = listener.accept().unwrap();
        let server = ServerSocket::non_blocking(TcpStream::Real(server)).unwrap();
        (Arc::new(server), client)
    }
}
