//! Derives keys from passwords.

use std::num::NonZeroU32;

use aws_lc_rs::digest::{Algorithm, digest};
use aws_lc_rs::pbkdf2;

use crate::security::key_store::der::{Der, INTEGER, OCTETS, OID, SEQUENCE};
use crate::security::key_store::{SecretBytes, StoreError};

const HMAC_SHA1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x07";
const HMAC_SHA256: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x09";
const HMAC_SHA384: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x0a";
const HMAC_SHA512: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x02\x0b";

/// Java's limit. A damaged count could otherwise block for an hour.
const MAX_ITERATIONS: u32 = 5_000_000;

/// The use of the bytes that PKCS12 derives.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// Reads the parameters of PBKDF2 (RFC 8018), and derives `size` bytes.
pub(super) fn pbkdf2(
    mut parameters: Der<'_>,
    password: &str,
    size: usize,
) -> Result<SecretBytes, StoreError> {
    let (salt, iterations) = salt_and_iterations(&mut parameters)?;
    let _key_length = parameters.optional(INTEGER)?;
    let function = match parameters.optional(SEQUENCE)? {
        Some(mut function) => function.value(OID)?.0,
        None => HMAC_SHA1,
    };
    let algorithm = match function {
        HMAC_SHA1 => pbkdf2::PBKDF2_HMAC_SHA1,
        HMAC_SHA256 => pbkdf2::PBKDF2_HMAC_SHA256,
        HMAC_SHA384 => pbkdf2::PBKDF2_HMAC_SHA384,
        HMAC_SHA512 => pbkdf2::PBKDF2_HMAC_SHA512,
        _ => return Err(StoreError::StoreCipher("a rare variant of PBKDF2")),
    };
    let mut key = SecretBytes::new(vec![0; size]);
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut key);
    Ok(key)
}

/// Reads a salt and a count, and derives `size` bytes as in RFC 7292, appendix B.
pub(super) fn pkcs12(
    hash: &'static Algorithm,
    mut parameters: Der<'_>,
    password: &str,
    purpose: Purpose,
    size: usize,
) -> Result<SecretBytes, StoreError> {
    let (salt, iterations) = salt_and_iterations(&mut parameters)?;
    let block = hash.block_len();
    let units = password.encode_utf16().chain([0]);
    let password = SecretBytes::new(units.flat_map(u16::to_be_bytes).collect());
    let mut input = SecretBytes::new(vec![purpose as u8; block]);
    for part in [salt, &password] {
        input.extend(part.iter().cycle().take(part.len().next_multiple_of(block)));
    }
    let mut key = SecretBytes::default();
    while key.len() < size {
        let mut output = digest(hash, &input);
        for _ in 1..iterations.get() {
            output = digest(hash, output.as_ref());
        }
        key.extend(output.as_ref());
        let addend = SecretBytes::new(
            output
                .as_ref()
                .iter()
                .copied()
                .cycle()
                .take(block)
                .collect(),
        );
        for number in input.chunks_mut(block).skip(1) {
            add_with_one(number, &addend);
        }
    }
    key.truncate(size);
    Ok(key)
}

/// Derives `size` bytes as OpenSSL does for PEM keys with the header `DEK-Info`.
pub(super) fn openssl(password: &str, salt: &[u8], size: usize) -> SecretBytes {
    let (mut key, mut last) = (SecretBytes::default(), SecretBytes::default());
    while key.len() < size {
        let input = SecretBytes::new([&last, password.as_bytes(), salt].concat());
        last = md5::compute(&input).to_vec().into();
        key.extend(last.iter());
    }
    key.truncate(size);
    key
}

fn salt_and_iterations<'a>(parameters: &mut Der<'a>) -> Result<(&'a [u8], NonZeroU32), StoreError> {
    let salt = parameters.value(OCTETS)?.0;
    let count = match parameters.optional(INTEGER)? {
        Some(mut count) => count.number(count.0.len())?,
        None => 1,
    };
    let iterations = u32::try_from(count)
        .ok()
        .filter(|count| *count <= MAX_ITERATIONS)
        .and_then(NonZeroU32::new);
    Ok((salt, iterations.ok_or(StoreError::Malformed)?))
}

/// Adds `addend` and 1 to a big-endian number of the same length.
fn add_with_one(number: &mut [u8], addend: &[u8]) {
    let mut carry = 1;
    for (byte, addend) in number.iter_mut().zip(addend).rev() {
        [carry, *byte] = (u16::from(*byte) + u16::from(*addend) + u16::from(carry)).to_be_bytes();
    }
}
