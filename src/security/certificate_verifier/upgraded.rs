//! Rewrites an old server certificate into the form that rustls verifies.
//!
//! So rustls also checks the chain, dates, purpose and name constraints of these certificates.

use rustls::CertificateError;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, DnsName, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_cert::der::asn1::{AnyRef, Ia5String, OctetString};
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::{self, Decode, Encode};
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};

use crate::security::key_store::Certificate;

/// A copy of a certificate in version 3 and without basic constraints, so it can never act as an issuer.
#[derive(Debug)]
pub(super) struct Upgraded {
    pub(super) der: CertificateDer<'static>,
    /// The part of the copy that a signature would cover.
    signed: Vec<u8>,
    /// The part of the original that the signature covers.
    original: Vec<u8>,
}

impl Upgraded {
    /// Copies `certificate`. With `uses_common_name`, that name replaces missing DNS names.
    pub(super) fn new(
        certificate: &Certificate<'_>,
        uses_common_name: bool,
    ) -> Result<Self, CertificateError> {
        Self::encode(certificate, uses_common_name).map_err(|_| CertificateError::BadEncoding)
    }

    /// Calls `verify` with algorithms that check the signature of the copy against the original.
    pub(super) fn with_algorithms<T>(
        &self,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
        verify: impl FnOnce(&[&dyn SignatureVerificationAlgorithm]) -> T,
    ) -> T {
        let wrap = |&inner| OriginalSignature {
            inner,
            upgraded: self,
        };
        let wrapped: Vec<_> = algorithms.iter().map(wrap).collect();
        verify(&wrapped.iter().map(|it| it as _).collect::<Vec<_>>())
    }

    fn encode(certificate: &Certificate<'_>, uses_common_name: bool) -> der::Result<Self> {
        let mut extensions = certificate.extensions()?;
        extensions.retain(|it| it.extn_id != BasicConstraints::OID);
        if uses_common_name && let Some(name) = certificate.common_name() {
            add_host_name(&mut extensions, &name)?;
        }
        let encoded = extensions.to_der()?;
        let mut fields = vec![AnyRef::new(Certificate::VERSION, Certificate::VERSION_3)?];
        fields.extend(certificate.common_fields);
        if !extensions.is_empty() {
            fields.push(AnyRef::new(Certificate::EXTENSIONS, &encoded)?);
        }
        let signed = fields.to_der()?;
        let whole = vec![
            AnyRef::from_der(&signed)?,
            certificate.algorithm,
            certificate.signature,
        ];
        Ok(Self {
            der: whole.to_der()?.into(),
            original: certificate.signed.to_der()?,
            signed,
        })
    }
}

/// Adds `name` to the alternative names, if it is a DNS name and they contain none.
fn add_host_name(extensions: &mut Vec<Extension>, name: &str) -> der::Result<()> {
    let place = extensions
        .iter()
        .position(|it| it.extn_id == SubjectAltName::OID);
    let mut names = match place.and_then(|place| extensions.get(place)) {
        Some(extension) => SubjectAltName::from_der(extension.extn_value.as_bytes())?.0,
        None => Vec::new(),
    };
    if names.iter().any(|it| matches!(it, GeneralName::DnsName(_)))
        || DnsName::try_from(name.strip_prefix("*.").unwrap_or(name)).is_err()
    {
        return Ok(());
    }
    names.push(GeneralName::DnsName(Ia5String::new(name)?));
    if let Some(place) = place {
        extensions.remove(place);
    }
    extensions.push(Extension {
        extn_id: SubjectAltName::OID,
        critical: false,
        extn_value: OctetString::new(names.to_der()?)?,
    });
    Ok(())
}

/// An algorithm that substitutes the original for the copy, and leaves other messages unchanged.
#[derive(Debug)]
struct OriginalSignature<'a> {
    inner: &'a dyn SignatureVerificationAlgorithm,
    upgraded: &'a Upgraded,
}

impl SignatureVerificationAlgorithm for OriginalSignature<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let message = if message == self.upgraded.signed {
            &self.upgraded.original
        } else {
            message
        };
        self.inner.verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}
