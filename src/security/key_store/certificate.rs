//! The fields of an X.509 certificate of any version.

use rustls::CertificateError;
use rustls::pki_types::{SignatureVerificationAlgorithm, UnixTime};
use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier, UintRef};
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::oid::db::rfc5912::RSA_ENCRYPTION;
use x509_cert::der::{Decode, DecodeOwned, Encode, Error, Result, Tag, TagNumber, Tagged};
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage};
use x509_cert::name::Name;
use x509_cert::spki::SubjectPublicKeyInfoRef;
use x509_cert::time::Validity;

const LEAST_RSA_BYTES: usize = 2048 / 8;

/// A certificate whose fields keep their encoding, because signatures and comparisons depend on it.
pub(crate) struct Certificate<'a> {
    /// The part that the signature covers.
    pub(crate) signed: AnyRef<'a>,
    pub(crate) algorithm: AnyRef<'a>,
    pub(crate) signature: AnyRef<'a>,
    /// The fields from the serial number to the public key, which all versions have.
    pub(crate) common_fields: [AnyRef<'a>; 6],
    pub(crate) issuer: AnyRef<'a>,
    validity: AnyRef<'a>,
    pub(crate) subject: AnyRef<'a>,
    pub(crate) public_key: AnyRef<'a>,
    is_version_3: bool,
    extensions: Option<AnyRef<'a>>,
}

impl<'a> Certificate<'a> {
    pub(crate) const VERSION: Tag = explicit(0);
    pub(crate) const EXTENSIONS: Tag = explicit(3);
    /// The content of the field `VERSION`.
    pub(crate) const VERSION_3: &'static [u8] = &[2, 1, 2];

    pub(crate) fn read(der: &'a [u8]) -> Result<Self> {
        let malformed = || Error::from(Tag::Sequence.value_error());
        let [signed, algorithm, signature] = Vec::<AnyRef<'a>>::from_der(der)?
            .try_into()
            .map_err(|_| malformed())?;
        let fields: Vec<AnyRef<'a>> = signed.decode_as()?;
        let (version, fields) = match fields.split_first() {
            Some((first, rest)) if first.tag() == Self::VERSION => (first.value(), rest),
            _ => (&[][..], fields.as_slice()),
        };
        let (&common_fields, rest) = fields.split_first_chunk().ok_or_else(malformed)?;
        let [_serial, _algorithm, issuer, validity, subject, public_key] = common_fields;
        let is_version_3 = version == Self::VERSION_3;
        let extensions = match rest {
            [] => None,
            [.., last] if is_version_3 && last.tag() == Self::EXTENSIONS => Some(*last),
            _ if rest.iter().all(|it| it.tag() != Self::EXTENSIONS) => None,
            _ => return Err(malformed()),
        };
        Ok(Self {
            signed,
            algorithm,
            signature,
            common_fields,
            issuer,
            validity,
            subject,
            public_key,
            is_version_3,
            extensions,
        })
    }

    pub(crate) fn extensions(&self) -> Result<Vec<Extension>> {
        self.extensions
            .map_or(Ok(Vec::new()), |field| Vec::from_der(field.value()))
    }

    /// Returns the last common name of the subject, which Java treats as the most specific one.
    pub(crate) fn common_name(&self) -> Option<String> {
        let subject = Name::from_der(&self.subject.to_der().ok()?).ok()?;
        let name = subject.iter().filter(|it| it.oid == COMMON_NAME).last()?;
        String::from_utf8(name.value.value().to_vec()).ok()
    }

    pub(crate) fn check_dates(&self, now: UnixTime) -> std::result::Result<(), CertificateError> {
        let validity: Validity = self
            .validity
            .decode_as()
            .map_err(|_| CertificateError::BadEncoding)?;
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            Err(CertificateError::NotValidYet)
        } else if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
            Err(CertificateError::Expired)
        } else {
            Ok(())
        }
    }

    /// Returns whether the extended key usage is absent or contains `purpose`.
    pub(crate) fn allows(&self, purpose: ObjectIdentifier) -> bool {
        self.extension::<ExtendedKeyUsage>()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.0.contains(&purpose)))
    }

    /// Returns whether the key usage excludes the signature of a handshake.
    pub(crate) fn forbids_signing(&self) -> bool {
        matches!(self.extension::<KeyUsage>(), Ok(Some(usage)) if !usage.digital_signature())
    }

    /// Returns whether version 3 lacks `CA:TRUE`, or has a key usage without `keyCertSign`.
    pub(crate) fn forbids_issuing(&self) -> bool {
        let constraints = self.extension::<BasicConstraints>();
        (self.is_version_3 && constraints.is_ok_and(|it| it.is_none_or(|it| !it.ca)))
            || matches!(self.extension::<KeyUsage>(), Ok(Some(usage)) if !usage.key_cert_sign())
    }

    /// Returns whether the certificate has `CA:TRUE`, or is a root before version 3.
    pub(crate) fn is_authority(&self) -> bool {
        match self.extension::<BasicConstraints>() {
            Ok(Some(constraints)) => constraints.ca,
            _ => !self.is_version_3 && self.issuer == self.subject,
        }
    }

    /// Returns whether the key is RSA with fewer than 2048 bits.
    pub(crate) fn has_short_key(&self) -> bool {
        let modulus = || {
            let key: SubjectPublicKeyInfoRef<'_> = self.public_key.decode_as().ok()?;
            key.algorithm.assert_algorithm_oid(RSA_ENCRYPTION).ok()?;
            let numbers = Vec::<UintRef<'_>>::from_der(key.subject_public_key.raw_bytes()).ok()?;
            Some(numbers.first()?.as_bytes().len())
        };
        modulus().is_some_and(|bytes| bytes < LEAST_RSA_BYTES)
    }

    /// Returns whether the key of `issuer` made the signature. `None` if none of `algorithms` applies.
    pub(crate) fn is_signed_by(
        &self,
        issuer: &Certificate<'_>,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> Option<bool> {
        let fields: Vec<AnyRef<'_>> = issuer.public_key.decode_as().ok()?;
        let [key_type, key] = fields.try_into().ok()?;
        let algorithm = algorithms.iter().find(|it| {
            *it.signature_alg_id() == *self.algorithm.value()
                && *it.public_key_alg_id() == *key_type.value()
        })?;
        let key: BitStringRef<'_> = key.decode_as().ok()?;
        let signature: BitStringRef<'_> = self.signature.decode_as().ok()?;
        let signed = self.signed.to_der().ok()?;
        let result = algorithm.verify_signature(key.raw_bytes(), &signed, signature.raw_bytes());
        (!issuer.has_short_key()).then_some(result.is_ok())
    }

    fn extension<T: AssociatedOid + DecodeOwned<Error = Error>>(&self) -> Result<Option<T>> {
        let extensions = self.extensions()?;
        let found = extensions.iter().find(|it| it.extn_id == T::OID);
        found
            .map(|it| T::from_der(it.extn_value.as_bytes()))
            .transpose()
    }
}

const fn explicit(number: u32) -> Tag {
    Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(number),
    }
}
