//! The options of Java's `Krb5LoginModule`.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::config::{invalid, mode_warning};
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::keys::{BROKER_SERVICE, ZOOKEEPER_SERVICE};
use crate::security::properties::Properties;

const MODULE: &str = "Krb5LoginModule";

pub(super) const MISSING_FEATURE: &str =
    "Kerberos (GSSAPI) needs the Cargo feature `kerberos`; build with --features kerberos";

/// A principal, the source of its tickets, and the service to which it logs in.
#[derive(Clone)]
#[cfg_attr(not(feature = "kerberos"), expect(dead_code))]
pub(crate) struct KerberosLogin {
    /// The key that configures this login, for errors.
    pub(super) key: &'static str,
    /// `None` for the principal of the ticket cache, or the first one of the keytab.
    pub(super) principal: Option<String>,
    pub(super) source: TicketSource,
    /// The option `keyTab`, if the ticket cache replaces it because the file is missing.
    pub(super) missing_keytab: Option<String>,
    /// The first part of the server's principal.
    pub(super) service: String,
    /// The key that sets `service`, for errors.
    pub(super) service_key: &'static str,
}

/// The origin of the tickets, with the path of its file. `None` for the default of the library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TicketSource {
    Keytab(Option<String>),
    Cache(Option<String>),
}

impl KerberosLogin {
    pub(in crate::security) fn is_in(jaas: &JaasLogin) -> bool {
        jaas.has_module(MODULE)
    }

    /// Fails in a build without Kerberos.
    pub(in crate::security) fn check_feature(key: &str) -> Result<(), Error> {
        cfg!(feature = "kerberos")
            .then_some(())
            .ok_or_else(|| invalid(key, MISSING_FEATURE))
    }

    /// Fails if librdkafka's keys describe a login, for which JAAS has none.
    pub(in crate::security) fn reject_librdkafka_keys(
        properties: &Properties,
    ) -> Result<(), Error> {
        let [keytab, principal] = ["sasl.kerberos.keytab", "sasl.kerberos.principal"]
            .map(|key| Some(key).zip(properties.get(key).filter(|it| !it.is_empty())));
        let Some((key, _)) = keytab.or(principal) else {
            return Ok(());
        };
        let source = keytab.map_or("useTicketCache=true".into(), |(_, path)| {
            format!("useKeyTab=true keyTab={path:?}")
        });
        let principal = principal.map_or(String::new(), |(_, name)| format!(" principal={name:?}"));
        let line = format!(
            "sasl.jaas.config=com.sun.security.auth.module.{MODULE} required {source}{principal};"
        );
        // The property file removes one level of escapes, and JAAS another.
        let line = line.replace('\\', r"\\");
        Err(invalid(
            key,
            format!("only librdkafka reads this key; add the line `{line}`"),
        ))
    }

    pub(in crate::security) fn for_brokers(
        properties: &Properties,
        jaas: &JaasLogin,
    ) -> Result<Self, Error> {
        match (jaas.option("serviceName"), properties.get(BROKER_SERVICE)) {
            (Some(one), Some(other)) if one != other => Err(invalid(
                BROKER_SERVICE,
                format!("is `{other}`, but serviceName in JAAS is `{one}`; remove one of them"),
            )),
            (Some(service), _) => Self::new(jaas, service, "serviceName in JAAS"),
            (None, service) => Self::new(jaas, service.unwrap_or("kafka"), BROKER_SERVICE),
        }
    }

    /// As in ZooKeeper's client, `serviceName` has no effect.
    pub(in crate::security) fn for_zookeeper(
        properties: &Properties,
        jaas: &JaasLogin,
    ) -> Result<Self, Error> {
        let service = properties.get(ZOOKEEPER_SERVICE).unwrap_or("zookeeper");
        Self::new(jaas, service, ZOOKEEPER_SERVICE)
    }

    /// Returns the principal, for messages.
    pub(crate) fn user(&self) -> &str {
        self.principal.as_deref().unwrap_or("the default principal")
    }

    /// Returns a warning if other users can access the keytab.
    pub(in crate::security) fn warning(&self) -> Option<String> {
        match &self.source {
            TicketSource::Keytab(path) => mode_warning(path.as_ref()?.as_ref()),
            TicketSource::Cache(_) => None,
        }
    }

    fn new(jaas: &JaasLogin, service: &str, service_key: &'static str) -> Result<Self, Error> {
        Self::check_feature(jaas.key)?;
        jaas.check_module(&[MODULE], "sasl.mechanism GSSAPI")?;
        if service.is_empty() || service.contains(['/', '@', '\0']) {
            return Err(invalid(
                service_key,
                format!("`{service}` is not the first part of a principal; remove host and realm"),
            ));
        }
        let source = TicketSource::of(jaas)?;
        let is_fallback = is_set(jaas, "useKeyTab") && matches!(source, TicketSource::Cache(_));
        Ok(Self {
            key: jaas.key,
            principal: jaas.option("principal").map(str::to_owned),
            source,
            missing_keytab: jaas
                .option("keyTab")
                .filter(|_| is_fallback)
                .map(str::to_owned),
            service: service.to_owned(),
            service_key,
        })
    }
}

impl TicketSource {
    /// With both options Java prefers the cache. Here a keytab that exists wins, because its tickets never run out.
    fn of(jaas: &JaasLogin) -> Result<Self, Error> {
        let path = |name| jaas.option(name).map(|it| file_path(it).to_owned());
        let keytab = path("keyTab");
        let has_keytab = keytab.as_ref().is_some_and(|it| Path::new(it).exists());
        match (is_set(jaas, "useKeyTab"), is_set(jaas, "useTicketCache")) {
            (true, uses_cache) if has_keytab || !uses_cache => {
                if let Some(path) = &keytab {
                    check_readable(jaas.key, path)?;
                }
                Ok(Self::Keytab(keytab))
            }
            (_, true) => Ok(Self::Cache(path("ticketCache"))),
            _ => Err(invalid(
                jaas.key,
                "Kerberos with a password is not supported; set useKeyTab=true and keyTab, or useTicketCache=true",
            )),
        }
    }
}

fn is_set(jaas: &JaasLogin, option: &str) -> bool {
    jaas.option(option)
        .is_some_and(|it| it.eq_ignore_ascii_case("true"))
}

/// The library would only report that the principal has no ticket.
fn check_readable(key: &str, keytab: &str) -> Result<(), Error> {
    // A folder can be opened, but not read.
    let read = File::open(keytab).and_then(|mut file| file.read(&mut [0]));
    read.map(drop).map_err(|error| {
        let advice = "set keyTab in JAAS to a keytab that this user can read";
        invalid(
            key,
            format!("cannot read the keyTab `{keytab}`: {error}; {advice}"),
        )
    })
}

/// Removes the type from the name of a keytab or ticket cache that is a file.
pub(super) fn file_path(name: &str) -> &str {
    match name.split_once(':') {
        Some((kind, path)) if kind.eq_ignore_ascii_case("file") => path,
        _ => name,
    }
}
