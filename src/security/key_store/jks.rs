//! Java's own format of key stores.

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use rustls::pki_types::CertificateDer;

use crate::security::key_store::der::{Der, OCTETS, SEQUENCE};
use crate::security::key_store::{KeyEntry, KeyStore, SecretBytes, StoreError, StoredKey};

const KEY: usize = 1;
const CERTIFICATE: usize = 2;

/// Reads a store. As in Java, the checksum is only verified with a password.
pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<KeyStore, StoreError> {
    let mut body = Der(bytes);
    let _magic = body.take(4)?;
    let version = body.number(4)?;
    let mut store = KeyStore::default();
    for _ in 0..body.number(4)? {
        let tag = body.number(4)?;
        let _alias = body.prefixed(2)?;
        let _time = body.take(8)?;
        match tag {
            KEY => {
                let key = StoredKey::Jks(body.prefixed(4)?.to_vec());
                let chain = (0..body.number(4)?)
                    .map(|_| certificate(&mut body, version))
                    .collect::<Result<_, _>>()?;
                store.keys.push(KeyEntry { key, chain });
            }
            CERTIFICATE => store.trusted.push(certificate(&mut body, version)?),
            _ => return Err(StoreError::Malformed),
        }
    }
    let entries = Der(bytes).take(bytes.len() - body.0.len())?;
    let checksum = body.take(SHA1_OUTPUT_LEN)?;
    if password.is_some_and(|password| *hash(password, &[b"Mighty Aphrodite", entries]) != checksum)
    {
        return Err(StoreError::Password);
    }
    Ok(store)
}

pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<SecretBytes, StoreError> {
    let mut info = Der(der).value(SEQUENCE)?;
    let _algorithm = info.value(SEQUENCE)?;
    let mut data = info.value(OCTETS)?;
    let mut pad = SecretBytes::new(data.take(SHA1_OUTPUT_LEN)?.to_vec());
    let (sealed, checksum) = data
        .0
        .split_last_chunk::<SHA1_OUTPUT_LEN>()
        .ok_or(StoreError::Malformed)?;
    let mut key = SecretBytes::new(Vec::with_capacity(sealed.len()));
    for chunk in sealed.chunks(SHA1_OUTPUT_LEN) {
        pad = hash(password, &[&pad]);
        key.extend(chunk.iter().zip(pad.iter()).map(|(byte, pad)| byte ^ pad));
    }
    (*hash(password, &[&key]) == checksum)
        .then_some(key)
        .ok_or(StoreError::Password)
}

fn certificate(body: &mut Der<'_>, version: usize) -> Result<CertificateDer<'static>, StoreError> {
    if version == 2 {
        let _type = body.prefixed(2)?;
    }
    Ok(body.prefixed(4)?.to_vec().into())
}

fn hash(password: &str, parts: &[&[u8]]) -> SecretBytes {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    password
        .encode_utf16()
        .for_each(|unit| context.update(&unit.to_be_bytes()));
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().to_vec().into()
}
