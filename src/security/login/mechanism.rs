//! The names of the SASL mechanisms.

use crate::security::scram::ScramHash;

pub(super) const MECHANISM: &str = "sasl.mechanism";

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Plain,
    Scram(ScramHash),
    OauthBearer,
    Gssapi,
}

impl Mechanism {
    /// The mechanisms with a user name and a password.
    pub(crate) const WITH_PASSWORD: [Self; 3] = [
        Self::Plain,
        Self::Scram(ScramHash::Sha256),
        Self::Scram(ScramHash::Sha512),
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::WITH_PASSWORD
            .into_iter()
            .chain([Self::OauthBearer, Self::Gssapi])
            .find(|mechanism| mechanism.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(ScramHash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(ScramHash::Sha512) => "SCRAM-SHA-512",
            Self::OauthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }
}
