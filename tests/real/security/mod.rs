//! Do TLS and logins work with real servers? The checks of one version share its servers.

mod brokers;
#[cfg(feature = "kerberos")]
mod kerberos;
mod oauth;
mod zookeeper;
