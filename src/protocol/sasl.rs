//! The SaslHandshake and SaslAuthenticate requests. Types with tokens do not implement `Debug`.

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::protocol::field::fields;

/// The largest frame before a login is complete.
pub(crate) const MAX_LOGIN_FRAME: usize = 64 * 1024;

fields! {
    /// Selects a mechanism. After version 0, the tokens follow in frames without a header.
    pub(crate) struct SaslHandshakeRequest {
        pub(crate) mechanism: String,
    }

    pub(crate) struct SaslHandshakeResponse {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) mechanisms: Vec<String>,
    }

    /// Sends one token, after SaslHandshake version 1 (KIP-152).
    pub(crate) struct SaslAuthenticateRequest {
        pub(crate) token: Bytes,
    }

    pub(crate) struct SaslAuthenticateResponse {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) message: Option<String>,
        pub(crate) token: Bytes,
        /// 0 means no limit (KIP-368).
        pub(crate) session_lifetime_ms: i64 where version >= 1,
    }
}

/// Encodes a token as a frame without a header.
pub(crate) fn token_frame(token: &[u8]) -> Vec<u8> {
    let size = i32::try_from(token.len()).unwrap_or(i32::MAX);
    [&size.to_be_bytes(), token].concat()
}
