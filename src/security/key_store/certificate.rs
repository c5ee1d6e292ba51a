//! The fields of an X.509 certificate of any version.

use rustls::CertificateError;
use rustls::pki_types::{SignatureVerificationAlgorithm, UnixTime};
use x509_cert::der::asn1::{AnyRef, BitStringRef, UintRef};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::oid::db::rfc5912::RSA_ENCRYPTION;
use x509_cert::der::{Decode, Encode, Error, Result, Tag, TagNumber, Tagged};
use x509_cert::spki::SubjectPublicKeyInfoRef;
use x509_cert::time::Validity;

use crate::security::key_store::der::{Der, SET};
use crate::security::key_store::extensions::Extensions;

const MIN_RSA_BYTES: usize = 2048 / 8;

/// The tags of the strings in which Java reads an ASCII byte as that character.
const ASCII_STRINGS: [u8; 5] = [0x0c, 0x13, 0x14, 0x16, 0x1b];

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
    pub(crate) extensions: Extensions<'a>,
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
            _ if !matches!(version, [] | [2, 1, 0..=2]) => return Err(malformed()),
            [.., last] if is_version_3 && last.tag() == Self::EXTENSIONS => {
                Extensions::read(last.value()).map_err(|_| malformed())?
            }
            _ if rest.iter().all(|it| it.tag() != Self::EXTENSIONS) => Extensions::default(),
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

    /// Returns the common names in the last part of the subject that has any, which is the most specific one.
    pub(crate) fn common_names(&self) -> Option<Vec<&'a str>> {
        let (mut parts, mut last) = (Der(self.subject.value()), Vec::new());
        while !parts.0.is_empty() {
            let (mut attributes, mut values) = (parts.value(SET).ok()?, Vec::new());
            while !attributes.0.is_empty() {
                let (id, value) = attributes.identified().ok()?;
                values.extend((id == COMMON_NAME.as_bytes()).then_some(value));
            }
            if !values.is_empty() {
                last = values;
            }
        }
        let text = |mut value: Der<'a>| {
            let &tag = value.0.first().filter(|tag| ASCII_STRINGS.contains(tag))?;
            str::from_utf8(value.value(tag).ok()?.0).ok()
        };
        last.into_iter().map(text).collect()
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

    /// Returns whether the key may sign certificates. Before version 3, only a trusted one may.
    pub(crate) fn may_issue(&self) -> bool {
        !self.is_version_3
            || (self.extensions.is_ca() && self.extensions.permit_signing_certificates())
    }

    /// Returns whether the certificate may issue others, and before version 3 is a root.
    pub(crate) fn is_authority(&self) -> bool {
        self.may_issue() && (self.is_version_3 || self.issuer == self.subject)
    }

    /// Returns whether the key is RSA with fewer than 2048 bits.
    pub(crate) fn has_short_key(&self) -> bool {
        let modulus = || {
            let key: SubjectPublicKeyInfoRef<'_> = self.public_key.decode_as().ok()?;
            key.algorithm.assert_algorithm_oid(RSA_ENCRYPTION).ok()?;
            let numbers = Vec::<UintRef<'_>>::from_der(key.subject_public_key.raw_bytes()).ok()?;
            Some(numbers.first()?.as_bytes().len())
        };
        modulus().is_some_and(|bytes| bytes < MIN_RSA_BYTES)
    }

    /// Returns whether the key of `issuer` made the signature. `None` if none of `algorithms` applies.
    pub(crate) fn is_signed_by(
        &self,
        issuer: &Certificate<'_>,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> Option<bool> {
        let fields: Vec<AnyRef<'_>> = issuer.public_key.decode_as().ok()?;
        let [key_type, key] = fields.try_into().ok()?;
        let algorithm = algorithms.iter().find(|algorithm| {
            *algorithm.signature_alg_id() == *self.algorithm.value()
                && *algorithm.public_key_alg_id() == *key_type.value()
        })?;
        let key: BitStringRef<'_> = key.decode_as().ok()?;
        let signature: BitStringRef<'_> = self.signature.decode_as().ok()?;
        let signed = self.signed.to_der().ok()?;
        let result = algorithm.verify_signature(key.raw_bytes(), &signed, signature.raw_bytes());
        (!issuer.has_short_key()).then_some(result.is_ok())
    }
}

const fn explicit(number: u32) -> Tag {
    Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(number),
    }
}
