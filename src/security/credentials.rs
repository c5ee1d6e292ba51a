//! The checked security settings, with the contents of their files.

use crate::config::{SecurityProtocol, invalid, mode_warning};
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::kerberos::{KerberosLogin, check_environment};
use crate::security::keys::{JAAS_FILE, is_ignored};
use crate::security::login::{Login, Mechanism};
use crate::security::properties::{Properties, ZOOKEEPER};
use crate::security::tls_settings::TlsSettings;
use crate::security::zookeeper_credentials::ZooKeeperCredentials;

/// The certificates and logins for brokers and for ZooKeeper.
#[derive(Default)]
pub(crate) struct Credentials {
    pub(crate) tls: Option<TlsSettings>,
    pub(crate) login: Option<Login>,
    /// The end of the text for a rejection of `login`, if its secret comes from a pipe.
    pub(crate) pipe_note: Option<String>,
    pub(crate) zookeeper: ZooKeeperCredentials,
}

impl Credentials {
    pub(super) fn load(protocol: SecurityProtocol, properties: &Properties) -> Result<Self, Error> {
        let key = "enable.ssl.certificate.verification";
        if properties.flag(key)? == Some(false) {
            return Err(invalid(
                key,
                "certificates are always verified; set ssl.truststore.location to the cluster's CA",
            ));
        }
        let mut loaded = Self::default();
        if protocol.has_tls() {
            loaded.tls = Some(TlsSettings::load(properties, "ssl")?);
        } else {
            properties.reject_for_protocol("ssl.", "SSL or SASL_SSL")?;
        }
        if protocol.has_login() {
            loaded.login = Some(Login::load(properties)?);
            loaded.pipe_note = Login::pipe_note(properties);
        } else if !protocol.has_tls() {
            properties.reject_for_protocol("sasl.", "SASL_SSL or SASL_PLAINTEXT")?;
        }
        if properties.token_callback.is_some() && !matches!(loaded.login, Some(Login::Oauth(_))) {
            return Err(invalid(
                "sasl.mechanism",
                "must be OAUTHBEARER for the token callback, and security.protocol SASL_SSL or SASL_PLAINTEXT",
            ));
        }
        let has_client_section = if properties.get(ZOOKEEPER).is_some() {
            loaded.zookeeper = ZooKeeperCredentials::load(properties)?;
            loaded.zookeeper.has_login()
        } else {
            // A JVM consumer without ZooKeeper ignores its settings too.
            matches!(
                JaasLogin::load(properties, "zookeeper.sasl.jaas.config", "Client"),
                Ok(Some(_))
            )
        };
        let has_warning = protocol.has_tls() && Login::is_in_jaas(properties);
        let is_disabled = properties.flag("zookeeper.sasl.client")? == Some(false);
        if loaded.login.is_none() && !has_client_section && !is_disabled && !has_warning {
            properties.reject(
                JAAS_FILE,
                "security.protocol to SASL_SSL, add a section Client for ZooKeeper",
            )?;
        }
        check_environment(
            properties,
            loaded.kerberos(),
            loaded.zookeeper.kerberos.as_ref(),
        )?;
        Ok(loaded)
    }

    /// Describes settings that are risky or have no effect.
    pub(super) fn warnings(&self, properties: &Properties, has_zookeeper: bool) -> Vec<String> {
        let tls = self.tls.iter().chain(&self.zookeeper.tls);
        let mut warnings: Vec<String> = tls.flat_map(|tls| tls.warnings.clone()).collect();
        warnings.extend(
            properties
                .get(JAAS_FILE)
                .filter(|_| !self.has_only_kerberos())
                .and_then(|path| mode_warning(path.as_ref())),
        );
        let kerberos = self.kerberos().or(self.zookeeper.kerberos.as_ref());
        warnings.extend(kerberos.and_then(KerberosLogin::warning));
        // No error, because a JVM consumer can share its file with other clients.
        if self.login.is_none() && Login::is_in_jaas(properties) {
            warnings.push(
                "the JAAS section KafkaClient has no effect; set security.protocol to SASL_SSL"
                    .into(),
            );
        }
        if self.zookeeper.digest.is_some() && self.zookeeper.tls.is_none() {
            warnings.push("zookeeper.digest.auth is sent unencrypted; set zookeeper.ssl.client.enable to true".into());
        }
        warnings.extend(self.ignored_keys(properties));
        if let Some(Login::Oauth(login)) = &self.login {
            warnings.extend(login.warnings());
        }
        warnings.extend(self.exposure(has_zookeeper));
        warnings
    }

    /// Returns the login to brokers, if it uses Kerberos.
    fn kerberos(&self) -> Option<&KerberosLogin> {
        match &self.login {
            Some(Login::Kerberos(login)) => Some(login),
            _ => None,
        }
    }

    /// Returns whether all logins use Kerberos, whose JAAS options contain no secret.
    fn has_only_kerberos(&self) -> bool {
        match self.login {
            Some(Login::Kerberos(_)) => self.zookeeper.login.is_none(),
            Some(_) => false,
            None => self.zookeeper.kerberos.is_some(),
        }
    }

    /// Lists the keys for another protocol, and those for Java or for brokers.
    fn ignored_keys(&self, properties: &Properties) -> impl Iterator<Item = String> {
        let (unused, others): (Vec<&str>, Vec<&str>) = properties.keys().partition(|key| {
            (key.starts_with("ssl.") && self.tls.is_none())
                || (key.starts_with("sasl.") && self.login.is_none())
        });
        let has_tokens = matches!(self.login, Some(Login::Oauth(_)));
        let ignored = Vec::from_iter(others.into_iter().filter(|key| is_ignored(key, has_tokens)));
        [
            (
                "properties have no effect with this security.protocol",
                unused,
            ),
            (
                "properties for Java or for brokers have no effect here",
                ignored,
            ),
        ]
        .into_iter()
        .filter(|(_, keys)| !keys.is_empty())
        .map(|(text, keys)| format!("{text}: {}", keys.join(", ")))
    }

    /// Describes how a third party can get a secret that the mechanism sends unchanged.
    fn exposure(&self, has_zookeeper: bool) -> Option<String> {
        let mechanism = self.login.as_ref()?.mechanism();
        let secret = match mechanism {
            Mechanism::Plain => "password",
            Mechanism::OauthBearer => "token",
            _ => return None,
        };
        let can_be_redirected = has_zookeeper && self.zookeeper.tls.is_none();
        match &self.tls {
            None => Some(format!(
                "{} sends the {secret} unencrypted; set security.protocol to SASL_SSL",
                mechanism.name()
            )),
            Some(tls) if tls.trust_store.is_none() && can_be_redirected => Some(format!(
                "a forged broker address from ZooKeeper can send the {secret} to any host with a public \
                 certificate; set ssl.truststore.location to the cluster's CA"
            )),
            Some(_) => None,
        }
    }
}
