//! The places from which tokens come.

use std::path::PathBuf;

use zeroize::Zeroizing;

use crate::config::read_bounded;
#[cfg(feature = "oauth")]
use crate::security::oauth::client_credentials::ClientCredentials;
use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::token::{OauthToken, TokenCallback};
use crate::security::oauth::unsigned_claims::UnsignedClaims;
use crate::security::tls_failure::printable;

/// Provides a token on request.
pub(super) enum TokenSource {
    File(PathBuf),
    Callback(TokenCallback),
    #[cfg(feature = "oauth")]
    Endpoint(Box<ClientCredentials>),
    Unsigned(UnsignedClaims),
}

impl TokenSource {
    /// Returns a checked token. Can block for a long time.
    pub(super) fn request(&self) -> Result<OauthToken, TokenFailure> {
        let name = self.name();
        let token = match self {
            Self::File(path) => {
                let bytes = read_bounded(path).map(Zeroizing::new).map_err(|error| {
                    TokenFailure::Permanent(format!(
                        "cannot read {name}: {error}; check sasl.oauthbearer.token.endpoint.url"
                    ))
                })?;
                OauthToken::new(String::from_utf8_lossy(&bytes))
            }
            Self::Callback(callback) => callback.call().map_err(|error| {
                TokenFailure::Temporary(format!("{name} failed: {}", printable(&error.to_string())))
            })?,
            #[cfg(feature = "oauth")]
            Self::Endpoint(credentials) => credentials.request()?,
            Self::Unsigned(claims) => claims.token(),
        };
        token.check().map_err(|reason| {
            TokenFailure::Permanent(format!("{name} provided no usable token: {reason}"))
        })?;
        Ok(token)
    }

    /// Returns the name for errors.
    pub(super) fn name(&self) -> String {
        match self {
            Self::File(path) => format!("the token file `{}`", path.display()),
            Self::Callback(_) => "the token callback".into(),
            #[cfg(feature = "oauth")]
            Self::Endpoint(credentials) => credentials.endpoint.to_string(),
            Self::Unsigned(_) => "the JAAS login".into(),
        }
    }
}
