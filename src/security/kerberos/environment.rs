//! The environment variables of the GSSAPI library.
//!
//! Its safe interface takes no paths, and changing the environment of a running process is unsafe.

use std::{env, fs};

use crate::config::invalid;
use crate::error::Error;
use crate::security::kerberos::login::{KerberosLogin, TicketSource, file_path};
use crate::security::keys::KRB5_FILE;
use crate::security::properties::Properties;

const CACHE: &str = "KRB5CCNAME";
const CONFIG: &str = "KRB5_CONFIG";
const KEYTAB: &str = "KRB5_CLIENT_KTNAME";

/// Keeps the tickets from a keytab out of the user's cache.
const PRIVATE_CACHE: &str = "MEMORY:kzc";

/// Fails unless the library will use the files that the logins name.
pub(crate) fn check_environment(
    properties: &Properties,
    broker: Option<&KerberosLogin>,
    zookeeper: Option<&KerberosLogin>,
) -> Result<(), Error> {
    if let (Some(broker), Some(zookeeper)) = (broker, zookeeper) {
        check_same_identity(broker, zookeeper)?;
    }
    let Some(login) = broker.or(zookeeper) else {
        return Ok(());
    };
    let config = properties.get(KRB5_FILE);
    if config.is_some() {
        // The library ignores a missing file.
        properties.file(KRB5_FILE)?;
    }
    let has_principal = login.principal.is_some();
    let variables = missing_variables(&login.source, has_principal, config, |name| {
        env::var(name).ok()
    });
    if variables.is_empty() {
        return Ok(());
    }
    Err(Error::KerberosEnvironment { variables })
}

/// Returns the variables to set, given the `current` ones.
pub(super) fn missing_variables(
    source: &TicketSource,
    has_principal: bool,
    config: Option<&str>,
    current: impl Fn(&str) -> Option<String>,
) -> Vec<(&'static str, String)> {
    let differs =
        |name, path| !current(name).is_some_and(|value| is_same_file(file_path(&value), path));
    let is_private = current(CACHE).is_some_and(|it| it.starts_with("MEMORY:"));
    let mut variables = match source {
        TicketSource::Keytab(Some(path)) if differs(KEYTAB, path) => vec![
            (KEYTAB, format!("FILE:{path}")),
            (CACHE, PRIVATE_CACHE.into()),
        ],
        // The library would prefer the owner of the cache to the principal of the keytab.
        TicketSource::Keytab(_) if !has_principal && !is_private => {
            vec![(CACHE, PRIVATE_CACHE.into())]
        }
        TicketSource::Cache(Some(path)) if differs(CACHE, path) => vec![(CACHE, path.clone())],
        _ => Vec::new(),
    };
    let config = config.filter(|path| differs(CONFIG, path));
    variables.extend(config.map(|path| (CONFIG, path.to_owned())));
    variables
}

fn check_same_identity(one: &KerberosLogin, other: &KerberosLogin) -> Result<(), Error> {
    use TicketSource::{Cache, Keytab};
    let is_same = match (&one.source, &other.source) {
        (Cache(Some(one)), Cache(Some(other))) => is_same_file(one, other),
        (Keytab(Some(first)), Keytab(Some(second))) => {
            is_same_file(first, second) && is_same_principal(one.user(), other.user())
        }
        (one, other) => one == other,
    };
    is_same.then_some(()).ok_or_else(|| {
        invalid(
            other.key,
            "a process has one Kerberos identity; use the same keyTab and principal, or the same ticket cache, \
             for brokers (KafkaClient) and ZooKeeper (Client)",
        )
    })
}

fn is_same_file(one: &str, other: &str) -> bool {
    let resolved = fs::canonicalize(one).ok();
    one == other || (resolved.is_some() && resolved == fs::canonicalize(other).ok())
}

/// A name without a realm has the default realm, which only the library knows.
fn is_same_principal(one: &str, other: &str) -> bool {
    let has_name = |full: &str, name| full.split_once('@').is_some_and(|it| it.0 == name);
    one == other || has_name(one, other) || has_name(other, one)
}
