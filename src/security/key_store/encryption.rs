//! Decrypts with a password, by the schemes of PBES2 (RFC 8018) and PKCS12 (RFC 7292).

use aws_lc_rs::digest::SHA1_FOR_LEGACY_USE_ONLY;

use crate::security::key_store::cipher::Cipher;
use crate::security::key_store::der::{Der, OCTETS, SEQUENCE};
use crate::security::key_store::derivation::Purpose;
use crate::security::key_store::{SecretBytes, StoreError, derivation};

const PKCS5_SCHEMES: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x05";
const PKCS12_SCHEMES: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x01";
const PBKDF2: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x05\x0c";
const AES_128_CBC: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x01\x02";
const AES_192_CBC: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x01\x16";
const AES_256_CBC: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x01\x2a";
const TRIPLE_DES_CBC: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x03\x07";

pub(super) const RARE_CIPHER: &str = "a cipher other than AES and 3DES";

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<SecretBytes, StoreError> {
    decrypt(Der(der).value(SEQUENCE)?, OCTETS, password)
}

/// Reads an algorithm and the data with `tag` after it. Returns the sequence in the data.
pub(super) fn decrypt(
    mut info: Der<'_>,
    tag: u8,
    password: &str,
) -> Result<SecretBytes, StoreError> {
    let (scheme, mut algorithm) = info.identified()?;
    let (parameters, data) = (algorithm.value(SEQUENCE)?, info.value(tag)?.0);
    let cipher = match scheme.split_last() {
        Some((13, PKCS5_SCHEMES)) => return pbes2(parameters, data, password),
        Some((3, PKCS12_SCHEMES)) => Cipher::TripleDes,
        Some((4, PKCS12_SCHEMES)) => Cipher::TwoKeyTripleDes,
        Some((5, PKCS12_SCHEMES)) => Cipher::Rc2With128Bits,
        Some((6, PKCS12_SCHEMES)) => Cipher::Rc2With40Bits,
        Some((1 | 2, PKCS12_SCHEMES)) => return Err(StoreError::StoreCipher("RC4")),
        Some((3, PKCS5_SCHEMES)) => return Err(StoreError::StoreCipher("MD5 and DES")),
        _ => return Err(StoreError::StoreCipher(RARE_CIPHER)),
    };
    let derive = |purpose, size| {
        derivation::pkcs12(
            &SHA1_FOR_LEGACY_USE_ONLY,
            parameters,
            password,
            purpose,
            size,
        )
    };
    let key = derive(Purpose::Key, cipher.key_size())?;
    cipher.decrypt(&key, &derive(Purpose::Iv, cipher.block_size())?, data)
}

fn pbes2(mut parameters: Der<'_>, data: &[u8], password: &str) -> Result<SecretBytes, StoreError> {
    let (PBKDF2, mut function) = parameters.identified()? else {
        return Err(StoreError::StoreCipher("a function other than PBKDF2"));
    };
    let (cipher, mut iv) = parameters.identified()?;
    let cipher = match cipher {
        AES_128_CBC => Cipher::Aes128,
        AES_192_CBC => Cipher::Aes192,
        AES_256_CBC => Cipher::Aes256,
        TRIPLE_DES_CBC => Cipher::TripleDes,
        _ => return Err(StoreError::StoreCipher(RARE_CIPHER)),
    };
    let key = derivation::pbkdf2(function.value(SEQUENCE)?, password, cipher.key_size())?;
    cipher.decrypt(&key, iv.value(OCTETS)?.0, data)
}
