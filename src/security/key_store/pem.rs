//! The PEM format. Line breaks are optional, because property files remove them.

use base64::prelude::{BASE64_STANDARD, Engine};
use zeroize::Zeroizing;

use crate::security::key_store::{KeyStore, StoreError, StoredKey};

const BYTES_PER_LINE: usize = 48;

pub(super) fn read(text: &str) -> Result<KeyStore, StoreError> {
    let (_, blocks) = text
        .split_once("-----BEGIN ")
        .ok_or(StoreError::Malformed)?;
    let mut store = KeyStore::default();
    for block in blocks.split("-----BEGIN ") {
        let (label, rest) = block.split_once("-----").ok_or(StoreError::Malformed)?;
        let (body, _) = rest.split_once("-----END ").ok_or(StoreError::Malformed)?;
        if body.contains("Proc-Type:") {
            return Err(StoreError::LegacyKey);
        }
        let body = Zeroizing::new(body.replace(char::is_whitespace, ""));
        let der = BASE64_STANDARD
            .decode(body.as_bytes())
            .map_err(|_| StoreError::Malformed)?;
        match label {
            "CERTIFICATE" => store.certificates.push(der.into()),
            "ENCRYPTED PRIVATE KEY" => store.keys.push(StoredKey::Pbes2(der)),
            _ if label.ends_with("PRIVATE KEY") => store.keys.push(StoredKey::Plain(der.into())),
            _ => {}
        }
    }
    Ok(store)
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
