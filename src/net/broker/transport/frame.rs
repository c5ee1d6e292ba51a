//! Reads the frame of one response.

use std::io;
use std::io::Read;

use crate::protocol::{DecodeError, Reader};

pub(in crate::net) const REQUIRES_TLS: &str =
    "this listener requires TLS; set security.protocol to SSL or SASL_SSL";

/// The most bytes to skip after a decoded response. With more left, reconnecting is cheaper.
const MAX_SKIPPED: usize = 64 * 1024;

/// The smallest valid frame: a correlation id and at least one more byte.
const LEAST_FRAME: usize = 5;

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

/// Returns the decoded response, and whether part of its frame is still unread.
///
/// Unlike Kafka 0.8.2.2, which does not check the correlation id, and can accept the response to an earlier request.
pub(in crate::net) fn read_frame<T>(
    connection: impl Read,
    correlation_id: i32,
    max_response_bytes: usize,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<(T, bool), ReceiveError> {
    let mut body = Reader::next_frame(connection, LEAST_FRAME, max_response_bytes)?;
    let id = body.i32("correlation_id")?;
    if id != correlation_id {
        let wrong = format!("correlation id is {id}, expected {correlation_id}");
        return Err(ReceiveError::Invalid(wrong.into()));
    }
    let response = decode(&mut body)?;
    let is_read = body.remaining() <= MAX_SKIPPED && body.skip_rest().is_ok();
    Ok((response, !is_read))
}
