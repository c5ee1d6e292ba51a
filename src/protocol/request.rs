//! The traits of requests and responses, and their frames.

use std::io::Read;
use std::ops::RangeInclusive;

use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::Field;
#[cfg(any(test, feature = "embedded"))]
use crate::protocol::field::fields;
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// The body of a request.
pub(crate) trait Request: Field {
    /// The name of the API, for errors and logs.
    const API: &'static str;
    /// The API key.
    const KEY: i16;
    /// The supported versions.
    const VERSIONS: RangeInclusive<i16>;
    /// The response to this request.
    type Response: Response;

    /// Whether the broker sends a response.
    fn has_response(&self) -> bool {
        true
    }

    /// Reads a body in the layout of `version`.
    #[cfg(any(test, feature = "embedded"))]
    fn decode<R: Read>(version: i16, body: &mut Reader<R>) -> Result<Self, DecodeError> {
        check_decoded::<Self>(version)?;
        body.version = version;
        Self::read(Self::API, body)
    }
}

/// The body of a response.
pub(crate) trait Response: Field {
    type Request: Request;

    /// Reads a body in the layout of `version`. Ignores bytes after it.
    fn decode<R: Read>(version: i16, body: &mut Reader<R>) -> Result<Self, DecodeError> {
        check_decoded::<Self::Request>(version)?;
        body.version = version;
        Self::read(Self::Request::API, body)
    }
}

fn check_encoded<Q: Request>(version: i16) -> Result<(), EncodeError> {
    let api = Q::API;
    if Q::VERSIONS.contains(&version) {
        Ok(())
    } else {
        Err(EncodeError::Version { api, version })
    }
}

/// Fails for an unsupported version.
pub(super) fn check_decoded<Q: Request>(version: i16) -> Result<(), DecodeError> {
    let api = Q::API;
    if Q::VERSIONS.contains(&version) {
        Ok(())
    } else {
        Err(DecodeError::Version { api, version })
    }
}

/// Encodes the whole frame of a request. Reuses the memory of `buffer`.
pub(crate) fn request_frame<Q: Request>(
    request: &Q,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    buffer: Vec<u8>,
) -> Result<Vec<u8>, EncodeError> {
    check_encoded::<Q>(version)?;
    let mut frame = Writer::frame(buffer);
    frame.i16(Q::KEY);
    frame.i16(version);
    frame.i32(correlation_id);
    frame.nullable_string("client_id", client_id)?;
    frame.version = version;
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
    check_encoded::<P::Request>(version)?;
    let mut frame = Writer::frame(buffer);
    frame.i32(correlation_id);
    frame.version = version;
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
    pub(crate) fn decode<R: Read>(frame: &mut Reader<R>) -> Result<Self, DecodeError> {
        Self::read("header", frame)
    }
}
