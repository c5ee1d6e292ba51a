//! Certificates, keys and logins for the connections to brokers and ZooKeeper.
//!
//! ```text
//!  properties ---> Security ---> Credentials -+-> TlsSettings <--- KeyStore: PEM, JKS, PKCS12
//!                     |       (reloaded after |
//!                     v        a failure)     +-> Login <--------- JaasLogin
//!                LoginPauses                  +-> ZooKeeperCredentials
//! ```
//!
//! Libraries provide TLS, ciphers and hashes. Our own, unaudited code reads key stores and JAAS files, adds Java's
//! rules for certificates to those of rustls, runs the SASL exchanges, and requests OAuth tokens. Outside this folder,
//! `net::broker::transport` buffers TLS records, and `zk::login` has the tunnel and the login to ZooKeeper.
//!
//! - `keys`, `properties`: the names of the keys, and their values
//! - `handle`, `login_pauses`: the state that all connections of a client share
//! - `disabled`: replaces this file without the feature `security`
//! - `credentials`, `zookeeper_credentials`: the checked settings, with the contents of their files
//! - `tls_settings`, `crypto_provider`, `certificate_verifier`: the configuration of rustls
//! - `tls_failure`: the causes of its errors
//! - `key_store`: the formats of certificates and keys
//! - `login`, `jaas`, `scram`: user names and passwords, Java's syntax for them, and their proof
//! - `oauth`: the tokens for OAUTHBEARER
//! - `kerberos`: logins with tickets
//! - `secret`: a text that is never printed

mod certificate_verifier;
mod credentials;
mod crypto_provider;
mod handle;
pub(crate) mod jaas;
mod kerberos;
mod key_store;
pub(crate) mod keys;
mod login;
mod login_pauses;
pub(crate) mod oauth;
mod properties;
pub(crate) mod scram;
mod secret;
mod tls_failure;
mod tls_settings;
mod zookeeper_credentials;

pub(crate) use {
    crypto_provider::provider,
    kerberos::{KerberosLogin, TicketRequest},
    key_store::to_pem,
    login::{Exchange, Login, Mechanism, SaslToken},
    login_pauses::Rejection,
    oauth::{OauthLogin, SharedToken, TokenCallback, TokenFailure},
    secret::Secret,
    tls_failure::printable,
    tls_settings::{TlsSettings, server_name},
    zookeeper_credentials::ZooKeeperCredentials,
};
pub use {handle::Security, oauth::OauthToken};

#[cfg(test)]
pub(crate) use key_store::tests::samples;

#[cfg(test)]
mod tests;
