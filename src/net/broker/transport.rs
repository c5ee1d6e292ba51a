//! The bytes of one connection, in clear text or over TLS.

mod deadline_socket;
mod frame;
#[cfg(feature = "security")]
mod handshake;
#[cfg(feature = "security")]
mod record_buffer;
#[cfg(feature = "security")]
mod sasl_login;
#[cfg(feature = "security")]
mod tls_session;
#[cfg(feature = "security")]
mod tls_socket;

use std::io;
use std::io::{ErrorKind, Read, Write};

use crate::error::Error;

pub(super) use deadline_socket::DeadlineSocket;
pub(super) use frame::{REQUIRES_TLS, ReceiveError, read_frame};
#[cfg(feature = "security")]
pub(super) use {
    handshake::{or_tls_failure, start_tls},
    sasl_login::{log_in, probe_login},
};

/// A connection whose reads and writes end at a deadline.
pub(super) enum Transport {
    Plain(DeadlineSocket),
    #[cfg(feature = "security")]
    Tls(Box<tls_socket::TlsSocket>),
}

impl Transport {
    pub(super) fn socket(&mut self) -> &mut DeadlineSocket {
        match self {
            Self::Plain(socket) => socket,
            #[cfg(feature = "security")]
            Self::Tls(tls) => &mut tls.socket,
        }
    }

    /// Whether the peer has closed the connection or sent unexpected bytes. Does not block.
    pub(super) fn is_stale(&mut self) -> bool {
        match self {
            Self::Plain(socket) => socket.is_stale(),
            #[cfg(feature = "security")]
            Self::Tls(tls) => tls.is_stale(),
        }
    }

    pub(super) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.write_all(bytes),
            #[cfg(feature = "security")]
            Self::Tls(tls) => tls.write_all(bytes),
        }
    }
}

impl Read for Transport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(buffer),
            #[cfg(feature = "security")]
            Self::Tls(tls) => tls.read(buffer),
        }
    }
}

/// Whether the error means that the peer closed the connection.
pub(crate) fn is_closed(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
    )
}

/// Whether the broker did not respond in time.
pub(crate) fn is_timeout(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::TimedOut)
}

/// Whether no broker of the cluster listens at the address, so that it cannot lead or coordinate.
pub(crate) fn is_refused(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
#[cfg(feature = "security")]
mod tests;
