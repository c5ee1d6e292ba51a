//! Collects properties and checks them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use crate::config::choices::GroupCoordination;
use crate::config::consumer_config::ConsumerConfig;
use crate::config::key_table::trimmed;
use crate::config::keys::{KEYS, Values};
use crate::config::reset_duration;
use crate::config::value::invalid;
use crate::config::{nearest_key, property_file};
use crate::error::{Error, did_you_mean};
use crate::security::keys as security_keys;

/// Builder of a [`ConsumerConfig`], with a setter for each key.
///
/// Setters, property files and [`set`](Self::set) can be combined; the last value of a key counts.
/// [`build`](Self::build) checks the values.
#[derive(Clone, Default)]
pub struct ConsumerConfigBuilder {
    properties: BTreeMap<String, String>,
}

impl ConsumerConfigBuilder {
    /// Sets a property to a value as in a property file.
    pub fn set(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.properties.insert(key.into(), value.into());
        self
    }

    /// Sets several properties, for example those of a `HashMap`.
    pub fn properties<K: Into<String>, V: Into<String>>(
        self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let set = |builder: Self, (key, value)| builder.set(key, value);
        pairs.into_iter().fold(self, set)
    }

    /// Returns the text of a property, or `None` if it is not set.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(String::as_str)
    }

    /// Returns whether the value of a key contains a password or a private key.
    pub fn is_secret(key: &str) -> bool {
        security_keys::is_secret(key)
    }

    /// Sets all properties of a Java `.properties` file, in UTF-16, UTF-8 or else ISO 8859-1.
    ///
    /// # Errors
    ///
    /// [`Error::PropertyFile`] if the file cannot be read or parsed.
    pub fn load(self, path: impl AsRef<Path>) -> Result<Self, Error> {
        property_file::read(path.as_ref()).map(|properties| self.properties(properties))
    }

    /// Checks all values, and reads the key stores and JAAS files that they name.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidConfig`] for the first invalid value.
    pub fn build(self) -> Result<ConsumerConfig, Error> {
        let values = Values::check(&self.properties)?;
        let unrecognised_keys = self.unrecognised_keys()?;
        // Before the log: the lines of a private key without their backslashes would appear as unknown keys.
        let security = values.security(&self.properties)?;
        self.log(&unrecognised_keys);
        let config = ConsumerConfig {
            security,
            values,
            explicit_keys: KEYS
                .iter()
                .map(|(key, _)| *key)
                .filter(|key| self.properties.contains_key(*key))
                .collect(),
            reset_duration: self
                .get("auto.offset.reset")
                .and_then(|it| reset_duration::parse(reset_duration::duration_text(it.trim())?)),
            unrecognised_keys,
        };
        if config.group_coordination() == GroupCoordination::ZooKeeper {
            self.warn_of_broker_keys();
        }
        Ok(config)
    }

    fn warn_of_broker_keys(&self) {
        for (key, cure) in [
            ("bootstrap.servers", "group.coordination=kafka to use it"),
            ("session.timeout.ms", "zookeeper.session.timeout.ms"),
        ] {
            if self.get(key).is_some() {
                log::warn!("property {key} has no effect on a group in ZooKeeper; set {cure}");
            }
        }
    }

    /// Rejects misspelled keys for TLS or logins, because a consumer without them could connect in clear text.
    fn unrecognised_keys(&self) -> Result<Vec<String>, Error> {
        let known = || KEYS.iter().map(|(key, _)| *key).chain(security_keys::all());
        let is_known =
            |key: &str| known().any(|known| known == key) || security_keys::is_known(key);
        let keys: Vec<String> = self
            .properties
            .keys()
            .filter(|key| !is_known(key) && !key.starts_with("external"))
            .cloned()
            .collect();
        for key in &keys {
            self.check_prefixed_protocol(key)?;
            let nearest = nearest_key::equivalent(key).or_else(|| nearest_key::find(key, known()));
            if security_keys::affects_security(key)
                || nearest.is_some_and(security_keys::affects_security)
            {
                return Err(invalid(
                    key,
                    format!("is not a known security key{}", did_you_mean(nearest)),
                ));
            }
        }
        Ok(keys)
    }

    /// Rejects a key such as Kafka Connect's `consumer.security.protocol` unless `security.protocol` is set.
    fn check_prefixed_protocol(&self, key: &str) -> Result<(), Error> {
        let is_secure = |value| !trimmed(value).eq_ignore_ascii_case("PLAINTEXT");
        if key.ends_with(".security.protocol")
            && self.get(key).is_some_and(is_secure)
            && self.get("security.protocol").is_none()
        {
            let reason = "has no effect because of its prefix; set security.protocol";
            return Err(invalid(key, reason));
        }
        Ok(())
    }

    /// Logs which keys are set, with the values that cannot be secrets.
    fn log(&self, unrecognised_keys: &[String]) {
        for (key, is_public) in KEYS {
            match self.get(key) {
                Some(value) if *is_public => {
                    log::info!("property {key} is set to {}", trimmed(value))
                }
                Some(_) => log::info!("property {key} is set"),
                None => {}
            }
        }
        for key in security_keys::all().filter(|key| self.get(key).is_some()) {
            log::info!("property {key} is set");
        }
        for key in unrecognised_keys {
            let hint = match nearest_key::equivalent(key) {
                Some(known) => format!("; the key for this consumer is {known}"),
                None => did_you_mean(nearest_key::find(key, KEYS.iter().map(|(known, _)| *known))),
            };
            log::warn!("property {key} is unknown, and ignored{hint}");
        }
    }
}

/// Shows only the keys, because a value can be a secret.
impl fmt::Debug for ConsumerConfigBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.properties.keys()).finish()
    }
}

#[cfg(test)]
mod tests;
