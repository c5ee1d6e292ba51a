//! Verifies the certificate of a broker or ZooKeeper server.

mod upgraded;

use std::iter;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
};
use x509_cert::der::oid::db::rfc5280::ID_KP_SERVER_AUTH;

use crate::security::crypto_provider::provider;
use crate::security::key_store::{Certificate, KeyStore};
use upgraded::Upgraded;

/// Applies the rules of the web, and with a configured trust store also accepts these forms, as Java does:
///
/// - X.509 version 1
/// - a host name that is only in the common name
/// - a server certificate with `CA:TRUE`
/// - a server certificate that is itself in the trust store
#[derive(Debug)]
pub(super) struct CertificateVerifier {
    roots: RootCertStore,
    /// The trusted certificates of the configured store. `None` with the system's CAs.
    configured: Option<Vec<CertificateDer<'static>>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The cause and cure of an unsuitable key, for which rustls has no exact error.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeyError {
    #[error(
        "the RSA key of the certificate or its CA has fewer than 2048 bits; renew it with a longer key"
    )]
    Short,
    #[error(
        "the handshake is not signed with the key of the certificate; check the key store of the server"
    )]
    Foreign,
    #[error(
        "the issuer of the certificate is not a CA; renew the issuer with CA:TRUE and the key usage keyCertSign, \
         or add the server's own certificate to the trust store"
    )]
    NotForIssuing,
    #[error("certificate is not for handshakes; renew it with the key usage digitalSignature")]
    NotForSigning,
}

impl From<KeyError> for Error {
    fn from(cause: KeyError) -> Self {
        CertificateError::Other(OtherError(Arc::new(cause))).into()
    }
}

impl CertificateVerifier {
    pub(super) fn of_system(authorities: Vec<CertificateDer<'static>>, checks_name: bool) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities);
        Self {
            roots,
            configured: None,
            checks_name,
            algorithms: provider().signature_verification_algorithms,
        }
    }

    pub(super) fn of_store(store: &KeyStore, checks_name: bool) -> Self {
        let own_authorities = store
            .key_certificates()
            .filter(|der| Certificate::read(der).is_ok_and(|it| it.is_authority()));
        let authorities = store
            .trusted
            .iter()
            .chain(own_authorities)
            .filter(can_issue);
        let trusted = store.trusted.iter().chain(store.key_certificates());
        Self {
            configured: Some(trusted.cloned().collect()),
            ..Self::of_system(authorities.cloned().collect(), checks_name)
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.roots.is_empty() && self.trusted().is_empty()
    }

    fn trusted(&self) -> &[CertificateDer<'static>] {
        self.configured.as_deref().unwrap_or_default()
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let issuers: Vec<_> = issuers.iter().filter(can_issue).cloned().collect();
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, &issuers, now, algorithms)?;
        self.verify_name(&parsed, name)
    }

    fn verify_as_java(
        &self,
        der: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = Certificate::read(der).map_err(|_| CertificateError::BadEncoding)?;
        let upgraded = Upgraded::new(&certificate, self.checks_name)?;
        if self.trusted().contains(der) {
            certificate.check_dates(now)?;
            if !certificate.allows(ID_KP_SERVER_AUTH) {
                return Err(CertificateError::InvalidPurpose.into());
            }
            return self.verify_name(&ParsedCertificate::try_from(&upgraded.der)?, name);
        }
        // The error for a root of version 1 in the chain would hide that it is not trusted.
        let is_supported = |der: &&CertificateDer<'_>| ParsedCertificate::try_from(*der).is_ok();
        let issuers: Vec<_> = issuers.iter().filter(is_supported).cloned().collect();
        upgraded.with_algorithms(self.algorithms.all, |algorithms| {
            self.verify(&upgraded.der, &issuers, name, now, algorithms)
        })?;
        if certificate.forbids_signing() {
            return Err(KeyError::NotForSigning.into());
        }
        Ok(())
    }

    fn verify_name(
        &self,
        parsed: &ParsedCertificate<'_>,
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        if self.checks_name {
            verify_server_name(parsed, name)?;
        }
        Ok(())
    }

    /// Runs a check of the handshake's signature, which only uses the key of the certificate.
    fn verify_handshake(
        &self,
        der: &CertificateDer<'_>,
        check: impl Fn(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
    ) -> Result<HandshakeSignatureValid, Error> {
        let result = match Certificate::read(der) {
            Ok(it) if self.configured.is_some() && ParsedCertificate::try_from(der).is_err() => {
                check(&Upgraded::new(&it, false)?.der)
            }
            _ => check(der),
        };
        result.map_err(
            |error| match with_cause(error, Certificate::read(der).into_iter()) {
                Error::InvalidCertificate(CertificateError::BadSignature) => {
                    KeyError::Foreign.into()
                }
                error => error,
            },
        )
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let mut result = self.verify(certificate, issuers, name, now, self.algorithms.all);
        if result.is_err() && self.configured.is_some() {
            result = self.verify_as_java(certificate, issuers, name, now);
        }
        result
            .map(|()| ServerCertVerified::assertion())
            .map_err(|error| {
                let chain = iter::once(certificate).chain(issuers);
                let names: Vec<_> = chain
                    .flat_map(|der| Certificate::read(der))
                    .filter(|it| it.issuer != it.subject)
                    .map(|it| it.issuer)
                    .collect();
                let known = issuers
                    .iter()
                    .chain(self.trusted())
                    .flat_map(|der| Certificate::read(der));
                with_cause(error, known.filter(|it| names.contains(&it.subject)))
            })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, |certificate| {
            verify_tls12_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, |certificate| {
            verify_tls13_signature(message, certificate, signature, &self.algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// rustls ignores the key usage, and would let a trusted server certificate sign for any other name.
fn can_issue(der: &&CertificateDer<'_>) -> bool {
    !Certificate::read(der).is_ok_and(|it| it.forbids_issuing())
}

/// Replaces a general error if one of the `signers` has a short key or is not a CA.
fn with_cause<'a>(error: Error, mut signers: impl Iterator<Item = Certificate<'a>>) -> Error {
    use CertificateError::{BadSignature, UnknownIssuer};
    match error {
        Error::InvalidCertificate(BadSignature) if signers.any(|it| it.has_short_key()) => {
            KeyError::Short.into()
        }
        Error::InvalidCertificate(UnknownIssuer) if signers.any(|it| it.forbids_issuing()) => {
            KeyError::NotForIssuing.into()
        }
        error => error,
    }
}

#[cfg(test)]
pub(crate) mod tests;
