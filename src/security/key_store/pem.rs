//! The PEM format. Line breaks are optional, because property files remove them.

use base64::prelude::{BASE64_STANDARD, Engine};
use zeroize::Zeroizing;

use crate::security::key_store::cipher::Cipher;
use crate::security::key_store::encryption::RARE_CIPHER;
use crate::security::key_store::{KeyStore, SecretBytes, StoreError, StoredKey, derivation};

const BYTES_PER_LINE: usize = 48;
const SALT_SIZE: usize = 8;

/// Decrypts a key in OpenSSL's traditional encryption. `text` has the cipher, the IV and the data.
pub(super) fn decrypt_key(text: &str, password: &str) -> Result<SecretBytes, StoreError> {
    let (name, rest) = text.split_once(',').ok_or(StoreError::Malformed)?;
    let cipher = match name {
        "AES-128-CBC" => Cipher::Aes128,
        "AES-192-CBC" => Cipher::Aes192,
        "AES-256-CBC" => Cipher::Aes256,
        "DES-EDE3-CBC" => Cipher::TripleDes,
        "DES-CBC" => return Err(StoreError::KeyCipher("MD5 and DES")),
        _ => return Err(StoreError::KeyCipher(RARE_CIPHER)),
    };
    let (iv, data) = rest
        .split_at_checked(2 * cipher.block_size())
        .ok_or(StoreError::Malformed)?;
    let iv = (0..cipher.block_size())
        .map(|index| u8::from_str_radix(iv.get(2 * index..2 * index + 2)?, 16).ok())
        .collect::<Option<Vec<u8>>>()
        .ok_or(StoreError::Malformed)?;
    let salt = iv.get(..SALT_SIZE).unwrap_or_default();
    let key = derivation::openssl(password, salt, cipher.key_size());
    cipher.decrypt(&key, &iv, &decode(data)?)
}

pub(super) fn read(text: &str) -> Result<KeyStore, StoreError> {
    let (_, blocks) = text
        .split_once("-----BEGIN ")
        .ok_or(StoreError::Malformed)?;
    let mut store = KeyStore::default();
    for block in blocks.split("-----BEGIN ") {
        let (label, rest) = block.split_once("-----").ok_or(StoreError::Malformed)?;
        let (body, _) = rest.split_once("-----END ").ok_or(StoreError::Malformed)?;
        let body = Zeroizing::new(body.replace(char::is_whitespace, ""));
        if let Some((_, rest)) = body.split_once("DEK-Info:") {
            let key = StoredKey::OpenSsl(rest.into());
            store.keys.push(key.into());
            continue;
        }
        let der = decode(&body)?;
        match label {
            "CERTIFICATE" => store.trusted.push(der.into()),
            "ENCRYPTED PRIVATE KEY" => store.keys.push(StoredKey::Pkcs8(der).into()),
            _ if label.ends_with("PRIVATE KEY") => {
                store.keys.push(StoredKey::Plain(der.into()).into());
            }
            _ => {}
        }
    }
    Ok(store)
}

fn decode(text: &str) -> Result<Vec<u8>, StoreError> {
    BASE64_STANDARD
        .decode(text)
        .map_err(|_| StoreError::Malformed)
}

/// Encodes one block, with a label such as `CERTIFICATE`.
pub(crate) fn to_pem(label: &str, der: &[u8]) -> String {
    let mut pem = format!("-----BEGIN {label}-----\n");
    for line in der.chunks(BYTES_PER_LINE) {
        BASE64_STANDARD.encode_string(line, &mut pem);
        pem.push('\n');
    }
    pem + "-----END " + label + "-----\n"
}
