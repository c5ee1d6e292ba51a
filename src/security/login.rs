//! The account with which the client logs in to brokers.

use crate::config::invalid;
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::properties::Properties;
use crate::security::scram::ScramHash;
use crate::security::secret::Secret;

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const SECTION: &str = "KafkaClient";

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Plain,
    Scram(ScramHash),
}

impl Mechanism {
    pub(crate) const ALL: [Self; 3] = [
        Self::Plain,
        Self::Scram(ScramHash::Sha256),
        Self::Scram(ScramHash::Sha512),
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|mechanism| mechanism.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(ScramHash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(ScramHash::Sha512) => "SCRAM-SHA-512",
        }
    }
}

/// A user with its password and mechanism.
pub(crate) struct Login {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    pub(crate) password: Secret,
    /// Whether user and password are the id and HMAC of a delegation token (KIP-48).
    pub(crate) is_token: bool,
}

impl Login {
    /// Returns whether the JAAS settings contain a login for brokers.
    pub(super) fn is_in_jaas(properties: &Properties) -> bool {
        matches!(JaasLogin::load(properties, JAAS, SECTION), Ok(Some(_)))
    }

    pub(super) fn load(properties: &Properties) -> Result<Self, Error> {
        let mechanism = mechanism(properties)?;
        let jaas = match JaasLogin::from_account_keys(properties)? {
            Some(jaas) => properties.one_of(&[JAAS, jaas.key]).map(|_| jaas)?,
            None => JaasLogin::load(properties, JAAS, SECTION)?
                .ok_or_else(|| JaasLogin::missing(JAAS, SECTION))?,
        };
        let module = match mechanism {
            Mechanism::Plain => "PlainLoginModule",
            Mechanism::Scram(_) => "ScramLoginModule",
        };
        let (user, password) =
            jaas.account(&[module], &format!("{MECHANISM} {}", mechanism.name()))?;
        if mechanism != Mechanism::Plain && !user.is_ascii() {
            return Err(invalid(
                jaas.key,
                "brokers accept only ASCII user names with SCRAM",
            ));
        }
        let is_token = jaas
            .option("tokenauth")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Self {
            mechanism,
            user,
            password,
            is_token,
        })
    }
}

fn mechanism(properties: &Properties) -> Result<Mechanism, Error> {
    let name = properties.get(MECHANISM).unwrap_or_default().to_uppercase();
    Mechanism::named(&name).ok_or_else(|| {
        let cause = match name.as_str() {
            "" => String::from("is required for a login"),
            "GSSAPI" => String::from("GSSAPI (Kerberos) is not supported"),
            _ => format!("{name} is not supported"),
        };
        let cure = "PLAIN (brokers since 0.10), SCRAM-SHA-256 or SCRAM-SHA-512 (since 0.10.2)";
        invalid(MECHANISM, format!("{cause}; set {MECHANISM} to {cure}"))
    })
}
