//! Selects the key with which the client responds to a request for a certificate.

use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;

use crate::security::key_store::identity::Identity;
use crate::security::key_store::{KeyStore, StoreError};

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
        let best = self.0.iter().min_by_key(|it| {
            let can_sign = it.0.key.choose_scheme(schemes).is_some();
            Reverse((can_sign, it.mentions(authorities), it.is_usable()))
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
