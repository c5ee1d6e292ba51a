//! The security settings for ZooKeeper.

use crate::config::{ConnectString, invalid};
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::kerberos::KerberosLogin;
use crate::security::properties::Properties;
use crate::security::secret::Secret;
use crate::security::tls_settings::{TlsSettings, server_name};

/// Keys that enable checks of revocation.
const REVOCATION: [&str; 2] = ["zookeeper.ssl.crl.enable", "zookeeper.ssl.ocsp.enable"];

/// The certificates and logins for ZooKeeper.
#[derive(Default)]
pub(crate) struct ZooKeeperCredentials {
    pub(crate) tls: Option<TlsSettings>,
    /// User and password for DIGEST-MD5.
    pub(crate) login: Option<(String, Secret)>,
    /// The end of the text for a rejection of `login`, if its password comes from a pipe.
    pub(crate) pipe_note: Option<String>,
    pub(crate) kerberos: Option<KerberosLogin>,
    /// User and password for `addauth digest`.
    pub(crate) digest: Option<(String, Secret)>,
    /// `zookeeper.set.acl`. `None` protects nodes if the client has an identity.
    pub(crate) sets_acl: Option<bool>,
}

impl ZooKeeperCredentials {
    pub(super) fn load(properties: &Properties) -> Result<Self, Error> {
        let key = "zookeeper.set.acl";
        let jaas = jaas(properties)?;
        let (kerberos, password) = match &jaas {
            Some(jaas) if KerberosLogin::is_in(jaas) => {
                (Some(KerberosLogin::for_zookeeper(properties, jaas)?), None)
            }
            jaas => (None, jaas.as_ref().map(account).transpose()?),
        };
        let loaded = Self {
            tls: tls(properties)?,
            login: password,
            pipe_note: jaas.and_then(|it| it.pipe_note(properties)),
            kerberos,
            digest: digest(properties)?,
            sets_acl: properties.flag(key)?,
        };
        if loaded.sets_acl == Some(true) && loaded.identity().is_none() {
            return Err(invalid(
                key,
                "needs a login; set zookeeper.sasl.jaas.config",
            ));
        }
        Ok(loaded)
    }

    /// Describes the identity of the client. `None` if it is anonymous.
    pub(crate) fn identity(&self) -> Option<String> {
        if let Some(login) = &self.kerberos {
            return Some(format!("sasl:{}", login.user()));
        }
        match (&self.login, &self.digest) {
            (Some((user, _)), _) => Some(format!("sasl:{user}")),
            (_, Some((user, _))) => Some(format!("digest:{user}")),
            _ => self
                .has_certificate()
                .then(|| "the subject of its certificate".into()),
        }
    }

    /// Returns whether the client logs in with SASL.
    pub(crate) fn has_login(&self) -> bool {
        self.login.is_some() || self.kerberos.is_some()
    }

    pub(crate) fn has_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(TlsSettings::has_certificate)
    }

    /// Rejects names for which no certificate can be valid.
    pub(super) fn check_hosts(&self, connect: &str) -> Result<(), Error> {
        let connect = ConnectString::parse(connect)?;
        let mut hosts = connect
            .cycle()
            .take(connect.len())
            .map(|server| server.host);
        match hosts.find(|host| server_name(host).is_err()) {
            Some(host) if self.tls.is_some() => Err(invalid(
                "zookeeper.connect",
                format!("`{host}` is invalid with TLS; use an IP address or a DNS name"),
            )),
            _ => Ok(()),
        }
    }
}

fn tls(properties: &Properties) -> Result<Option<TlsSettings>, Error> {
    if properties.flag("zookeeper.ssl.client.enable")? != Some(true) {
        properties.reject("zookeeper.ssl.", "zookeeper.ssl.client.enable to true")?;
        return Ok(None);
    }
    for key in REVOCATION {
        if properties.flag(key)? == Some(true) {
            return Err(invalid(key, "revocation is not checked; remove the key"));
        }
    }
    TlsSettings::load(properties, "zookeeper.ssl").map(Some)
}

fn jaas(properties: &Properties) -> Result<Option<JaasLogin>, Error> {
    let is_enabled = properties.flag("zookeeper.sasl.client")?;
    if is_enabled == Some(false) {
        return Ok(None);
    }
    let (key, named) = (
        "zookeeper.sasl.jaas.config",
        properties.get("zookeeper.sasl.clientconfig"),
    );
    let section = named.unwrap_or("Client");
    let jaas = JaasLogin::load(properties, key, section)?;
    if jaas.is_none() && (is_enabled.is_some() || named.is_some()) {
        return Err(JaasLogin::missing(key, section));
    }
    Ok(jaas)
}

fn account(jaas: &JaasLogin) -> Result<(String, Secret), Error> {
    // ZooKeeper's client takes the password from either module, and many installations use Kafka's.
    let (user, password) = jaas.account(&["DigestLoginModule", "PlainLoginModule"], "ZooKeeper")?;
    // zookeeper-client neither escapes nor converts these characters.
    let is_unsupported = |c: char| !c.is_ascii() || matches!(c, '"' | '\\');
    if user.contains(is_unsupported) || password.expose().contains(is_unsupported) {
        return Err(invalid(
            jaas.key,
            "user name and password for ZooKeeper must be ASCII without quotes and backslashes",
        ));
    }
    Ok((user, password))
}

fn digest(properties: &Properties) -> Result<Option<(String, Secret)>, Error> {
    let key = "zookeeper.digest.auth";
    match properties.get(key).map(|text| text.split_once(':')) {
        None => Ok(None),
        Some(None | Some(("", _) | (_, ""))) => Err(invalid(key, "is not user:password")),
        Some(Some((user, password))) => Ok(Some((user.to_owned(), Secret::new(password)))),
    }
}
