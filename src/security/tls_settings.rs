//! Builds the configuration of rustls from the keys of brokers or of ZooKeeper.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use rustls::client::UnbufferedClientConnection;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, SupportedProtocolVersion};

use crate::config::{invalid, mode_warning};
use crate::error::Error;
use crate::security::certificate_verifier::CertificateVerifier;
use crate::security::crypto_provider::provider;
use crate::security::key_store::{ClientKeys, INLINE_STORE, KeyStore, StoreFormat, read_folder};
use crate::security::properties::Properties;
use crate::security::secret::Secret;
use crate::security::tls_failure;

/// The trusted CAs, the client's certificate and the protocol options.
///
/// Connections resume the TLS sessions of earlier ones. A reload creates new settings without sessions, so that no
/// session outlives the certificates with which it began.
pub(crate) struct TlsSettings {
    /// The first part of the keys: `ssl`, `zookeeper.ssl`, or that of a token endpoint.
    pub(super) prefix: &'static str,
    /// The file or key with the trusted CAs. `None` for the system's.
    pub(super) trust_store: Option<String>,
    /// Whether the trust store also holds keys, whose issuers are not trusted.
    pub(super) trust_store_has_keys: bool,
    /// The key that sets the client's certificate. `None` without a certificate.
    certificate_source: Option<String>,
    pub(super) warnings: Vec<String>,
    verifier: Arc<CertificateVerifier>,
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
        let (trust_store, trusted) = keys.trust_store()?.unzip();
        let (certificate_source, client_keys) = keys.client_keys()?.unzip();
        let verifier = Arc::new(keys.verifier(trusted.as_ref())?);
        let mut config = keys.client_config(Arc::clone(&verifier))?;
        if let Some(client_keys) = client_keys {
            config.client_auth_cert_resolver = Arc::new(client_keys);
        }
        // The first call seeds the generator, which can take seconds on a busy machine.
        // That must not count against the timeout of a handshake. The handshake reports any error.
        let _ = provider().secure_random.fill(&mut [0]);
        let with_sni = Arc::new(config.clone());
        config.enable_sni = false;
        Ok(Self {
            prefix,
            trust_store,
            trust_store_has_keys: trusted.is_some_and(|store| store.has_keys()),
            certificate_source,
            warnings: keys.warnings,
            verifier,
            with_sni,
            without_sni: Arc::new(config),
        })
    }

    /// Creates the state of a connection whose peer must have a certificate for `host`.
    #[cfg(any(test, feature = "oauth"))]
    pub(crate) fn connection(&self, host: &str) -> Result<rustls::ClientConnection, String> {
        rustls::ClientConnection::new(Arc::clone(self.config(host)), server_name(host)?)
            .map_err(|error| error.to_string())
    }

    /// Like [`connection`](Self::connection), for a caller that owns the buffers.
    pub(crate) fn unbuffered_connection(
        &self,
        host: &str,
    ) -> Result<UnbufferedClientConnection, String> {
        UnbufferedClientConnection::new(Arc::clone(self.config(host)), server_name(host)?)
            .map_err(|error| error.to_string())
    }

    /// Returns the configuration for the ZooKeeper server `host`, which is connected at `address`.
    pub(crate) fn zookeeper_config(&self, host: &str, address: IpAddr) -> ClientConfig {
        let mut config = ClientConfig::clone(self.config(host));
        let verifier = Arc::new(self.verifier.for_zookeeper(address));
        config.dangerous().set_certificate_verifier(verifier);
        config
    }

    pub(crate) fn config(&self, host: &str) -> &Arc<ClientConfig> {
        // Java's servers reject an underscore in SNI.
        if host.contains('_') {
            &self.without_sni
        } else {
            &self.with_sni
        }
    }

    pub(super) fn has_certificate(&self) -> bool {
        self.with_sni.client_auth_cert_resolver.has_certs()
    }

    /// Returns advice for a server that has received no client certificate that it trusts.
    pub(crate) fn certificate_advice(&self) -> String {
        match &self.certificate_source {
            Some(key) => format!("check the dates and the issuer of the certificate in {key}"),
            None => format!("set {}.keystore.location", self.prefix),
        }
    }

    /// Returns the cause of an error before the first response, and what to do.
    ///
    /// `is_negotiated` means that the server has selected a cipher suite.
    pub(crate) fn explain(&self, error: &rustls::Error, is_negotiated: bool) -> String {
        tls_failure::explain(self, error, is_negotiated)
    }
}

pub(crate) fn server_name(host: &str) -> Result<ServerName<'static>, String> {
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

    /// Returns the password of the `keystore` or `truststore`. ZooKeeper can also read it from a file.
    fn password(&self, kind: &str) -> Result<Option<Secret>, Error> {
        let file = format!("{kind}.passwordPath");
        if self.get(&file).is_none() {
            return Ok(self.get(&format!("{kind}.password")).map(Secret::new));
        }
        let bytes = self.properties.file(&self.key(&file))?;
        let text = str::from_utf8(&bytes).map_err(|_| invalid(&self.key(&file), "is not UTF-8"))?;
        Ok(text.lines().next().map(Secret::new))
    }

    /// Returns the name and the contents of the trust store. `None` for the system's.
    fn trust_store(&mut self) -> Result<Option<(String, KeyStore)>, Error> {
        let [file, inline] =
            ["truststore.location", "truststore.certificates"].map(|name| self.key(name));
        let Some(key) = self.properties.one_of(&[&file, &inline])? else {
            self.properties
                .reject(&self.key("truststore.password"), &file)?;
            return Ok(None);
        };
        let name = self.properties.get(&file).unwrap_or(key).to_owned();
        let store = if key == file && Path::new(&name).is_dir() {
            read_folder(name.as_ref()).map_err(|reason| invalid(key, reason))?
        } else {
            self.store(key, "truststore")?
        };
        Ok(Some((name, store)))
    }

    /// Returns the name of the property with the client's certificates, and their private keys.
    fn client_keys(&mut self) -> Result<Option<(String, ClientKeys)>, Error> {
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
            store = store.with_certificates_of(&self.store(chain, "keystore")?);
        }
        Ok(Some((chain.to_owned(), self.decrypt(key, &store)?)))
    }

    /// Decrypts the keys of the store that `key` names.
    fn decrypt(&mut self, key: &str, store: &KeyStore) -> Result<ClientKeys, Error> {
        let of_store = self.password("keystore")?;
        let password = self
            .get("key.password")
            .or(of_store.as_ref().map(Secret::expose));
        if password.is_none() && key.ends_with(".location") {
            self.warnings
                .extend(mode_warning(self.name_of(key).as_ref()));
        }
        let password_key = if self.prefix == "ssl" {
            "key.password"
        } else {
            "keystore.password"
        };
        let (name, password_key) = (self.name_of(key), self.key(password_key));
        let (keys, skipped) = ClientKeys::new(store, password.unwrap_or_default())
            .map_err(|error| invalid(key, error.describe(name, &password_key)))?;
        self.warnings.extend(skipped.iter().map(|error| {
            format!(
                "skipping one of the keys: {}",
                error.describe(name, &password_key)
            )
        }));
        Ok(keys)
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
        let (name, password_key) = (self.name_of(key), self.key(&format!("{kind}.password")));
        let store = StoreFormat::read(&bytes, self.password(kind)?.as_ref().map(Secret::expose))
            .map_err(|error| invalid(key, error.describe(name, &password_key)))?;
        if store.is_unverified {
            self.warnings.push(format!(
                "the MAC of {name} is not verified; export the store with `openssl pkcs12 -macalg sha256`"
            ));
        }
        Ok(store)
    }

    /// Returns the name of a store for errors, which must not contain inline keys.
    fn name_of(&self, key: &str) -> &'a str {
        self.properties
            .get(key)
            .filter(|_| key.ends_with(".location"))
            .unwrap_or(INLINE_STORE)
    }

    fn verifier(&mut self, trusted: Option<&KeyStore>) -> Result<CertificateVerifier, Error> {
        let checks_name = self.checks_name()?;
        let verifier = match trusted {
            Some(store) => CertificateVerifier::of_store(store, checks_name),
            None => CertificateVerifier::of_system(
                rustls_native_certs::load_native_certs().certs,
                checks_name,
            ),
        };
        if verifier.is_empty() {
            return Err(invalid(
                &self.key("truststore.location"),
                "no trusted certificate found; name a file with the cluster's CA",
            ));
        }
        Ok(verifier)
    }

    fn client_config(&mut self, verifier: Arc<CertificateVerifier>) -> Result<ClientConfig, Error> {
        let builder = ClientConfig::builder_with_provider(Arc::new(self.provider()))
            .with_protocol_versions(&self.versions()?)
            .map_err(|_| {
                invalid(
                    &self.key("cipher.suites"),
                    "no suite is supported; add one with ECDHE and GCM",
                )
            })?;
        Ok(builder
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_no_client_auth())
    }

    fn checks_name(&mut self) -> Result<bool, Error> {
        let [algorithm, flag] = ["endpoint.identification.algorithm", "hostnameVerification"]
            .map(|name| self.key(name));
        let by_algorithm = match self
            .properties
            .get(&algorithm)
            .map(str::to_lowercase)
            .as_deref()
        {
            None => None,
            Some("https") => Some(true),
            Some("" | "none") => Some(false),
            Some(_) => return Err(invalid(&algorithm, "must be `https`, `none` or empty")),
        };
        let advice = match (by_algorithm, self.properties.flag(&flag)?) {
            (Some(false), None | Some(false)) => format!("set {algorithm} to https"),
            (None, Some(false)) => format!("set {flag} to true"),
            _ => return Ok(true),
        };
        self.warnings.push(format!(
            "host names in certificates are not verified; {advice}"
        ));
        Ok(false)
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
        let allows_1_3 = match self.get("protocol").map(str::to_uppercase).as_deref() {
            None | Some("TLS" | "SSL" | "TLSV1.3") => true,
            // For ZooKeeper this is Kafka's default, which must not exclude servers that only have TLS 1.3.
            Some("TLSV1.2") => self.prefix != "ssl",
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
