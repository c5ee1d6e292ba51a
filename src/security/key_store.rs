//! Reads certificates and private keys from PEM, JKS and PKCS12.

mod der;
mod identity;
mod jks;
mod pbes2;
mod pem;
mod pkcs12;

use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

pub(crate) use identity::Identity;
pub(crate) use pem::to_pem;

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

#[derive(Clone, Copy)]
pub(super) enum StoreFormat {
    Jks,
    Pkcs12,
    Pem,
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

impl KeyStore {
    pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<Self, StoreError> {
        match StoreFormat::of(bytes) {
            StoreFormat::Jks => jks::read(bytes, password),
            StoreFormat::Pkcs12 => pkcs12::read(bytes, password.unwrap_or_default()),
            StoreFormat::Pem => pem::read(&String::from_utf8_lossy(bytes)),
        }
    }
}

impl StoreFormat {
    pub(super) fn of(bytes: &[u8]) -> Self {
        match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] => Self::Jks,
            [der::SEQUENCE, ..] => Self::Pkcs12,
            _ => Self::Pem,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Jks => "JKS",
            Self::Pkcs12 => "PKCS12",
            Self::Pem => "PEM",
        }
    }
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
