//! Reads certificates and private keys from PEM, JKS and PKCS12.

mod certificate;
mod cipher;
mod client_keys;
mod der;
mod derivation;
mod encryption;
mod extensions;
mod folder;
mod jks;
mod pem;
mod pkcs12;
mod store_format;

use std::path::Path;

use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

use crate::quoting::shell_word;

pub(super) use certificate::Certificate;
pub(super) use client_keys::ClientKeys;
pub(super) use extensions::Extensions;
pub(super) use folder::read as read_folder;
pub(crate) use pem::to_pem;
pub(super) use store_format::StoreFormat;

/// The name of a store that is not a file.
pub(super) const INLINE_STORE: &str = "the PEM text";

type SecretBytes = Zeroizing<Vec<u8>>;

/// The contents of a key store or trust store.
#[derive(Default)]
pub(super) struct KeyStore {
    /// The certificates that are separate entries.
    pub(super) trusted: Vec<CertificateDer<'static>>,
    /// The certificates that are only there to complete the chains of keys.
    issuers: Vec<CertificateDer<'static>>,
    keys: Vec<KeyEntry>,
    /// Whether a password is set, but the MAC is missing or has an unknown algorithm.
    pub(super) is_unverified: bool,
}

struct KeyEntry {
    /// Still encrypted, because a trust store is read without the password of its keys.
    key: StoredKey,
    /// The certificates that the store assigns to the key, its own first. Empty in PEM.
    chain: Vec<CertificateDer<'static>>,
}

/// A private key in DER, by its encryption.
enum StoredKey {
    Plain(SecretBytes),
    Pkcs8(Vec<u8>),
    Jks(Vec<u8>),
    /// The text after the header `DEK-Info` of PEM.
    OpenSsl(String),
}

impl KeyStore {
    /// Returns the certificate of each key. Java trusts these, but not their issuers.
    pub(super) fn key_certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.keys.iter().filter_map(|entry| entry.chain.first())
    }

    pub(super) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Combines the keys of this store with the certificates of another.
    pub(super) fn with_certificates_of(self, other: &Self) -> Self {
        Self {
            issuers: other.certificates().cloned().collect(),
            keys: self.keys.into_iter().map(|it| it.key.into()).collect(),
            ..Self::default()
        }
    }

    /// Returns all certificates, the parts of chains first.
    fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        let chains = self.keys.iter().flat_map(|entry| &entry.chain);
        chains.chain(&self.issuers).chain(&self.trusted)
    }
}

impl From<StoredKey> for KeyEntry {
    fn from(key: StoredKey) -> Self {
        let chain = Vec::new();
        Self { key, chain }
    }
}

#[derive(Debug)]
pub(super) enum StoreError {
    Malformed,
    Password,
    Jceks,
    /// With the name of the encryption.
    StoreCipher(&'static str),
    /// With the name of the encryption.
    KeyCipher(&'static str),
    NoKey,
    UnsupportedKey,
    NoCertificate,
}

impl StoreError {
    pub(super) fn describe(&self, store: &str, password_key: &str) -> String {
        let file = shell_word(if store == INLINE_STORE { "FILE" } else { store });
        let is_trust_store = password_key.contains("truststore");
        let (stem, keys) = if is_trust_store {
            ("ca", "-nokeys")
        } else {
            ("client", "-nodes")
        };
        let new = unused_name(store, stem, "pem");
        let convert =
            format!("convert it with `openssl pkcs12 -legacy -in {file} {keys} -out {new}`");
        match self {
            Self::Malformed if is_trust_store => format!(
                "{store} is not valid PEM, JKS or PKCS12; if it is intact, convert it with \
                 `keytool -list -rfc -keystore {file} > {new}`, \
                 or PKCS7 with `openssl pkcs7 -inform der -print_certs -in {file} -out {new}`"
            ),
            Self::Malformed => format!(
                "{store} is not valid PEM, JKS or PKCS12; if it is intact, {convert}, \
                 or a key in DER with `openssl pkey -inform der -in {file} -out {}`",
                unused_name(store, "key", "pem")
            ),
            Self::Password => format!(
                "the password of {store} is wrong or missing, or its content was modified; set {password_key}"
            ),
            Self::Jceks => format!(
                "{store} has the format JCEKS, which is not supported; convert it with `keytool -importkeystore \
                 -srckeystore {file} -srcstoretype JCEKS -destkeystore {} -deststoretype PKCS12`",
                unused_name(store, "new", "p12")
            ),
            Self::StoreCipher(name) => {
                format!("{store} is encrypted with {name}, which is not supported; {convert}")
            }
            Self::KeyCipher(name) => format!(
                "the key in {store} is encrypted with {name}, which is not supported; convert it with \
                 `openssl pkcs8 -topk8 -v2 aes256 -provider legacy -provider default -in {file}`"
            ),
            Self::NoKey => format!("{store} contains no private key"),
            Self::UnsupportedKey => format!(
                "the key in {store} is too short or of an unsupported type, such as DSA; use RSA with 2048 bits or \
                 more, ECDSA or Ed25519"
            ),
            Self::NoCertificate => format!("no certificate belongs to the key in {store}"),
        }
    }
}

/// Returns a name for the output of a command that overwrites nothing, here or in the folder of `store`.
fn unused_name(store: &str, stem: &str, extension: &str) -> String {
    let is_used =
        |name: &str| Path::new(name).exists() || Path::new(store).with_file_name(name).exists();
    let (mut name, mut number) = (format!("{stem}.{extension}"), 1);
    while is_used(&name) {
        number += 1;
        name = format!("{stem}-{number}.{extension}");
    }
    name
}

#[cfg(test)]
pub(crate) mod tests;
