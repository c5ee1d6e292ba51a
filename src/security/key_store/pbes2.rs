//! Decrypts with a password: PBKDF2 and AES-CBC (RFC 8018).

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{
    AES_128, AES_256, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey,
};
use aws_lc_rs::pbkdf2;

use crate::security::key_store::der::{Der, INTEGER, OCTETS, OID, SEQUENCE};
use crate::security::key_store::{SecretBytes, StoreError};

const PBES2: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x05\x0d";
const PBKDF2: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x05\x0c";
const HMAC_SHA1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x07";
const HMAC_SHA256: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x09";
const HMAC_SHA512: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x0b";
const AES_128_CBC: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x01\x02";
const AES_256_CBC: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x01\x2a";

/// Java's limit. A damaged count could otherwise block for an hour.
const MAX_ITERATIONS: u32 = 5_000_000;

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<SecretBytes, StoreError> {
    decrypt(Der(der).value(SEQUENCE)?, OCTETS, password).map_err(|error| match error {
        StoreError::LegacyStore => StoreError::LegacyKey,
        error => error,
    })
}

/// Reads an algorithm and the data with `tag` after it. Returns the sequence in the data.
pub(super) fn decrypt(
    mut info: Der<'_>,
    tag: u8,
    password: &str,
) -> Result<SecretBytes, StoreError> {
    let (PBES2, mut algorithm) = info.identified()? else {
        return Err(StoreError::LegacyStore);
    };
    let mut parameters = algorithm.value(SEQUENCE)?;
    let (PBKDF2, mut derivation) = parameters.identified()? else {
        return Err(StoreError::LegacyStore);
    };
    let (cipher, size, mut iv) = match parameters.identified()? {
        (AES_128_CBC, iv) => (&AES_128, 16, iv),
        (AES_256_CBC, iv) => (&AES_256, 32, iv),
        _ => return Err(StoreError::LegacyStore),
    };
    let iv = iv
        .value(OCTETS)?
        .0
        .try_into()
        .map_err(|_| StoreError::Malformed)?;
    let key = derive(derivation.value(SEQUENCE)?, password, size)?;
    let mut data = SecretBytes::new(info.value(tag)?.0.to_vec());
    let plain = UnboundCipherKey::new(cipher, &key)
        .and_then(PaddedBlockDecryptingKey::cbc_pkcs7)
        .and_then(|key| key.decrypt(&mut data, DecryptionContext::Iv128(iv)))
        .map_err(|_| StoreError::Password)?;
    // One wrong password in 256 results in a valid padding.
    let mut rest = Der(plain);
    if rest.value(SEQUENCE).is_err() || !rest.0.is_empty() {
        return Err(StoreError::Password);
    }
    Ok(plain.to_vec().into())
}

fn derive(mut parameters: Der<'_>, password: &str, size: usize) -> Result<SecretBytes, StoreError> {
    let salt = parameters.value(OCTETS)?.0;
    let mut count = parameters.value(INTEGER)?;
    let iterations = u32::try_from(count.number(count.0.len())?)
        .ok()
        .filter(|count| *count <= MAX_ITERATIONS)
        .and_then(NonZeroU32::new)
        .ok_or(StoreError::Malformed)?;
    let _key_length = parameters.optional(INTEGER)?;
    let function = match parameters.optional(SEQUENCE)? {
        Some(mut function) => function.value(OID)?.0,
        None => HMAC_SHA1,
    };
    let algorithm = match function {
        HMAC_SHA1 => pbkdf2::PBKDF2_HMAC_SHA1,
        HMAC_SHA256 => pbkdf2::PBKDF2_HMAC_SHA256,
        HMAC_SHA512 => pbkdf2::PBKDF2_HMAC_SHA512,
        _ => return Err(StoreError::LegacyStore),
    };
    let mut key = SecretBytes::new(vec![0; size]);
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut key);
    Ok(key)
}
