//! Rejects all settings for TLS and logins in a build without them.

pub(crate) mod keys;

use std::collections::BTreeMap;

use crate::config::{PipeCache, SecurityProtocol, invalid};
use crate::error::Error;

/// Settings for TLS and logins. Always clear text, because the feature `security` is off.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Security {}

/// Has no values, because only the feature `security` can set a callback.
#[derive(Clone)]
pub(crate) enum TokenCallback {}

impl Security {
    pub(crate) fn new(
        protocol: SecurityProtocol,
        properties: &BTreeMap<String, String>,
        _: Option<TokenCallback>,
        _: PipeCache,
    ) -> Result<Self, Error> {
        let key = match properties.keys().find(|key| keys::is_known(key)) {
            Some(key) => key,
            None if protocol == SecurityProtocol::Plaintext => return Ok(Self {}),
            None => "security.protocol",
        };
        Err(invalid(
            key,
            "TLS and logins need the Cargo feature `security`",
        ))
    }

    pub(crate) fn protocol(&self) -> SecurityProtocol {
        SecurityProtocol::Plaintext
    }

    pub(crate) fn uses_kerberos(&self) -> bool {
        false
    }

    pub(crate) fn user(&self) -> Option<String> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConsumerConfig;

    #[test]
    fn every_key_names_the_missing_feature() {
        let build = |key, value| {
            ConsumerConfig::builder()
                .zookeeper_connect("h")
                .group_id("g")
                .set(key, value)
                .build()
        };
        for key in keys::all().chain(["security.protocol"]) {
            let text = build(key, "SSL").unwrap_err().to_string();
            assert!(
                text.contains(key) && text.contains("feature `security`"),
                "{text}"
            );
        }
        build("security.protocol", "PLAINTEXT").unwrap();
    }
}
