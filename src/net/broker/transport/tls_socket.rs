//! TLS over a socket with a deadline.

use std::io::{Read, Write};
use std::time::Duration;
use std::{io, thread};

use crate::net::broker::transport::deadline_socket::DeadlineSocket;
use crate::net::broker::transport::gathering::Gathering;
use crate::net::broker::transport::record_buffer::MAX_BYTES;
use crate::net::broker::transport::tls_session::TlsSession;
use crate::sync;

/// Limits reading from a peer that keeps sending records without data.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// The most bytes to encrypt before a write, so that a large request is not in memory twice.
const WRITE_BYTES: usize = 64 * 1024;

/// A TLS connection. Errors of rustls are inside an [`io::Error`].
pub(in crate::net) struct TlsSocket {
    pub(super) socket: DeadlineSocket,
    pub(super) session: TlsSession,
    /// `None` if reads must not pause, because a socket with a fixed size could fill up in that time.
    pub(super) gathering: Option<Gathering>,
}

impl TlsSocket {
    pub(super) fn handshake(&mut self) -> io::Result<()> {
        loop {
            self.session.process()?;
            self.flush()?;
            if !self.session.is_handshaking() {
                return Ok(());
            }
            self.session.receive(&mut self.socket)?;
        }
    }

    pub(super) fn is_stale(&mut self) -> bool {
        !matches!(self.drain(), Ok(true))
    }

    pub(super) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        bytes.chunks(WRITE_BYTES).try_for_each(|part| {
            self.session.send(part)?;
            self.flush()
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        let written = self.socket.write_all(&self.session.take_unsent());
        // The broker may have sent an alert with the cause before it closed the connection.
        written.map_err(|error| self.drain().err().unwrap_or(error))
    }

    /// Processes waiting records, such as session tickets. Returns whether the connection is open and idle.
    fn drain(&mut self) -> io::Result<bool> {
        self.socket.set_deadline(sync::now() + DRAIN_LIMIT);
        self.session.process()?;
        while !self.session.has_unread() {
            if !self.socket.is_stale() {
                return Ok(true);
            }
            self.session.receive(&mut self.socket)?;
            self.session.process()?;
        }
        Ok(false)
    }
}

impl Read for TlsSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.session.decrypt(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            // Only the body of a large response is read into such a buffer.
            let may_pause = buffer.len() >= MAX_BYTES && self.session.has_drained();
            if may_pause && let Some(gathering) = &mut self.gathering {
                thread::sleep(gathering.pause());
                gathering.on_read(self.session.receive(&mut self.socket)?);
            } else {
                self.session.receive(&mut self.socket)?;
            }
        }
    }
}

impl Drop for TlsSocket {
    fn drop(&mut self) {
        // Unread tickets would reset the connection, and the broker could lose a request without a response.
        let _ = self.drain();
    }
}
