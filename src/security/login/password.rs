//! Logins with a user name and a password: PLAIN and SCRAM.

use std::mem;

use crate::config::invalid;
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::login::exchange::{Exchange, SaslToken};
use crate::security::login::mechanism::{MECHANISM, Mechanism};
use crate::security::scram::{ScramClient, ScramProof, nonce};
use crate::security::secret::Secret;

/// A user with its password and mechanism.
pub(crate) struct PasswordLogin {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    pub(crate) password: Secret,
    /// Whether user and password are the id and HMAC of a delegation token (KIP-48).
    pub(crate) is_token: bool,
}

/// The stage of a login.
enum PasswordExchange<'a> {
    Plain(&'a PasswordLogin),
    Scram(ScramClient<'a>),
    AwaitingChallenge(ScramClient<'a>),
    AwaitingSignature(ScramProof),
    Complete,
}

impl PasswordLogin {
    pub(super) fn new(mechanism: Mechanism, jaas: &JaasLogin) -> Result<Self, Error> {
        let is_plain = mechanism == Mechanism::Plain;
        // As in Java, either module can hold the account for either mechanism.
        let modules = ["PlainLoginModule", "ScramLoginModule"];
        let (user, password) =
            jaas.account(&modules, &format!("{MECHANISM} {}", mechanism.name()))?;
        if !is_plain && !user.is_ascii() {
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

    pub(crate) fn start(&self) -> Result<Box<dyn Exchange + '_>, String> {
        let Mechanism::Scram(hash) = self.mechanism else {
            return Ok(Box::new(PasswordExchange::Plain(self)));
        };
        Ok(Box::new(PasswordExchange::Scram(ScramClient {
            hash,
            user: &self.user,
            password: &self.password,
            is_token: self.is_token,
            nonce: nonce()?,
        })))
    }
}

impl Exchange for PasswordExchange<'_> {
    fn step(&mut self, received: &[u8]) -> Result<Option<SaslToken>, String> {
        let received = String::from_utf8_lossy(received);
        let (message, next) = match mem::replace(self, Self::Complete) {
            Self::Plain(login) => (
                ["", &login.user, login.password.expose()].join("\0"),
                Self::Complete,
            ),
            Self::Scram(client) => (client.first_message(), Self::AwaitingChallenge(client)),
            Self::AwaitingChallenge(client) => {
                let proof = client.respond(&received)?;
                (proof.message.clone(), Self::AwaitingSignature(proof))
            }
            Self::AwaitingSignature(proof) => return proof.verify(&received).map(|()| None),
            Self::Complete => return Ok(None),
        };
        *self = next;
        Ok(Some(message.into_bytes().into()))
    }

    fn probable_cause(&self) -> String {
        "the user name or password is probably wrong".into()
    }
}
