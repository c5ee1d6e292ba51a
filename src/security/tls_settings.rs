//! Builds the configuration of rustls from the keys of brokers or of ZooKeeper.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion};

use crate::config::{invalid, mode_warning};
use crate::error::Error;
use crate::security::any_name_verifier::AnyNameVerifier;
use crate::security::crypto_provider::provider;
use crate::security::key_store::{Identity, KeyStore, StoreFormat};
use crate::security::properties::Properties;
use crate::security::tls_failure;

/// The trusted CAs, the client's certificate and the protocol options.
pub(crate) struct TlsSettings {
    /// The first part of the keys: `ssl` or `zookeeper.ssl`.
    pub(super) prefix: &'static str,
    /// The file or key with the trusted CAs. `None` for the system's.
    pub(super) trust_store: Option<String>,
    pub(super) warnings: Vec<String>,
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) identity: Option<Identity>,
    with_sni: Arc<ClientConfig>,
    without_sni: Arc<ClientConfig>,
}

impl TlsSettings {
    pub(super) fn load(properties: &Properties, prefix: &'static str) -> Result<Self, Error> {
        let mut keys = TlsKeys {
            properties,
            prefix,
            warnings: Vec::new(),
        };
        let (trust_store, authorities) = keys.authorities()?;
        let identity = keys.identity()?;
        let mut config = keys.client_config(&authorities)?;
        if let Some(identity) = &identity {
            config.client_auth_cert_resolver =
                Arc::new(SingleCertAndKey::from(identity.certified.clone()));
        }
        let with_sni = Arc::new(config.clone());
        config.enable_sni = false;
        Ok(Self {
            prefix,
            trust_store,
            warnings: keys.warnings,
            authorities,
            identity,
            with_sni,
            without_sni: Arc::new(config),
        })
    }

    /// Creates the state of a connection whose peer must have a certificate for `host`.
    pub(crate) fn connection(&self, host: &str) -> Result<ClientConnection, String> {
        // Java's servers reject an underscore in SNI.
        let config = if host.contains('_') {
            &self.without_sni
        } else {
            &self.with_sni
        };
        ClientConnection::new(Arc::clone(config), server_name(host)?)
            .map_err(|error| error.to_string())
    }

    /// Returns cause and cure of an error before the first response.
    ///
    /// `is_negotiated` means that the server has selected a cipher suite.
    pub(crate) fn explain(&self, error: &rustls::Error, is_negotiated: bool) -> String {
        tls_failure::explain(self, error, is_negotiated)
    }
}

pub(super) fn server_name(host: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(host.to_owned()).map_err(|_| {
        format!("no certificate can be valid for {host:?}; use a DNS name or an IP address")
    })
}

/// Reads the keys with one prefix.
struct TlsKeys<'a> {
    properties: &'a Properties,
    prefix: &'static str,
    warnings: Vec<String>,
}

impl<'a> TlsKeys<'a> {
    fn key(&self, name: &str) -> String {
        format!("{}.{name}", self.prefix)
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        self.properties
            .get(&self.key(name))
            .filter(|value| !value.is_empty())
    }

    fn authorities(&mut self) -> Result<(Option<String>, Vec<CertificateDer<'static>>), Error> {
        let [file, inline] =
            ["truststore.location", "truststore.certificates"].map(|name| self.key(name));
        let Some(key) = self.properties.one_of(&[&file, &inline])? else {
            self.properties
                .reject(&self.key("truststore.password"), &file)?;
            return Ok((None, rustls_native_certs::load_native_certs().certs));
        };
        let name = self.properties.get(&file).unwrap_or(key).to_owned();
        Ok((Some(name), self.store(key, "truststore")?.certificates))
    }

    fn identity(&mut self) -> Result<Option<Identity>, Error> {
        let [both, chain, chain_file, key, key_file] = [
            "keystore.location",
            "keystore.certificate.chain",
            "certificate.location",
            "keystore.key",
            "key.location",
        ]
        .map(|name| self.key(name));
        let sources = (
            self.properties.one_of(&[&both, &chain, &chain_file])?,
            self.properties.one_of(&[&both, &key, &key_file])?,
        );
        let (chain, key) = match sources {
            (Some(chain), Some(key)) => (chain, key),
            (Some(set), None) => return Err(invalid(set, format!("needs {key} or {key_file}"))),
            (None, Some(set)) => {
                return Err(invalid(set, format!("needs {chain} or {chain_file}")));
            }
            (None, None) => {
                self.properties
                    .reject(&self.key("keystore.password"), &both)?;
                self.properties.reject(&self.key("key.password"), &both)?;
                return Ok(None);
            }
        };
        let mut store = self.store(key, "keystore")?;
        if chain != key {
            store.certificates = self.store(chain, "keystore")?.certificates;
        }
        let password = self.get("key.password").or(self.get("keystore.password"));
        if password.is_none() && key.ends_with(".location") {
            self.warnings
                .extend(mode_warning(self.name_of(key).as_ref()));
        }
        let password_key = if self.prefix == "ssl" {
            "key.password"
        } else {
            "keystore.password"
        };
        Identity::new(&store, password.unwrap_or_default())
            .map(Some)
            .map_err(|error| {
                invalid(
                    key,
                    error.describe(self.name_of(key), &self.key(password_key)),
                )
            })
    }

    /// Reads the file or PEM text of `key`. `kind` is `keystore` or `truststore`.
    fn store(&mut self, key: &str, kind: &str) -> Result<KeyStore, Error> {
        let bytes = if key.ends_with(".location") {
            self.properties.file(key)?
        } else {
            self.properties
                .get(key)
                .unwrap_or_default()
                .as_bytes()
                .to_vec()
                .into()
        };
        let format = StoreFormat::of(&bytes).name();
        if let Some(declared) = self.get(&format!("{kind}.type"))
            && !declared.eq_ignore_ascii_case(format)
        {
            self.warnings.push(format!(
                "{key} has the format {format}, but {}.{kind}.type is {declared}",
                self.prefix
            ));
        }
        let password = format!("{kind}.password");
        StoreFormat::read(&bytes, self.get(&password))
            .map_err(|error| invalid(key, error.describe(self.name_of(key), &self.key(&password))))
    }

    /// Returns the name of a store for errors, which must not contain inline keys.
    fn name_of(&self, key: &str) -> &'a str {
        self.properties
            .get(key)
            .filter(|_| key.ends_with(".location"))
            .unwrap_or("the PEM text")
    }

    fn client_config(
        &mut self,
        authorities: &[CertificateDer<'static>],
    ) -> Result<ClientConfig, Error> {
        let provider = Arc::new(self.provider());
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        let no_roots = |_| {
            invalid(
                &self.key("truststore.location"),
                "no trusted certificate found; name a file with the cluster's CA",
            )
        };
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider))
                .build()
                .map_err(no_roots)?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&self.versions()?)
            .map_err(|_| {
                invalid(
                    &self.key("cipher.suites"),
                    "no suite is supported; add one with ECDHE and GCM",
                )
            })?;
        let key = self.key("endpoint.identification.algorithm");
        let builder = match self.properties.get(&key).map(str::to_lowercase).as_deref() {
            None | Some("https") => builder.with_webpki_verifier(verifier),
            Some("" | "none") => {
                self.warnings.push(format!(
                    "host names in certificates are not verified; set {key} to https"
                ));
                builder
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(AnyNameVerifier(verifier)))
            }
            Some(_) => return Err(invalid(&key, "must be `https`, `none` or empty")),
        };
        Ok(builder.with_no_client_auth())
    }

    fn provider(&self) -> CryptoProvider {
        let mut provider = Arc::unwrap_or_clone(provider());
        if let Some(names) = self.get("cipher.suites") {
            provider.cipher_suites.retain(|suite| {
                let iana = suite
                    .suite()
                    .as_str()
                    .unwrap_or_default()
                    .replace("TLS13_", "TLS_");
                names.split(',').any(|name| name.trim() == iana)
            });
        }
        provider
    }

    fn versions(&mut self) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
        // As in Java, `ssl.protocol` is the highest version.
        let allows_1_3 = match self.get("protocol") {
            None | Some("TLS" | "SSL" | "TLSv1.3") => true,
            Some("TLSv1.2") => false,
            Some(_) => return Err(invalid(&self.key("protocol"), "must be TLSv1.2 or TLSv1.3")),
        };
        let key = self.key("enabled.protocols");
        let mut versions = Vec::new();
        for name in self
            .get("enabled.protocols")
            .unwrap_or("TLSv1.2,TLSv1.3")
            .split(',')
        {
            match name.trim() {
                "TLSv1.2" => versions.push(&TLS12),
                "TLSv1.3" => versions.extend(allows_1_3.then_some(&TLS13)),
                name => self
                    .warnings
                    .push(format!("{name} in {key} is not supported, and ignored")),
            }
        }
        if versions.is_empty() {
            return Err(invalid(&key, "no usable version remains; add TLSv1.2"));
        }
        Ok(versions)
    }
}
