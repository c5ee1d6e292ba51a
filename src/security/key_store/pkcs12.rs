//! The PKCS12 format (RFC 7292). The MAC is not verified, because a wrong password fails the decryption.

use crate::security::key_store::der::{Der, EXPLICIT, IMPLICIT, INTEGER, OCTETS, SEQUENCE};
use crate::security::key_store::{KeyStore, StoreError, StoredKey, pbes2};

const DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const ENCRYPTED_DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x06";
const KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x01";
const ENCRYPTED_KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
const CERTIFICATE_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x03";

/// Each safe can need seconds for its key. Java and OpenSSL write at most two.
const MAX_SAFES: usize = 8;

pub(super) fn read(bytes: &[u8], password: &str) -> Result<KeyStore, StoreError> {
    let mut file = Der(bytes).value(SEQUENCE)?;
    let _version = file.value(INTEGER)?;
    let mut safes = content(&mut file)?.1.value(OCTETS)?.value(SEQUENCE)?;
    let mut store = KeyStore::default();
    for _ in 0..MAX_SAFES {
        if safes.0.is_empty() {
            break;
        }
        match content(&mut safes)? {
            (DATA, mut safe) => read_bags(safe.value(OCTETS)?.0, &mut store)?,
            (ENCRYPTED_DATA, mut safe) => {
                let mut data = safe.value(SEQUENCE)?;
                let _version = data.value(INTEGER)?;
                read_bags(
                    &pbes2::decrypt(data.identified()?.1, IMPLICIT, password)?,
                    &mut store,
                )?;
            }
            _ => return Err(StoreError::Malformed),
        }
    }
    safes
        .0
        .is_empty()
        .then_some(store)
        .ok_or(StoreError::Malformed)
}

fn read_bags(safe: &[u8], store: &mut KeyStore) -> Result<(), StoreError> {
    let mut bags = Der(safe).value(SEQUENCE)?;
    while !bags.0.is_empty() {
        match content(&mut bags)? {
            (KEY_BAG, key) => store.keys.push(StoredKey::Plain(key.0.to_vec().into())),
            (ENCRYPTED_KEY_BAG, key) => store.keys.push(StoredKey::Pbes2(key.0.to_vec())),
            (CERTIFICATE_BAG, mut bag) => {
                let certificate = content(&mut bag)?.1.value(OCTETS)?;
                store.certificates.push(certificate.0.to_vec().into());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Reads the type and the content of a safe or bag.
fn content<'a>(from: &mut Der<'a>) -> Result<(&'a [u8], Der<'a>), StoreError> {
    let (kind, mut rest) = from.identified()?;
    Ok((kind, rest.value(EXPLICIT)?))
}
