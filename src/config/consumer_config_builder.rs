//! Collects properties and checks them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use crate::config::choices::GroupCoordination;
use crate::config::consumer_config::ConsumerConfig;
use crate::config::key_table::trimmed;
use crate::config::keys::{KEYS, Values};
use crate::config::value::invalid;
use crate::config::{nearest_key, property_file};
use crate::error::{Error, did_you_mean};

/// Prefixes of the keys that configure TLS and SASL.
const SECURITY_KEYS: [&str; 3] = ["sasl.", "ssl.", "zookeeper.ssl."];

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

    /// Sets all properties of a Java `.properties` file, in UTF-8 or else ISO-8859-1.
    ///
    /// # Errors
    ///
    /// [`Error::PropertyFile`] if the file cannot be read or parsed.
    pub fn load(self, path: impl AsRef<Path>) -> Result<Self, Error> {
        property_file::read(path.as_ref()).map(|properties| self.properties(properties))
    }

    /// Checks all values.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidConfig`] for the first invalid value.
    pub fn build(self) -> Result<ConsumerConfig, Error> {
        let values = Values::check(&self.properties)?;
        let unrecognised_keys = self.unrecognised_keys()?;
        self.log(&unrecognised_keys);
        let config = ConsumerConfig {
            values,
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

    /// Rejects keys for TLS or SASL, because a consumer without them would connect in clear text.
    ///
    /// As in Kafka, they have no effect with an explicit `security.protocol=PLAINTEXT`, so clients can share a file.
    fn unrecognised_keys(&self) -> Result<Vec<String>, Error> {
        let is_known = |key: &str| KEYS.iter().any(|(known, _)| *known == key);
        let keys = self
            .properties
            .keys()
            .filter(|key| !is_known(key) && !key.starts_with("external"));
        let keys: Vec<String> = keys.cloned().collect();
        let is_security =
            |key: &&String| SECURITY_KEYS.iter().any(|prefix| key.starts_with(prefix));
        match keys.iter().find(is_security) {
            Some(key) if self.get("security.protocol").is_none() => Err(invalid(
                key,
                "TLS and SASL are not supported; remove the key, or set security.protocol=PLAINTEXT \
                 to connect in clear text",
            )),
            _ => Ok(keys),
        }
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
