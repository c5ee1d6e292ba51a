//! The ApiVersions request.

use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::decode_error::DecodeError;
use crate::protocol::encode_error::EncodeError;
use crate::protocol::field::{Field, fields};
use crate::protocol::reader::Reader;
use crate::protocol::writer::Writer;

/// Requests the API versions that a broker supports. Versions 0 to 2.
///
/// Every broker from 0.10.0 on supports version 0. Do not send this to a 0.9.0 broker: it drops requests of other
/// clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ApiVersionsRequest;

fields! {
    /// The response to an [`ApiVersionsRequest`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct ApiVersionsResponse {
        /// The broker's error. The list is empty then, or contains only this request.
        pub error: Option<ErrorCode>,
        /// In the broker's order. 4.x lists Produce 0 to 2, but does not support them.
        pub api_versions: Vec<ApiVersion>,
        /// How long a quota delayed the response. `None` in version 0.
        pub throttle_time: Option<Duration> where version >= 1,
    }

    /// The versions of one request that a broker supports.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub struct ApiVersion {
        /// The API key of the request.
        pub api_key: i16,
        /// The lowest version.
        pub min_version: i16,
        /// The highest version.
        pub max_version: i16,
    }
}

impl Field for ApiVersionsRequest {
    fn write(&self, _: &'static str, _: &mut Writer) -> Result<(), EncodeError> {
        Ok(())
    }

    fn read(_: &'static str, _: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
