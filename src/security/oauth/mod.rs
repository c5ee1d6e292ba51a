//! The tokens for logins with OAUTHBEARER (RFC 7628).
//!
//! ```text
//!  login ---> SharedToken ---> TokenSource -+-> a file, or the application's callback
//!             (one for all                  +-> ClientCredentials ---> HttpEndpoint
//!             connections)                  +-> UnsignedClaims
//! ```
//!
//! - `settings`: reads Java's keys, and requests tokens from the source that they select
//! - `failure`: why there is no token
//! - `token`, `jwt`: a token with its expiry and extensions
//! - `shared_token`, `schedule`: the current token, and when to replace it
//! - `client_credentials`: the request to a token endpoint, and its response
//! - `endpoint`, `http_response`: one POST over HTTPS
//! - `unsigned_claims`: Kafka's tokens for development
//!
//! All connections share one token. A login replaces it after 80 % of its life, or earlier if it lives for less than
//! 10 s.

#[cfg(feature = "oauth")]
mod client_credentials;
#[cfg(feature = "oauth")]
mod endpoint;
mod failure;
#[cfg(feature = "oauth")]
mod http_response;
mod jwt;
mod schedule;
mod settings;
mod shared_token;
mod token;
mod unsigned_claims;

pub use token::OauthToken;
pub(crate) use {
    failure::TokenFailure, settings::OauthLogin, shared_token::SharedToken, token::TokenCallback,
};

#[cfg(test)]
#[cfg(feature = "oauth")]
pub(crate) mod tests;
