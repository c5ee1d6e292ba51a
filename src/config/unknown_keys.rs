//! Decides which unknown keys can be ignored.
//!
//! Programs share property files, so most unknown keys only cause a warning. But if we ignored a typo such as
//! `security.protocl=SSL`, the consumer would connect in clear text. So a key that resembles one for TLS or logins is
//! an error.

use std::collections::BTreeMap;

use crate::config::key_table::trimmed;
use crate::config::nearest_key;
use crate::config::value::invalid;
use crate::error::{Error, did_you_mean};
use crate::security::keys as security_keys;

const TRUST_STORE_KEYS: [&str; 4] = [
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.ca.location",
    "ssl.ca.pem",
];

/// Fails if ignoring one of the `unknown` keys could make a connection less secure.
pub(super) fn check(
    properties: &BTreeMap<String, String>,
    unknown: &[String],
    known: &[&'static str],
) -> Result<(), Error> {
    for key in properties.keys() {
        check_prefixed_protocol(properties, key)?;
    }
    for key in unknown
        .iter()
        .filter(|key| !is_harmless_copy(properties, key))
    {
        let nearest =
            nearest_key::equivalent(key).or_else(|| nearest_key::find(key, known.iter().copied()));
        if security_keys::affects_security(key)
            || nearest.is_some_and(security_keys::affects_security)
        {
            return Err(invalid(
                key,
                format!("is not a known security key{}", did_you_mean(nearest)),
            ));
        }
    }
    Ok(())
}

/// Returns whether `key` is a security key for another client, which this consumer can safely ignore.
///
/// Kafka Connect's files have such copies with a prefix, for example `producer.ssl.key.password`.
fn is_harmless_copy(properties: &BTreeMap<String, String>, key: &str) -> bool {
    let Some((prefix, copied)) = split_copy(key) else {
        return false;
    };
    // A prefix such as `ssl.` or a misspelled `zookeeper.` names no other client, so the key is meant for us.
    if security_keys::affects_security(key) || nearest_key::find(prefix, ["zookeeper."]).is_some() {
        return false;
    }
    if matches!(prefix, "producer." | "admin.") {
        return true;
    }
    // Any other prefix, such as `consumer.`, may be meant for us. So we need security settings of our own.
    if !properties.contains_key("security.protocol") {
        return false;
    }
    // If only the copy names a trust store, the consumer would trust all public CAs.
    let has_own_store = TRUST_STORE_KEYS
        .iter()
        .any(|it| properties.contains_key(*it));
    has_own_store || !TRUST_STORE_KEYS.contains(&copied)
}

/// Splits `admin.ssl.ca.pem` into `admin.` and `ssl.ca.pem`. `None` unless a security key follows one of the dots.
pub(super) fn split_copy(key: &str) -> Option<(&str, &str)> {
    key.match_indices('.')
        .map(|(dot, _)| key.split_at(dot + 1))
        .find(|(_, rest)| security_keys::is_known(rest) || *rest == "security.protocol")
}

/// Rejects a key such as Kafka Connect's `consumer.security.protocol` unless `security.protocol` is set.
fn check_prefixed_protocol(properties: &BTreeMap<String, String>, key: &str) -> Result<(), Error> {
    let is_secure = |value: &String| !trimmed(value).eq_ignore_ascii_case("PLAINTEXT");
    if (key.ends_with(".security.protocol") || key == "security.inter.broker.protocol")
        && !key.starts_with("external")
        && properties.get(key).is_some_and(is_secure)
        && !properties.contains_key("security.protocol")
    {
        let reason = "has no effect on this consumer; set security.protocol";
        return Err(invalid(key, reason));
    }
    Ok(())
}
