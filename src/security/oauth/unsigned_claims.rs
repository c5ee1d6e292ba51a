//! Creates tokens without a signature, as Kafka's default handler does for development.

use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use indexmap::IndexMap;
use serde_json::Value;

use crate::config::invalid;
use crate::error::Error;
use crate::quoting::to_json;
use crate::security::jaas::JaasLogin;
use crate::security::oauth::token::OauthToken;

const LIFETIME: &str = "unsecuredLoginLifetimeSeconds";

/// The claims of the JAAS options `unsecuredLogin*`.
pub(super) struct UnsignedClaims {
    claims: IndexMap<String, Value>,
    lifetime: Duration,
}

impl UnsignedClaims {
    /// Returns `None` if the options contain no claim.
    pub(super) fn load(jaas: &JaasLogin) -> Result<Option<Self>, Error> {
        let no_number = |name: &str| invalid(jaas.key, format!("the option {name} is no number"));
        let mut claims = IndexMap::new();
        for (name, text) in jaas.options_after("unsecuredLoginStringClaim_") {
            claims.insert(name.into(), text.into());
        }
        for (name, text) in jaas.options_after("unsecuredLoginNumberClaim_") {
            let number: f64 = text
                .parse()
                .map_err(|_| no_number(&format!("unsecuredLoginNumberClaim_{name}")))?;
            claims.insert(name.into(), number.into());
        }
        for (name, text) in jaas.options_after("unsecuredLoginListClaim_") {
            // The first character is the separator.
            let mut rest = text.chars();
            let items = rest.next().map(|separator| rest.as_str().split(separator));
            claims.insert(name.into(), items.into_iter().flatten().collect());
        }
        let seconds = jaas.option(LIFETIME).map_or(Ok(3600), str::parse::<u32>);
        let lifetime = Duration::from_secs(seconds.map_err(|_| no_number(LIFETIME))?.into());
        Ok((!claims.is_empty()).then_some(Self { claims, lifetime }))
    }

    pub(super) fn token(&self) -> OauthToken {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mut claims = self.claims.clone();
        claims.insert("iat".into(), now.as_secs().into());
        claims.insert("exp".into(), (now + self.lifetime).as_secs_f64().into());
        let [header, payload] =
            [r#"{"alg":"none"}"#, &to_json(&claims)].map(|json| URL_SAFE_NO_PAD.encode(json));
        OauthToken::new(format!("{header}.{payload}."))
    }
}
