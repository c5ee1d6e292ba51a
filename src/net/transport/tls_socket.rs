//! TLS over a socket with a deadline.

use std::io;
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};

use rustls::{ClientConnection, IoState};

use crate::net::transport::deadline_socket::{DeadlineSocket, closed_by_broker};

/// Limits reading from a peer that keeps sending records without data.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// A TLS connection. Errors of rustls are inside an [`io::Error`].
pub(in crate::net) struct TlsSocket {
    pub(super) socket: DeadlineSocket,
    pub(super) connection: ClientConnection,
}

impl TlsSocket {
    pub(super) fn handshake(&mut self) -> io::Result<()> {
        self.flush()?;
        while self.connection.is_handshaking() {
            self.receive()?;
            self.flush()?;
        }
        Ok(())
    }

    pub(super) fn is_stale(&mut self) -> bool {
        !matches!(self.drain(), Ok(true))
    }

    pub(super) fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let written = self.connection.writer().write(bytes)?;
            bytes = bytes.get(written..).unwrap_or_default();
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.connection.wants_write() {
            if let Err(error) = self.connection.write_tls(&mut self.socket) {
                // The broker may have sent an alert with the cause before it closed the connection.
                return Err(self.drain().err().unwrap_or(error));
            }
        }
        Ok(())
    }

    /// Processes waiting records, such as session tickets. Returns whether the connection is open and idle.
    fn drain(&mut self) -> io::Result<bool> {
        self.socket.set_deadline(Instant::now() + DRAIN_LIMIT);
        let mut state = self.process()?;
        while state.plaintext_bytes_to_read() == 0 && !state.peer_has_closed() {
            if !self.socket.is_stale() {
                return Ok(true);
            }
            state = self.receive()?;
        }
        Ok(false)
    }

    fn receive(&mut self) -> io::Result<IoState> {
        match self.connection.read_tls(&mut self.socket)? {
            0 => Err(closed_by_broker()),
            _ => self.process(),
        }
    }

    fn process(&mut self) -> io::Result<IoState> {
        self.connection
            .process_new_packets()
            .map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
    }
}

impl Read for TlsSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.connection.reader().read(buffer) {
                Ok(0) if !buffer.is_empty() => return Err(closed_by_broker()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.receive()?,
                result => return result,
            };
        }
    }
}

impl Drop for TlsSocket {
    fn drop(&mut self) {
        // Unread tickets would reset the connection, and the broker could lose a request without a response.
        let _ = self.drain();
    }
}
