//! Requests tokens with the id and secret of the client (RFC 6749, section 4.4).

use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::config::invalid;
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::oauth::endpoint::HttpEndpoint;
use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::http_response::HttpResponse;
use crate::security::oauth::jwt;
use crate::security::oauth::token::OauthToken;
use crate::security::properties::Properties;
use crate::security::secret::Secret;

const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";

/// The characters to escape in a form.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'*');

/// The error codes of RFC 6749, each with its advice.
const ADVICE: [(&str, &str); 6] = [
    (
        "invalid_client",
        "check the client id and the client secret",
    ),
    ("invalid_grant", "check the client id and the client secret"),
    (
        "invalid_request",
        "check sasl.oauthbearer.scope, which some providers require",
    ),
    ("invalid_scope", "check sasl.oauthbearer.scope"),
    (
        "unauthorized_client",
        "check the client secret, and allow client_credentials for this client",
    ),
    (
        "unsupported_grant_type",
        "allow client_credentials for this client",
    ),
];

/// The request for a token, and its endpoint.
pub(super) struct ClientCredentials {
    pub(super) endpoint: HttpEndpoint,
    /// The id and the secret in Base64.
    basic: Secret,
    form: String,
}

impl ClientCredentials {
    pub(super) fn load(
        url: &str,
        properties: &Properties,
        jaas: Option<&JaasLogin>,
    ) -> Result<Self, Error> {
        let endpoint = HttpEndpoint::load(url, properties, jaas)?;
        let is_assertion = |key: &&str| key.starts_with("sasl.oauthbearer.assertion.");
        if let Some(key) = properties.keys().find(is_assertion) {
            return Err(invalid(
                key,
                format!("assertions are not supported; set {CLIENT_SECRET}, or use a token file"),
            ));
        }
        // As in Java, a key overrides the JAAS option.
        let setting = |key, option| {
            let values = [properties.get(key), jaas.and_then(|it| it.option(option))];
            values
                .into_iter()
                .flatten()
                .map(str::trim)
                .find(|it| !it.is_empty())
        };
        let is_escaped = properties.flag("sasl.oauthbearer.header.urlencode")? == Some(true);
        let required = |key, option| match setting(key, option) {
            Some(text) if is_escaped => Ok(Zeroizing::new(escaped(text))),
            Some(text) => Ok(Zeroizing::new(text.to_owned())),
            None => Err(invalid(
                key,
                format!("is required for a token endpoint, unless the JAAS login has {option}"),
            )),
        };
        let (id, secret) = (
            required(CLIENT_ID, "clientId")?,
            required(CLIENT_SECRET, "clientSecret")?,
        );
        let account = Zeroizing::new([id.as_str(), secret.as_str()].join(":"));
        let scope = setting("sasl.oauthbearer.scope", "scope");
        let scope = scope.map(|scope| format!("&scope={}", escaped(scope)));
        Ok(Self {
            endpoint,
            basic: Secret::new(STANDARD.encode(account.as_bytes())),
            form: format!("grant_type=client_credentials{}", scope.unwrap_or_default()),
        })
    }

    pub(super) fn request(&self) -> Result<OauthToken, TokenFailure> {
        let response = self.endpoint.post(&self.basic, &self.form)?;
        token_of(&response, &self.endpoint.to_string(), SystemTime::now())
    }
}

/// Reads the response of `endpoint`. Errors never quote it, because it can contain the token or the secret.
pub(super) fn token_of(
    response: &HttpResponse,
    endpoint: &str,
    now: SystemTime,
) -> Result<OauthToken, TokenFailure> {
    const CHECK_URL: &str = "check sasl.oauthbearer.token.endpoint.url";
    let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let text = |name| json.get(name)?.as_str().filter(|text| !text.is_empty());
    let status = response.status;
    let responded = format!("{endpoint} responded with HTTP status {status}");
    let known = ADVICE.iter().find(|(code, _)| text("error") == Some(code));
    let reason = match (status, text("access_token").or(text("id_token")), known) {
        (200..300, Some(token), _) => {
            let mut token = OauthToken::new(token);
            let life = json.get("expires_in").and_then(jwt::seconds);
            // The claim is more exact, but only `expires_in` is independent of the clock of this host.
            if let Some(stated) = life.and_then(|life| now.checked_add(life)) {
                let claimed = token.expiry.filter(|claimed| *claimed > now);
                token.expiry = Some(claimed.map_or(stated, |claimed| claimed.min(stated)));
            }
            return Ok(token);
        }
        (408 | 429 | 500.., ..) => return Err(TokenFailure::Busy(responded)),
        (_, _, Some((code, advice))) => format!("{responded} ({code}); {advice}"),
        (200..300, ..) => format!("{responded}, but without an access_token; {CHECK_URL}"),
        (300..400, ..) => format!("{responded}; redirects are not followed, so {CHECK_URL}"),
        (400 | 401 | 403, ..) => format!("{responded}; check the client id, secret and scope"),
        _ => format!("{responded}; {CHECK_URL}"),
    };
    Err(TokenFailure::Permanent(reason))
}

fn escaped(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}
