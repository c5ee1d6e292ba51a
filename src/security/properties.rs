//! The values of the keys for TLS and logins.

use std::collections::BTreeMap;
use std::path::Path;

use zeroize::Zeroizing;

use crate::config::{invalid, read_bounded, trimmed};
use crate::error::Error;
use crate::security::keys;
use crate::security::secret::Secret;

/// Values by Kafka's name of the key.
#[derive(Default)]
pub(super) struct Properties(BTreeMap<String, Secret>);

impl Properties {
    pub(super) fn select(all: &BTreeMap<String, String>) -> Result<Self, Error> {
        let mut selected = BTreeMap::new();
        for (key, value) in all.iter().filter(|(key, _)| keys::is_known(key)) {
            let name = match keys::ALIASES.iter().find(|(alias, _)| alias == key) {
                Some((_, name)) if all.contains_key(*name) => return Err(conflict(key, name)),
                Some((_, name)) => name,
                None => key.as_str(),
            };
            selected.insert(name.to_owned(), Secret::new(trimmed(value)));
        }
        Ok(Self(selected))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(Secret::expose)
    }

    pub(super) fn flag(&self, key: &str) -> Result<Option<bool>, Error> {
        let flag = self.get(key).map(|text| text.to_lowercase().parse());
        flag.transpose()
            .map_err(|_| invalid(key, "is neither `true` nor `false`"))
    }

    /// Reads the file that `key` names.
    pub(super) fn file(&self, key: &str) -> Result<Zeroizing<Vec<u8>>, Error> {
        let path = self.get(key).unwrap_or_default();
        // The next error would print the key.
        if path.contains("-----BEGIN") {
            return Err(invalid(key, "must be the path of a file, not PEM text"));
        }
        read_bounded(Path::new(path))
            .map(Zeroizing::new)
            .map_err(|error| invalid(key, format!("cannot read `{path}`: {error}")))
    }

    /// Returns the key among `keys` that is set. Fails if several are.
    pub(super) fn one_of<'a>(&self, keys: &[&'a str]) -> Result<Option<&'a str>, Error> {
        let mut set = keys.iter().copied().filter(|key| self.get(key).is_some());
        match (set.next(), set.next()) {
            (Some(one), Some(other)) => Err(conflict(one, other)),
            (key, _) => Ok(key),
        }
    }

    /// Fails if a key with this prefix is set, because it needs the `missing` setting.
    pub(super) fn reject(&self, prefix: &str, missing: &str) -> Result<(), Error> {
        match self
            .keys()
            .find(|key| key.starts_with(prefix) && !missing.starts_with(key))
        {
            Some(key) => Err(invalid(
                key,
                format!("has no effect; set {missing}, or remove the key"),
            )),
            None => Ok(()),
        }
    }
}

fn conflict(key: &str, other: &str) -> Error {
    invalid(
        key,
        format!("cannot be combined with {other}; remove one of them"),
    )
}
