//! The values of the keys for TLS and logins.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::config::{PipeCache, invalid, read_bounded, trimmed};
use crate::error::Error;
use crate::security::keys;
use crate::security::oauth::TokenCallback;
use crate::security::secret::Secret;

pub(super) const PROTOCOL: &str = "security.protocol";
pub(super) const ZOOKEEPER: &str = "zookeeper.connect";

/// Values by Kafka's name of the key.
#[derive(Default)]
pub(super) struct Properties {
    values: BTreeMap<String, Secret>,
    /// The only setting that is not a text.
    pub(super) token_callback: Option<TokenCallback>,
    pub(super) pipes: PipeCache,
}

impl Properties {
    pub(super) fn select(all: &BTreeMap<String, String>) -> Result<Self, Error> {
        let mut selected = BTreeMap::new();
        let is_selected = |key: &str| keys::is_known(key) || [PROTOCOL, ZOOKEEPER].contains(&key);
        for (key, value) in all.iter().filter(|(key, _)| is_selected(key)) {
            let name = match keys::ALIASES.iter().find(|(alias, _)| alias == key) {
                Some((_, name))
                    if all
                        .get(*name)
                        .is_some_and(|other| trimmed(other) != trimmed(value)) =>
                {
                    return Err(conflict(key, name));
                }
                // librdkafka's word for the system's CAs, which are the default.
                Some(("ssl.ca.location", _)) if trimmed(value) == "probe" => key.as_str(),
                Some((_, name)) => name,
                None => key.as_str(),
            };
            let value = match name {
                keys::JAAS_FILE => Secret::new(jaas_path(trimmed(value))),
                _ => Secret::new(trimmed(value)),
            };
            selected.insert(name.to_owned(), value);
        }
        Ok(Self::from_iter(selected))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(Secret::expose)
    }

    pub(super) fn flag(&self, key: &str) -> Result<Option<bool>, Error> {
        let flag = self.get(key).map(|text| text.to_lowercase().parse());
        flag.transpose()
            .map_err(|_| invalid(key, "is neither `true` nor `false`"))
    }

    pub(super) fn millis(&self, key: &str, default: u32) -> Result<Duration, Error> {
        let text = self.get(key).filter(|text| !text.is_empty());
        let millis = text.map_or(Some(default), |text| text.parse().ok());
        millis
            .filter(|millis| *millis > 0)
            .map(|millis| Duration::from_millis(millis.into()))
            .ok_or_else(|| invalid(key, "must be a positive number of milliseconds"))
    }

    /// Reads the file that `key` names.
    pub(super) fn file(&self, key: &str) -> Result<Zeroizing<Vec<u8>>, Error> {
        let path = self.get(key).unwrap_or_default();
        // The next error would print the key.
        if path.contains("-----BEGIN") {
            return Err(invalid(key, "must be the path of a file, not PEM text"));
        }
        self.pipes
            .read(Path::new(path), read_bounded)
            .map(Zeroizing::new)
            .map_err(|error| {
                // The options of a login module follow a space, and one of them can be a password.
                let mut later_words = path.split_whitespace().skip(1);
                if key == keys::JAAS_FILE && later_words.any(|it| it.contains('=')) {
                    let reason = "must be the path of a file, not JAAS text; \
                                  for the text of a login module, set sasl.jaas.config";
                    return invalid(key, reason);
                }
                invalid(key, format!("cannot read `{path}`: {error}"))
            })
    }

    /// Returns the key among `keys` that is set. Fails if several are.
    pub(super) fn one_of<'a>(&self, keys: &[&'a str]) -> Result<Option<&'a str>, Error> {
        let mut set = keys.iter().copied().filter(|key| self.get(key).is_some());
        match (set.next(), set.next()) {
            (Some(one), Some(other)) => Err(conflict(one, other)),
            (key, _) => Ok(key),
        }
    }

    /// Fails if a key with this prefix has a value, because it needs the `missing` setting.
    pub(super) fn reject(&self, prefix: &str, missing: &str) -> Result<(), Error> {
        self.reject_if(missing, |key| {
            key.starts_with(prefix) && !missing.starts_with(key)
        })
    }

    /// Fails if a key with this prefix suggests that the user expects one of the `protocols`.
    ///
    /// Templates list options such as `ssl.protocol` for all protocols. They imply nothing if the protocol is set.
    pub(super) fn reject_for_protocol(&self, prefix: &str, protocols: &str) -> Result<(), Error> {
        let is_explicit = self.get(PROTOCOL).is_some();
        self.reject_if(&format!("{PROTOCOL} to {protocols}"), |key| {
            key.starts_with(prefix) && (!is_explicit || keys::is_credential(key))
        })
    }

    fn reject_if(&self, missing: &str, is_rejected: impl Fn(&str) -> bool) -> Result<(), Error> {
        match self
            .keys()
            .find(|key| is_rejected(key) && self.get(key) != Some(""))
        {
            Some(key) => Err(invalid(
                key,
                format!("has no effect; set {missing}, or remove the key"),
            )),
            None => Ok(()),
        }
    }
}

impl FromIterator<(String, Secret)> for Properties {
    fn from_iter<I: IntoIterator<Item = (String, Secret)>>(pairs: I) -> Self {
        Self {
            values: pairs.into_iter().collect(),
            ..Self::default()
        }
    }
}

/// Returns the path in a value of Java's system property, which can be a `file:` URL and can start with `=`.
fn jaas_path(value: &str) -> String {
    let value = value.trim_prefix('=');
    let url = value.split_once(':');
    let Some((_, path)) = url.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("file")) else {
        return value.to_owned();
    };
    let path = path
        .strip_prefix("//localhost")
        .or(path.strip_prefix("//"))
        .unwrap_or(path);
    let mut parts = path.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let escape = part.split_at_checked(2);
        match escape.and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest))) {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend("%".bytes().chain(part.bytes())),
        }
    }
    String::from_utf8(bytes).unwrap_or_else(|_| path.to_owned())
}

fn conflict(key: &str, other: &str) -> Error {
    invalid(
        key,
        format!("cannot be combined with {other}; remove one of them"),
    )
}
