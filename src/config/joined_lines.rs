//! Finds a value that contains the property of a secret, as in `group.id=g sasl.password=x`.
//!
//! An unquoted `echo $CONFIG`, YAML's `>` or a stray backslash joins lines in that way. The usual error for the value
//! would quote the password, and a valid value would hide the login. Callers pass only the keys of clients, because
//! other programs have such values, as in a JDBC address.

use std::collections::BTreeMap;
use std::path::Path;

use crate::config::java_keys::JavaKey;
use crate::config::key_table::trimmed;
use crate::config::property_file::Property;
use crate::config::unknown_keys;
use crate::config::value::invalid;
use crate::error::Error;
use crate::security::keys as security_keys;

const CAUSE: &str = "the value contains the key of a secret, as if several lines were joined";

/// Fails for the first joined line of a property file.
pub(super) fn check_file<'a>(
    path: &Path,
    mut properties: impl Iterator<Item = &'a Property>,
) -> Result<(), Error> {
    match properties.find(|it| is_joined(&it.key, &it.value)) {
        Some(property) => Err(Error::PropertyFile {
            path: path.to_owned(),
            line: Some(property.line),
            reason: format!(
                "{CAUSE}; write each property on its own line, and do not end that line with a backslash"
            ),
        }),
        None => Ok(()),
    }
}

/// Returns the properties that look joined, although they come from a setter or a variable.
///
/// We accept such a value if it is valid, because a token URL can contain `client_secret=`.
pub(super) fn find<'a>(
    properties: impl Iterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, String> {
    let joined = properties.filter(|(key, value)| is_joined(key, value));
    BTreeMap::from_iter(joined.map(|(key, value)| (key.clone(), value.clone())))
}

/// Replaces an error for one of the `joined` properties, because it would quote the value or a part of it.
pub(super) fn hide_value(error: Error, joined: &BTreeMap<String, String>) -> Error {
    let Error::InvalidConfig { key, reason } = &error else {
        return error;
    };
    for (joined_key, value) in joined {
        // An error can name another key than the user has written, such as Kafka's in place of librdkafka's.
        let quotes_value = reason.contains(trimmed(value));
        if joined_key == key || quotes_value {
            return joined_error(joined_key);
        }
    }
    error
}

/// Returns an error that does not quote `value`, or `None` if that value contains no property of a secret.
pub fn joined_secret(key: &str, value: &str) -> Option<Error> {
    has_secret_property(value).then(|| joined_error(key))
}

fn joined_error(key: &str) -> Error {
    invalid(key, format!("{CAUSE}; set each property separately"))
}

fn is_joined(key: &str, value: &str) -> bool {
    // JAAS text in place of its file's name is one line, and gets its own error, which does not quote it.
    let is_jaas_text = key == security_keys::JAAS_FILE && value.contains('{');
    let may_have_secret = security_keys::is_secret(key) || is_jaas_text;
    !may_have_secret && has_secret_property(value)
}

/// Whether `value` contains a secret key with its separator.
fn has_secret_property(value: &str) -> bool {
    let value = value.to_lowercase();
    let mut before_equals_signs = value.rsplit('=').skip(1);
    // A colon or a blank separates too, but a host can have a name such as `secret`. So only a client's key counts.
    let mut later_keys = value
        .split_whitespace()
        .skip(1)
        .flat_map(|it| it.split(':').next());
    before_equals_signs.any(|it| security_keys::is_secret(it.trim_end()))
        || later_keys.any(is_secret_of_client)
}

fn is_secret_of_client(key: &str) -> bool {
    let is_of_client = security_keys::is_known(key)
        || JavaKey::named(key).is_some()
        || unknown_keys::split_copy(key).is_some();
    is_of_client && security_keys::is_secret(key)
}
