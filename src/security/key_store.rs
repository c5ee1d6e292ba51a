//! Reads certificates and private keys from PEM, JKS and PKCS12.

mod der;
mod identity;
mod jks;
mod pbes2;
mod pem;
mod pkcs12;
mod store_format;

use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

pub(crate) use identity::Identity;
pub(crate) use pem::to_pem;
pub(super) use store_format::StoreFormat;

type SecretBytes = Zeroizing<Vec<u8>>;

/// The contents of a key store or trust store.
#[derive(Default)]
pub(super) struct KeyStore {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// Still encrypted, because a trust store is read without the password of its keys.
    keys: Vec<StoredKey>,
}

/// A private key in DER, by its encryption.
enum StoredKey {
    Plain(SecretBytes),
    Pbes2(Vec<u8>),
    Jks(Vec<u8>),
}

#[derive(Debug)]
pub(super) enum StoreError {
    Malformed,
    Password,
    LegacyStore,
    LegacyKey,
    NoKey,
    UnsupportedKey,
    NoCertificate,
}

impl StoreError {
    pub(super) fn describe(&self, store: &str, password_key: &str) -> String {
        let file = if store.contains(' ') { "FILE" } else { store };
        let convert = if password_key.contains("truststore") {
            format!("convert it with `keytool -list -rfc -keystore {file} > ca.pem`")
        } else {
            format!("convert it with `openssl pkcs12 -legacy -in {file} -nodes -out client.pem`")
        };
        match self {
            Self::Malformed => {
                format!("{store} is not valid PEM, JKS or PKCS12; if it is intact, {convert}")
            }
            Self::Password => {
                format!("the password of {store} is wrong or missing; set {password_key}")
            }
            Self::LegacyStore => format!("{store} is not encrypted with AES; {convert}"),
            Self::LegacyKey => format!(
                "the key in {store} is not PKCS8 with AES; convert it with `openssl pkcs8 -topk8 -v2 aes256 -in {file}`"
            ),
            Self::NoKey => format!("{store} contains no private key"),
            Self::UnsupportedKey => format!(
                "the key in {store} is not supported; use RSA with 2048 bits or more, ECDSA or Ed25519"
            ),
            Self::NoCertificate => format!("no certificate belongs to the key in {store}"),
        }
    }
}
