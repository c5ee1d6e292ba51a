//! Converts between the data and the records of a TLS connection.

use std::collections::VecDeque;
use std::io;
use std::io::{ErrorKind, Read, Write};
use std::mem;

use rustls::Error;
use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedStatus, WriteTraffic,
};

use crate::net::broker::transport::deadline_socket::closed_by_broker;
use crate::net::broker::transport::record_buffer::RecordBuffer;

/// A TLS connection without its socket. Errors of rustls are inside an [`io::Error`].
///
/// Uses the unbuffered API of rustls, because the other one reads only 4 KiB in most system calls. rustls decrypts a
/// record in place and copies it once. The second copy goes into the caller's buffer.
pub(super) struct TlsSession {
    connection: UnbufferedClientConnection,
    received: RecordBuffer,
    /// The decrypted bytes that did not fit into the caller's buffer.
    unread: VecDeque<u8>,
    unsent: Vec<u8>,
    /// rustls reports the end only once, and would continue after some errors.
    end: Option<SessionEnd>,
}

enum SessionEnd {
    CloseNotify,
    Failure(Error),
}

impl TlsSession {
    pub(super) fn new(connection: UnbufferedClientConnection) -> Self {
        Self {
            connection,
            received: RecordBuffer::default(),
            unread: VecDeque::new(),
            unsent: Vec::new(),
            end: None,
        }
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether the server has selected a cipher suite.
    pub(super) fn is_negotiated(&self) -> bool {
        self.connection.negotiated_cipher_suite().is_some()
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Whether the last read has emptied the socket.
    pub(super) fn has_drained(&self) -> bool {
        self.received.has_drained()
    }

    /// Returns the records that the caller must send next.
    pub(super) fn take_unsent(&mut self) -> Vec<u8> {
        mem::take(&mut self.unsent)
    }

    /// Reads from `socket` once, and returns the number of bytes. All received records must be processed before.
    pub(super) fn receive(&mut self, socket: &mut impl Read) -> io::Result<usize> {
        self.received.receive(socket)
    }

    /// Processes all received records, and keeps their data for [`decrypt`](Self::decrypt).
    pub(super) fn process(&mut self) -> io::Result<()> {
        self.send(&[])
    }

    /// Like [`process`](Self::process), and then adds `request` to the unsent records.
    pub(super) fn send(&mut self, request: &[u8]) -> io::Result<()> {
        if !request.is_empty() {
            self.received.shrink_if_idle();
        }
        while self.step(&mut &mut [][..], request) {}
        self.check_open()
    }

    /// Fills the front of `buffer` and returns its length. Zero means that the next record is incomplete.
    ///
    /// Returns all data that precedes an error or the end, and then fails.
    pub(super) fn decrypt(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_unread() {
            return self.unread.read(buffer);
        }
        let size = buffer.len();
        while !buffer.is_empty() && self.step(&mut buffer, &[]) {}
        if buffer.len() == size {
            self.check_open()?;
        }
        Ok(size - buffer.len())
    }

    /// Handles the next state of rustls. Returns `false` at the end, and if it needs more bytes.
    ///
    /// Moves the start of `buffer` past the data that it gets. Encrypts `request` in the last step.
    fn step(&mut self, buffer: &mut &mut [u8], request: &[u8]) -> bool {
        if self.end.is_some() {
            return false;
        }
        let UnbufferedStatus { mut discard, state } =
            self.connection.process_tls_records(self.received.pending());
        let has_more = state.and_then(|state| match state {
            ConnectionState::ReadTraffic(mut traffic) => {
                while let Some(record) = traffic.next_record().transpose()? {
                    let count = buffer.write(record.payload).unwrap_or(0);
                    self.unread
                        .extend(record.payload.get(count..).unwrap_or_default());
                    discard += record.discard;
                }
                Ok(true)
            }
            ConnectionState::EncodeTlsData(record) => {
                encode(record, &mut self.unsent).map(|()| true)
            }
            ConnectionState::TransmitTlsData(records) => {
                records.done();
                Ok(true)
            }
            ConnectionState::WriteTraffic(_) | ConnectionState::BlockedHandshake
                if request.is_empty() =>
            {
                Ok(false)
            }
            ConnectionState::WriteTraffic(traffic) => {
                encrypt(traffic, request, &mut self.unsent).map(|()| false)
            }
            ConnectionState::PeerClosed | ConnectionState::Closed => {
                self.end = Some(SessionEnd::CloseNotify);
                Ok(false)
            }
            other => Err(Error::General(format!("unexpected state {other:?}"))),
        });
        self.received.discard(discard);
        has_more.unwrap_or_else(|error| {
            self.end = Some(SessionEnd::Failure(error));
            false
        })
    }

    fn check_open(&self) -> io::Result<()> {
        match &self.end {
            None => Ok(()),
            Some(SessionEnd::CloseNotify) => Err(closed_by_broker()),
            Some(SessionEnd::Failure(error)) => {
                Err(io::Error::new(ErrorKind::InvalidData, error.clone()))
            }
        }
    }
}

/// Appends a record of the handshake, or an alert.
fn encode(
    mut record: EncodeTlsData<'_, ClientConnectionData>,
    unsent: &mut Vec<u8>,
) -> Result<(), Error> {
    let mut written = record.encode(&mut []);
    if let Err(EncodeError::InsufficientSize(size)) = written {
        written = record.encode(grow(unsent, size.required_size));
    }
    written.map(drop).map_err(|_| Error::EncryptError)
}

/// Appends the records of `request`, after a due key update.
fn encrypt(
    mut traffic: WriteTraffic<'_, ClientConnectionData>,
    request: &[u8],
    unsent: &mut Vec<u8>,
) -> Result<(), Error> {
    let mut written = traffic.encrypt(request, &mut []);
    if let Err(EncryptError::InsufficientSize(size)) = written {
        written = traffic.encrypt(request, grow(unsent, size.required_size));
    }
    written.map(drop).map_err(|_| Error::EncryptError)
}

/// Appends `count` bytes, and returns them.
fn grow(bytes: &mut Vec<u8>, count: usize) -> &mut [u8] {
    let start = bytes.len();
    bytes.resize(start + count, 0);
    bytes.get_mut(start..).unwrap_or_default()
}
