//! Selects the key with which the client responds to a request for a certificate.

use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use x509_cert::der::Encode;

use crate::security::crypto_provider::provider;
use crate::security::key_store::{
    Certificate, KeyEntry, KeyStore, StoreError, StoredKey, encryption, jks, pem,
};

/// The readable keys of a store, at least one.
pub(crate) struct ClientKeys(Vec<Identity>);

impl ClientKeys {
    /// Decrypts the keys. Also returns the errors of the skipped keys.
    pub(in crate::security) fn new(
        store: &KeyStore,
        password: &str,
    ) -> Result<(Self, Vec<StoreError>), StoreError> {
        let (mut keys, mut skipped) = (Vec::new(), Vec::new());
        for entry in &store.keys {
            match Identity::new(store, entry, password) {
                Ok(identity) => keys.push(identity),
                Err(error) => skipped.push(error),
            }
        }
        if keys.is_empty() {
            return Err(skipped.into_iter().next().unwrap_or(StoreError::NoKey));
        }
        Ok((Self(keys), skipped))
    }
}

impl ResolvesClientCert for ClientKeys {
    /// Unlike Java, sends a certificate even if none fits, so that the client never becomes anonymous unnoticed.
    fn resolve(
        &self,
        authorities: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let best = self.0.iter().min_by_key(|key| {
            let can_sign = key.0.key.choose_scheme(schemes).is_some();
            Reverse((can_sign, key.mentions(authorities), key.is_usable()))
        });
        best.map(|it| Arc::clone(&it.0))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl fmt::Debug for ClientKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientKeys").finish_non_exhaustive()
    }
}

/// A key, its certificate and the issuers of that.
struct Identity(Arc<CertifiedKey>);

impl Identity {
    fn new(store: &KeyStore, entry: &KeyEntry, password: &str) -> Result<Self, StoreError> {
        let der = match &entry.key {
            StoredKey::Plain(key) => Ok(key.clone()),
            StoredKey::Pkcs8(key) => encryption::decrypt_key(key, password),
            StoredKey::Jks(key) => jks::decrypt_key(key, password),
            StoredKey::OpenSsl(key) => pem::decrypt_key(key, password),
        };
        let der = der.map_err(|error| match error {
            // `openssl pkcs8` only converts PEM, which assigns no chains.
            StoreError::StoreCipher(name) if entry.chain.is_empty() => StoreError::KeyCipher(name),
            error => error,
        })?;
        let key =
            PrivateKeyDer::try_from(der.as_slice()).map_err(|_| StoreError::UnsupportedKey)?;
        let key = provider()
            .key_provider
            .load_private_key(key.clone_key())
            .map_err(|_| StoreError::UnsupportedKey)?;
        let public_key = key.public_key().ok_or(StoreError::UnsupportedKey)?;
        let chain = chain(store, entry, &public_key).ok_or(StoreError::NoCertificate)?;
        Ok(Self(Arc::new(CertifiedKey::new(chain, key))))
    }

    /// Returns whether the chain contains one of these names, which are in DER.
    fn mentions(&self, names: &[&[u8]]) -> bool {
        self.certificates()
            .flat_map(|it| [it.issuer.to_der(), it.subject.to_der()])
            .any(|name| name.is_ok_and(|name| names.contains(&name.as_slice())))
    }

    /// Returns whether the dates and the purpose of the certificate allow a login now.
    fn is_usable(&self) -> bool {
        let own = self.certificates().next();
        own.is_some_and(|it| is_current(&it) && it.extensions.permit_client())
    }

    fn certificates(&self) -> impl Iterator<Item = Certificate<'_>> {
        self.0.cert.iter().flat_map(|der| Certificate::read(der))
    }
}

/// Selects and orders the certificates of a key. Stores often contain others, which Java rejects in a chain.
fn chain(
    store: &KeyStore,
    entry: &KeyEntry,
    public_key: &[u8],
) -> Option<Vec<CertificateDer<'static>>> {
    let algorithms = provider().signature_verification_algorithms.all;
    // Of equal candidates the first one wins, so the order prefers the key's own chain.
    let candidates: Vec<_> = (entry.chain.iter().chain(store.certificates()))
        .filter_map(|der| Some((der, Certificate::read(der).ok()?)))
        .collect();
    let (der, leaf) = candidates
        .iter()
        .filter(|(_, it)| it.public_key.to_der().is_ok_and(|key| key == public_key))
        .min_by_key(|(der, it)| Reverse((entry.chain.first() == Some(der), is_current(it))))?;
    let (mut chain, mut last) = (vec![(*der).clone()], leaf);
    while last.issuer != last.subject {
        // A former issuer can have the same name, with another key or an earlier date.
        let issuer = candidates
            .iter()
            .filter(|(der, it)| it.subject == last.issuer && !chain.contains(der))
            .map(|(der, it)| (last.is_signed_by(it, algorithms), der, it))
            .filter(|(has_signed, ..)| *has_signed != Some(false))
            .min_by_key(|(has_signed, _, it)| Reverse((*has_signed, is_current(it))));
        let Some((_, der, issuer)) = issuer else {
            break;
        };
        chain.push((*der).clone());
        last = issuer;
    }
    Some(chain)
}

fn is_current(certificate: &Certificate<'_>) -> bool {
    certificate.check_dates(UnixTime::now()).is_ok()
}
