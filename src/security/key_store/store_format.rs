//! Recognises the format of a store, and selects its reader.

use zeroize::Zeroizing;

use crate::config::TextFile;
use crate::security::key_store::{Certificate, KeyStore, StoreError, der, jks, pem, pkcs12};

#[derive(Clone, Copy)]
pub(crate) enum StoreFormat {
    Jks,
    Jceks,
    Pkcs12,
    Pem,
    /// One certificate.
    Der,
}

impl StoreFormat {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] => Self::Jks,
            [0xce, 0xce, 0xce, 0xce, ..] => Self::Jceks,
            _ if Certificate::read(bytes).is_ok() => Self::Der,
            // The tag is also the digit 0, with which the text before a PEM block can start.
            [der::SEQUENCE, ..] if !bytes.windows(11).any(|it| it == b"-----BEGIN ") => {
                Self::Pkcs12
            }
            _ => Self::Pem,
        }
    }

    pub(in crate::security) fn read(
        bytes: &[u8],
        password: Option<&str>,
    ) -> Result<KeyStore, StoreError> {
        match Self::of(bytes) {
            Self::Jks => jks::read(bytes, password),
            Self::Pkcs12 => pkcs12::read(bytes, password),
            Self::Jceks => Err(StoreError::Jceks),
            // Only UTF-16 is decoded, because that leaves copies of a key in memory.
            Self::Pem if bytes.contains(&0) => {
                pem::read(&Zeroizing::new(String::from(TextFile::decode(bytes))))
            }
            Self::Pem => pem::read(&String::from_utf8_lossy(bytes)),
            Self::Der => Ok(KeyStore {
                trusted: vec![bytes.to_vec().into()],
                ..KeyStore::default()
            }),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Jks => "JKS",
            Self::Jceks => "JCEKS",
            Self::Pkcs12 => "PKCS12",
            Self::Pem => "PEM",
            Self::Der => "DER",
        }
    }
}
