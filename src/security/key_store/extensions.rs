//! The extensions of a certificate, and the uses that they permit.
//!
//! Identifiers stay encoded, because x509-cert rejects valid ones such as `2.25.<UUID>`.

use std::collections::BTreeSet;

use crate::security::key_store::StoreError;
use crate::security::key_store::der::{BITS, BOOLEAN, Der, INTEGER, OCTETS, OID, SEQUENCE};

const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;

const NETSCAPE_TYPE: &[u8] = b"\x60\x86\x48\x01\x86\xf8\x42\x01\x01";
const SSL_SERVER: u8 = 0x40;

const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const SERVER_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x01";
const CLIENT_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x02";

/// Each value is decoded separately, so an unreadable one cannot hide the restriction of another.
#[derive(Default)]
pub(crate) struct Extensions<'a>(Vec<Extension<'a>>);

struct Extension<'a> {
    id: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
    /// The encoding of the other fields.
    content: &'a [u8],
}

impl<'a> Extensions<'a> {
    pub(crate) const ALTERNATIVE_NAMES: &'static [u8] = b"\x55\x1d\x11";
    pub(crate) const BASIC_CONSTRAINTS: &'static [u8] = b"\x55\x1d\x13";
    pub(crate) const NAME_CONSTRAINTS: &'static [u8] = b"\x55\x1d\x1e";

    /// As in Java, a repeated extension is an error.
    pub(super) fn read(der: &'a [u8]) -> Result<Self, StoreError> {
        let mut list = Der(der).value(SEQUENCE)?;
        let (mut all, mut ids) = (Vec::new(), BTreeSet::new());
        while !list.0.is_empty() {
            let mut fields = list.value(SEQUENCE)?;
            let content = fields.0;
            let id = fields.value(OID)?.0;
            let is_critical = fields.optional(BOOLEAN)?.is_some_and(|it| it.0 != [0]);
            let value = fields.value(OCTETS)?.0;
            if !fields.0.is_empty() || !ids.insert(id) {
                return Err(StoreError::Malformed);
            }
            all.push(Extension {
                id,
                is_critical,
                value,
                content,
            });
        }
        Ok(Self(all))
    }

    /// Returns the identifier and the content of each extension.
    pub(crate) fn encoded(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.0.iter().map(|it| (it.id, it.content))
    }

    pub(crate) fn value(&self, id: &[u8]) -> Option<&'a [u8]> {
        self.get(id).map(|it| it.value)
    }

    /// Returns whether the basic constraints have `CA:TRUE`, and a path length that Java reads.
    pub(super) fn is_ca(&self) -> bool {
        let read = |value| -> Result<bool, StoreError> {
            let mut fields = Der(value).value(SEQUENCE)?;
            Ok(matches!(fields.value(BOOLEAN)?.0, [1..=0xff])
                && (fields.0.is_empty()
                    || matches!(fields.value(INTEGER)?.0, [..0x80, rest @ ..] if rest.len() < 4)))
        };
        self.value(Self::BASIC_CONSTRAINTS)
            .is_some_and(|value| read(value).unwrap_or(false))
    }

    pub(super) fn permit_signing_certificates(&self) -> bool {
        self.permit_bit(KEY_USAGE, KEY_CERT_SIGN)
    }

    pub(crate) fn permit_signing_handshakes(&self) -> bool {
        self.permit_bit(KEY_USAGE, DIGITAL_SIGNATURE)
    }

    pub(crate) fn permit_netscape_server(&self) -> bool {
        self.permit_bit(NETSCAPE_TYPE, SSL_SERVER)
    }

    pub(crate) fn permit_server(&self) -> bool {
        self.permit_purpose(SERVER_AUTH)
    }

    pub(super) fn permit_client(&self) -> bool {
        self.permit_purpose(CLIENT_AUTH)
    }

    /// Returns whether the extension is absent, or has `bit` in its first byte.
    fn permit_bit(&self, id: &[u8], bit: u8) -> bool {
        self.get(id)
            .is_none_or(|extension| match Der(extension.value).value(BITS) {
                Ok(Der(&[unused @ ..8, only])) => only & bit & (0xff << unused) != 0,
                Ok(Der(&[..8, first, ..])) => first & bit != 0,
                // As in Java, a value of another type counts as absent unless it is critical.
                _ => !extension.is_critical && !matches!(extension.value, [BITS | OCTETS, ..]),
            })
    }

    /// Returns whether the extended key usage is absent, or contains `purpose`.
    fn permit_purpose(&self, purpose: &[u8]) -> bool {
        let find = |value| -> Result<(), StoreError> {
            let mut purposes = Der(value).value(SEQUENCE)?;
            while purposes.value(OID)?.0 != purpose {}
            Ok(())
        };
        self.value(EXTENDED_KEY_USAGE)
            .is_none_or(|value| find(value).is_ok())
    }

    fn get(&self, id: &[u8]) -> Option<&Extension<'a>> {
        self.0.iter().find(|it| it.id == id)
    }
}
