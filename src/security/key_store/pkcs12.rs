//! The PKCS12 format (RFC 7292).

use aws_lc_rs::{digest, hmac};
use rustls::pki_types::CertificateDer;

use crate::security::key_store::der::{Der, EXPLICIT, IMPLICIT, INTEGER, OCTETS, SEQUENCE, SET};
use crate::security::key_store::derivation::Purpose;
use crate::security::key_store::{
    KeyEntry, KeyStore, StoreError, StoredKey, derivation, encryption,
};

const DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const ENCRYPTED_DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x06";
const KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x01";
const ENCRYPTED_KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
const CERTIFICATE_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x03";
const LOCAL_KEY_ID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x15";
/// The attribute with which Java marks a trusted certificate.
const TRUSTED_USAGE: &[u8] = b"\x60\x86\x48\x01\x86\xf9\x66\xad\xca\x7b\x01\x01";
const SHA1: &[u8] = b"\x2b\x0e\x03\x02\x1a";
const SHA256: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x01";
const SHA384: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x02";
const SHA512: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x03";
const SHA224: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x04";

/// Each safe can need seconds for its key. Java and OpenSSL write at most two.
const MAX_SAFES: usize = 8;

/// Reads a store. As in Java, the MAC is only verified with a password.
pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<KeyStore, StoreError> {
    let mut file = Der(bytes).value(SEQUENCE)?;
    let _version = file.value(INTEGER)?;
    let mut signed = content(&mut file)?.1.value(OCTETS)?;
    let is_unverified = match (file.optional(SEQUENCE)?, password) {
        (Some(mac), Some(password)) => !verify(mac, signed.0, password)?,
        (None, Some(_)) => true,
        (_, None) => false,
    };
    let mut safes = signed.value(SEQUENCE)?;
    let mut bags = Bags::default();
    for _ in 0..MAX_SAFES {
        if safes.0.is_empty() {
            break;
        }
        match content(&mut safes)? {
            (DATA, mut safe) => bags.read(safe.value(OCTETS)?.0)?,
            (ENCRYPTED_DATA, mut safe) => {
                let mut data = safe.value(SEQUENCE)?;
                let _version = data.value(INTEGER)?;
                let (info, password) = (data.identified()?.1, password.unwrap_or_default());
                bags.read(&encryption::decrypt(info, IMPLICIT, password)?)?;
            }
            _ => return Err(StoreError::Malformed),
        }
    }
    if !safes.0.is_empty() {
        return Err(StoreError::Malformed);
    }
    Ok(KeyStore {
        is_unverified,
        ..bags.into_store()
    })
}

/// Fails if the MAC is wrong. Returns `false` if its algorithm is unknown.
fn verify(mut mac: Der<'_>, signed: &[u8], password: &str) -> Result<bool, StoreError> {
    let mut info = mac.value(SEQUENCE)?;
    let algorithm = match info.identified()?.0 {
        SHA1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        SHA224 => hmac::HMAC_SHA224,
        SHA256 => hmac::HMAC_SHA256,
        SHA384 => hmac::HMAC_SHA384,
        SHA512 => hmac::HMAC_SHA512,
        _ => return Ok(false),
    };
    let hash: &digest::Algorithm = algorithm.digest_algorithm();
    let key = derivation::pkcs12(hash, mac, password, Purpose::Mac, hash.output_len())?;
    hmac::verify(
        &hmac::Key::new(algorithm, &key),
        signed,
        info.value(OCTETS)?.0,
    )
    .map(|()| true)
    .map_err(|_| StoreError::Password)
}

/// The keys and certificates of all safes.
#[derive(Default)]
struct Bags {
    keys: Vec<(Attributes, StoredKey)>,
    certificates: Vec<(Attributes, CertificateDer<'static>)>,
}

#[derive(Default)]
struct Attributes {
    /// Equal for a key and its certificate.
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

impl Bags {
    fn read(&mut self, safe: &[u8]) -> Result<(), StoreError> {
        let mut bags = Der(safe).value(SEQUENCE)?;
        while !bags.0.is_empty() {
            let (kind, mut bag) = bags.identified()?;
            let mut value = bag.value(EXPLICIT)?;
            let attributes = Attributes::read(bag.optional(SET)?.unwrap_or(Der(&[])))?;
            match kind {
                KEY_BAG => {
                    let key = StoredKey::Plain(value.0.to_vec().into());
                    self.keys.push((attributes, key));
                }
                ENCRYPTED_KEY_BAG => {
                    let key = StoredKey::Pkcs8(value.0.to_vec());
                    self.keys.push((attributes, key));
                }
                CERTIFICATE_BAG => {
                    let der = content(&mut value)?.1.value(OCTETS)?.0.to_vec();
                    self.certificates.push((attributes, der.into()));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn into_store(mut self) -> KeyStore {
        let mut store = KeyStore::default();
        for (Attributes { key_id, .. }, key) in self.keys {
            let own = (self.certificates.iter())
                .position(|(it, _)| key_id.is_some() && it.key_id == key_id && !it.is_trusted);
            let chain = Vec::from_iter(own.map(|own| self.certificates.remove(own).1));
            store.keys.push(KeyEntry { key, chain });
        }
        for (attributes, certificate) in self.certificates {
            // `openssl pkcs12 -nokeys` writes trust stores without Java's mark.
            if attributes.is_trusted || store.keys.is_empty() {
                store.trusted.push(certificate);
            } else {
                store.issuers.push(certificate);
            }
        }
        store
    }
}

impl Attributes {
    fn read(mut set: Der<'_>) -> Result<Self, StoreError> {
        let mut attributes = Self::default();
        while !set.0.is_empty() {
            match set.identified()? {
                (LOCAL_KEY_ID, mut id) => attributes.key_id = Some(id.value(SET)?.0.to_vec()),
                (TRUSTED_USAGE, _) => attributes.is_trusted = true,
                _ => {}
            }
        }
        Ok(attributes)
    }
}

/// Reads the type and the content of a safe or certificate.
fn content<'a>(from: &mut Der<'a>) -> Result<(&'a [u8], Der<'a>), StoreError> {
    let (kind, mut rest) = from.identified()?;
    Ok((kind, rest.value(EXPLICIT)?))
}
