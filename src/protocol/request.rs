//! The traits of requests and responses, and their frames.

use std::ops::RangeInclusive;

use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::Field;
#[cfg(any(test, feature = "embedded"))]
use crate::protocol::field::fields;
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// The body of a request.
pub(crate) trait Request: Field + 'static {
    /// The name of the API, for errors and logs.
    const API: &'static str;
    /// Whether a broker responds without a planned wait, and a repetition does no harm.
    const IS_PROMPT: bool = false;
    /// The API key.
    const KEY: i16;
    /// The supported versions.
    const VERSIONS: RangeInclusive<i16>;
    /// The first version whose layout is known. Only embedded brokers use those below `VERSIONS`.
    const FIRST_KNOWN: i16 = *Self::VERSIONS.start();
    /// The first version with compact lengths and tagged fields (KIP-482).
    const FIRST_FLEXIBLE: i16 = i16::MAX;
    /// The response to this request.
    type Response: Response;

    /// Reads a body in the layout of `version`.
    #[cfg(any(test, feature = "embedded"))]
    fn decode(version: i16, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        begin_reading::<Self>(version, body)?;
        Self::read(Self::API, body)
    }
}

/// The body of a response.
pub(crate) trait Response: Field + 'static {
    type Request: Request;

    /// Reads a body in the layout of `version`. Ignores bytes after it.
    fn decode(version: i16, body: &mut Reader<'_>) -> Result<Self, DecodeError> {
        begin_reading::<Self::Request>(version, body)?;
        Self::read(Self::Request::API, body)
    }
}

/// Selects the layout of `version`, and skips the tagged fields that end a flexible header.
pub(super) fn begin_reading<Q: Request>(
    version: i16,
    body: &mut Reader<'_>,
) -> Result<(), DecodeError> {
    if !is_known::<Q>(version) {
        let api = Q::API;
        return Err(DecodeError::Version { api, version });
    }
    (body.version, body.is_flexible) = (version, version >= Q::FIRST_FLEXIBLE);
    body.tags()
}

/// Selects the layout of `version`, and ends the header. The client id before it is never compact.
fn begin_writing<Q: Request>(version: i16, frame: &mut Writer) -> Result<(), EncodeError> {
    if !is_known::<Q>(version) {
        let api = Q::API;
        return Err(EncodeError::Version { api, version });
    }
    (frame.version, frame.is_flexible) = (version, version >= Q::FIRST_FLEXIBLE);
    frame.tags();
    Ok(())
}

fn is_known<Q: Request>(version: i16) -> bool {
    (Q::FIRST_KNOWN..=*Q::VERSIONS.end()).contains(&version)
}

/// Encodes the whole frame of a request. Reuses the memory of `buffer`.
pub(crate) fn request_frame<Q: Request>(
    request: &Q,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    buffer: Vec<u8>,
) -> Result<Vec<u8>, EncodeError> {
    let mut frame = Writer::frame(buffer);
    frame.i16(Q::KEY);
    frame.i16(version);
    frame.i32(correlation_id);
    frame.nullable_string("client_id", client_id)?;
    begin_writing::<Q>(version, &mut frame)?;
    request.write(Q::API, &mut frame)?;
    frame.finish()
}

/// Encodes the whole frame of a response. Reuses the memory of `buffer`.
#[cfg(any(test, feature = "embedded"))]
pub(crate) fn response_frame<P: Response>(
    response: &P,
    version: i16,
    correlation_id: i32,
    buffer: Vec<u8>,
) -> Result<Vec<u8>, EncodeError> {
    let mut frame = Writer::frame(buffer);
    frame.i32(correlation_id);
    begin_writing::<P::Request>(version, &mut frame)?;
    response.write(P::Request::API, &mut frame)?;
    frame.finish()
}

#[cfg(any(test, feature = "embedded"))]
fields! {
    /// The header before the body of a request.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct RequestHeader {
        pub(crate) api_key: i16,
        pub(crate) api_version: i16,
        /// The id that the response repeats.
        pub(crate) correlation_id: i32,
        pub(crate) client_id: Option<String>,
    }
}

#[cfg(any(test, feature = "embedded"))]
impl RequestHeader {
    /// Reads the header. The body follows in the same reader.
    pub(crate) fn decode(frame: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::read("header", frame)
    }
}
