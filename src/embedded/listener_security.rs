//! The certificate and the users of the brokers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;

use crate::config::SecurityProtocol;
use crate::embedded::broker_settings::BrokerSettings;
use crate::embedded::broker_version::BrokerVersion;
use crate::error::Error;
use crate::security::{Secret, provider, to_pem};

/// The settings for TLS and logins that all brokers share.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListenerSecurity {
    pub(crate) passwords: BTreeMap<String, Secret>,
    /// `connections.max.reauth.ms`.
    pub(crate) session_lifetime: Option<Duration>,
    pub(crate) tls: Option<Arc<ServerConfig>>,
    /// The certificate of the CA in PEM.
    authority: Option<String>,
}

impl ListenerSecurity {
    /// Checks that the brokers support their protocol, and generates the certificates for it.
    pub(crate) fn prepare(settings: &mut BrokerSettings) -> Result<(), Error> {
        let invalid = |reason| Error::invalid_argument("listener", reason);
        let protocol = settings.listener;
        let oldest = match protocol {
            SecurityProtocol::Plaintext => return Ok(()),
            SecurityProtocol::Ssl => BrokerVersion::V0_9_0,
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => BrokerVersion::V0_10_2,
        };
        if settings.versions.values().any(|version| *version < oldest) {
            return Err(invalid(format!("{protocol} needs Kafka {oldest} or later")));
        }
        if protocol.has_login() && settings.security.passwords.is_empty() {
            return Err(invalid(format!("{protocol} needs a user")));
        }
        if protocol.has_tls() {
            let mut names = vec![String::from("localhost"), String::from("127.0.0.1")];
            names.extend(settings.advertised_host_name.clone());
            settings
                .security
                .generate_certificates(names)
                .map_err(|error| invalid(format!("cannot generate certificates: {error}")))?;
        }
        Ok(())
    }

    pub(crate) fn client_properties(
        &self,
        protocol: SecurityProtocol,
    ) -> Vec<(&'static str, String)> {
        let mut properties = vec![("security.protocol", protocol.to_string())];
        if let Some((user, password)) = self
            .passwords
            .first_key_value()
            .filter(|_| protocol.has_login())
        {
            properties.push(("sasl.mechanism", "SCRAM-SHA-256".into()));
            properties.push(("sasl.username", user.clone()));
            properties.push(("sasl.password", password.expose().into()));
        }
        properties.extend(
            self.authority
                .clone()
                .map(|pem| ("ssl.truststore.certificates", pem)),
        );
        properties
    }

    fn generate_certificates(
        &mut self,
        names: Vec<String>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let (authority_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority
            .distinguished_name
            .push(DnType::CommonName, "embedded cluster CA");
        self.authority = Some(to_pem(
            "CERTIFICATE",
            authority.self_signed(&authority_key)?.der(),
        ));
        let certificate = CertificateParams::new(names)?
            .signed_by(&key, &Issuer::new(authority, authority_key))?;
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            )?;
        self.tls = Some(Arc::new(config));
        Ok(())
    }
}
