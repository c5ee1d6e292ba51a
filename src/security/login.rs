//! The account with which the client logs in to brokers.

mod exchange;
mod mechanism;
mod password;

use std::sync::Arc;

use crate::config::invalid;
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::kerberos::KerberosLogin;
use crate::security::login::mechanism::MECHANISM;
use crate::security::oauth::OauthLogin;
use crate::security::properties::Properties;

pub(crate) use exchange::{Exchange, SaslToken};
pub(crate) use mechanism::Mechanism;
pub(crate) use password::PasswordLogin;

const JAAS: &str = "sasl.jaas.config";
const SECTION: &str = "KafkaClient";

/// The account for brokers, by the kind of its proof.
pub(crate) enum Login {
    Password(PasswordLogin),
    Oauth(Arc<OauthLogin>),
    Kerberos(KerberosLogin),
}

impl Login {
    /// Returns whether the JAAS settings contain a login for brokers.
    pub(super) fn is_in_jaas(properties: &Properties) -> bool {
        matches!(JaasLogin::load(properties, JAAS, SECTION), Ok(Some(_)))
    }

    /// See [`JaasLogin::pipe_note`].
    pub(super) fn pipe_note(properties: &Properties) -> Option<String> {
        // These keys override the JAAS file.
        if matches!(JaasLogin::from_account_keys(properties), Ok(Some(_))) {
            return None;
        }
        let jaas = JaasLogin::load(properties, JAAS, SECTION).ok()?;
        jaas?.pipe_note(properties)
    }

    pub(super) fn load(properties: &Properties) -> Result<Self, Error> {
        let mechanism = mechanism(properties)?;
        if mechanism == Mechanism::OauthBearer {
            let jaas = JaasLogin::load(properties, JAAS, SECTION)?;
            return OauthLogin::load(properties, jaas.as_ref()).map(|it| Self::Oauth(it.into()));
        }
        if mechanism == Mechanism::Gssapi {
            KerberosLogin::check_feature(MECHANISM)?;
            properties.one_of(&[JAAS, "sasl.username"])?;
            let jaas = JaasLogin::load(properties, JAAS, SECTION)?
                .ok_or_else(|| JaasLogin::missing(JAAS, SECTION))?;
            return KerberosLogin::for_brokers(properties, &jaas).map(Self::Kerberos);
        }
        let jaas = match JaasLogin::from_account_keys(properties)? {
            Some(jaas) => properties.one_of(&[JAAS, jaas.key]).map(|_| jaas)?,
            None => JaasLogin::load(properties, JAAS, SECTION)?
                .ok_or_else(|| JaasLogin::missing(JAAS, SECTION))?,
        };
        // Without an account, the handler was meant to provide one.
        PasswordLogin::new(mechanism, &jaas)
            .or_else(|error| OauthLogin::check_handler(properties).and(Err(error)))
            .map(Self::Password)
    }

    pub(crate) fn mechanism(&self) -> Mechanism {
        match self {
            Self::Password(login) => login.mechanism,
            Self::Oauth(_) => Mechanism::OauthBearer,
            Self::Kerberos(_) => Mechanism::Gssapi,
        }
    }

    /// Returns the name of the account, for messages.
    pub(crate) fn user(&self) -> String {
        match self {
            Self::Password(login) => login.user.clone(),
            Self::Oauth(_) => "the subject of the token".into(),
            Self::Kerberos(login) => login.user().into(),
        }
    }
}

fn mechanism(properties: &Properties) -> Result<Mechanism, Error> {
    let name = properties.get(MECHANISM).unwrap_or_default().to_uppercase();
    if ["", "GSSAPI"].contains(&name.as_str())
        && matches!(JaasLogin::load(properties, JAAS, SECTION), Ok(None))
    {
        KerberosLogin::reject_librdkafka_keys(properties)?;
    }
    // GSSAPI is Java's default, so most files for Kerberos name no mechanism.
    if name.is_empty()
        && JaasLogin::load(properties, JAAS, SECTION)?.is_some_and(|it| KerberosLogin::is_in(&it))
    {
        return Ok(Mechanism::Gssapi);
    }
    if name == "AWS_MSK_IAM" {
        let reason = "AWS_MSK_IAM is not supported; a program can remove the JAAS login, and pass a signed token \
                      through ConsumerConfigBuilder::oauth_token, but kzc cannot";
        return Err(invalid(MECHANISM, reason));
    }
    Mechanism::named(&name).ok_or_else(|| {
        let cause = match name.as_str() {
            "" => String::from("is required for a login"),
            _ => format!("{name} is not supported"),
        };
        let advice = "PLAIN (brokers since 0.10), SCRAM-SHA-256 or SCRAM-SHA-512 (since 0.10.2), \
                    OAUTHBEARER (since 2.0), or GSSAPI (since 0.9)";
        invalid(MECHANISM, format!("{cause}; set {MECHANISM} to {advice}"))
    })
}
