//! The bytes of one connection, in clear text or over TLS, and the frame of a response.

mod deadline_socket;
#[cfg(feature = "security")]
mod gathering;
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
use crate::protocol::{DecodeError, Reader};

pub(super) use deadline_socket::DeadlineSocket;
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
pub(crate) fn is_connection_refused(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::ConnectionRefused)
}

pub(in crate::net) const REQUIRES_TLS: &str =
    "this listener requires TLS; set security.protocol to SSL or SASL_SSL";

/// The smallest valid frame: a correlation id and at least one more byte.
const MIN_FRAME: usize = 5;

/// Why a call has no response.
pub(in crate::net) enum ReceiveError {
    /// It did not arrive completely.
    Socket(io::Error),
    /// The size is the header of a TLS alert.
    TlsAlert,
    Invalid(Box<dyn std::error::Error + Send + Sync>),
}

impl From<DecodeError> for ReceiveError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::Io { source, .. } => Self::Socket(source),
            DecodeError::FrameSize {
                size: 0x1503_0000..=0x1503_0400,
                ..
            } => Self::TlsAlert,
            malformed => Self::Invalid(Box::new(malformed)),
        }
    }
}

/// Reads a response up to its body.
///
/// Unlike Kafka 0.8.2.2, which does not check the correlation id, and can accept the response to an earlier request.
pub(in crate::net) fn open_frame<'a>(
    connection: impl Read + 'a,
    correlation_id: i32,
    max_response_bytes: usize,
) -> Result<Reader<'a>, ReceiveError> {
    let mut body = Reader::next_frame(connection, MIN_FRAME, max_response_bytes)?;
    let id = body.i32("correlation_id")?;
    if id != correlation_id {
        let wrong = format!("correlation id is {id}, expected {correlation_id}");
        return Err(ReceiveError::Invalid(wrong.into()));
    }
    Ok(body)
}

#[cfg(test)]
#[cfg(feature = "security")]
mod tests;
