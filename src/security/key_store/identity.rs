//! The client's private key with its certificate chain.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::security::crypto_provider::provider;
use crate::security::key_store::der::{Der, EXPLICIT, INTEGER, SEQUENCE};
use crate::security::key_store::{KeyStore, StoreError, StoredKey, jks, pbes2, to_pem};
use crate::security::secret::Secret;

/// The first key of a store, with its certificate and the issuers of that.
pub(crate) struct Identity {
    pub(crate) certified: CertifiedKey,
    /// The key for zookeeper-client, which only reads PEM.
    pub(crate) key_pem: Secret,
}

impl Identity {
    pub(in crate::security) fn new(store: &KeyStore, password: &str) -> Result<Self, StoreError> {
        let der = match store.keys.first().ok_or(StoreError::NoKey)? {
            StoredKey::Plain(key) => key.clone(),
            StoredKey::Pbes2(key) => pbes2::decrypt_key(key, password)?,
            StoredKey::Jks(key) => jks::decrypt_key(key, password)?,
        };
        let key =
            PrivateKeyDer::try_from(der.as_slice()).map_err(|_| StoreError::UnsupportedKey)?;
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        let key = provider()
            .key_provider
            .load_private_key(key.clone_key())
            .map_err(|_| StoreError::UnsupportedKey)?;
        let chain = chain(
            &store.certificates,
            &key.public_key().ok_or(StoreError::UnsupportedKey)?,
        )?;
        Ok(Self {
            certified: CertifiedKey::new(chain, key),
            key_pem: Secret::new(to_pem(label, &der)),
        })
    }
}

/// Selects and orders the certificates of a key. Stores often contain others, which Java rejects in a chain.
fn chain(
    certificates: &[CertificateDer<'static>],
    public_key: &[u8],
) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let mut rest = certificates
        .iter()
        .map(CertificateFields::read)
        .collect::<Result<Vec<_>, _>>()?;
    let public_key = Der(public_key).value(SEQUENCE)?.0;
    let leaf = rest.iter().position(|it| it.public_key == public_key);
    let mut last = rest.remove(leaf.ok_or(StoreError::NoCertificate)?);
    let mut chain = vec![last.whole.clone()];
    while last.issuer != last.subject
        && let Some(issuer) = rest.iter().position(|it| it.subject == last.issuer)
    {
        last = rest.remove(issuer);
        chain.push(last.whole.clone());
    }
    Ok(chain)
}

struct CertificateFields<'a> {
    whole: &'a CertificateDer<'static>,
    issuer: &'a [u8],
    subject: &'a [u8],
    public_key: &'a [u8],
}

impl<'a> CertificateFields<'a> {
    fn read(whole: &'a CertificateDer<'static>) -> Result<Self, StoreError> {
        let mut fields = Der(whole).value(SEQUENCE)?.value(SEQUENCE)?;
        let _version = fields.optional(EXPLICIT)?;
        let _serial = fields.value(INTEGER)?;
        let _algorithm = fields.value(SEQUENCE)?;
        let issuer = fields.value(SEQUENCE)?.0;
        let _validity = fields.value(SEQUENCE)?;
        Ok(Self {
            whole,
            issuer,
            subject: fields.value(SEQUENCE)?.0,
            public_key: fields.value(SEQUENCE)?.0,
        })
    }
}
