//! Reads Java's settings for OAUTHBEARER, and requests tokens from the source that they select.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::config::{invalid, mode_warning, read_bounded};
use crate::error::Error;
use crate::security::jaas::JaasLogin;
use crate::security::keys::{LOGIN_HANDLER, OAUTH_EXTENSIONS, TOKEN_URL};
#[cfg(feature = "oauth")]
use crate::security::oauth::client_credentials::ClientCredentials;
use crate::security::oauth::failure::TokenFailure;
use crate::security::oauth::token::{Extensions, OauthToken, TokenCallback, check_extensions};
use crate::security::oauth::unsigned_claims::UnsignedClaims;
use crate::security::properties::Properties;
use crate::security::secret::Secret;
use crate::security::tls_failure::printable;

const PACKAGE: &str = "org.apache.kafka.common.security.";
const UNSIGNED_HANDLER: &str =
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler";

/// Kafka's own values of [`LOGIN_HANDLER`], without [`PACKAGE`].
const LOGIN_HANDLERS: &[&str] = &[
    "authenticator.AbstractLogin$DefaultLoginCallbackHandler",
    "oauthbearer.OAuthBearerLoginCallbackHandler",
    "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
    UNSIGNED_HANDLER,
];

/// Other keys whose class can provide the token, each with the classes that this client replaces.
const CLASSES: [(&str, &[&str]); 3] = [
    (
        "sasl.client.callback.handler.class",
        &["oauthbearer.internals.OAuthBearerSaslClientCallbackHandler"],
    ),
    (
        "sasl.login.class",
        &["oauthbearer.internals.OAuthBearerRefreshingLogin"],
    ),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &[
            "oauthbearer.ClientCredentialsJwtRetriever",
            "oauthbearer.DefaultJwtRetriever",
            "oauthbearer.FileJwtRetriever",
        ],
    ),
];

/// The source of tokens, and the extensions to send with them.
pub(crate) struct OauthLogin {
    source: TokenSource,
    extensions: Extensions,
    /// The first and the longest pause after a failed request.
    pub(super) backoff: RangeInclusive<Duration>,
}

impl OauthLogin {
    pub(in crate::security) fn load(
        properties: &Properties,
        jaas: Option<&JaasLogin>,
    ) -> Result<Self, Error> {
        Self::check_handler(properties)?;
        for key in ["sasl.username", "sasl.password"] {
            properties.reject(key, "sasl.mechanism to PLAIN or SCRAM")?;
        }
        let mut extensions = Extensions::new();
        if let Some(jaas) = jaas {
            jaas.check_module(&["OAuthBearerLoginModule"], "sasl.mechanism OAUTHBEARER")?;
            let options = ["extension_", "unsecuredLoginExtension_"]
                .into_iter()
                .flat_map(|prefix| jaas.options_after(prefix));
            extensions.extend(options.map(|(name, value)| (name.into(), Secret::new(value))));
            check_extensions(&extensions).map_err(|reason| invalid(jaas.key, reason))?;
        }
        let pairs = properties.get(OAUTH_EXTENSIONS).unwrap_or_default();
        for pair in pairs.split(',').filter(|it| !it.trim().is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            extensions.insert(name.trim().into(), Secret::new(value.trim()));
        }
        check_extensions(&extensions).map_err(|reason| invalid(OAUTH_EXTENSIONS, reason))?;
        Ok(Self {
            source: source(properties, jaas)?,
            extensions,
            backoff: properties.millis("sasl.login.retry.backoff.ms", 100)?
                ..=properties.millis("sasl.login.retry.backoff.max.ms", 10_000)?,
        })
    }

    /// Rejects a login that needs Java code. A callback replaces that code.
    pub(in crate::security) fn check_handler(properties: &Properties) -> Result<(), Error> {
        if properties.token_callback.is_some() {
            return Ok(());
        }
        check_class(properties, LOGIN_HANDLER, LOGIN_HANDLERS)
    }

    pub(in crate::security) fn warnings(&self) -> Vec<String> {
        match &self.source {
            TokenSource::File(path) => mode_warning(path).into_iter().collect(),
            TokenSource::Callback(_) => Vec::new(),
            #[cfg(feature = "oauth")]
            TokenSource::Endpoint(credentials) => credentials.endpoint.warnings(),
            TokenSource::Unsigned(_) => vec![format!(
                "tokens without a signature are only for development; set {TOKEN_URL}"
            )],
        }
    }

    /// Returns a new token with all extensions. Can block for a long time.
    pub(super) fn request(&self) -> Result<OauthToken, TokenFailure> {
        let mut token = self.source.request()?;
        for (name, value) in self.extensions.clone() {
            token.extensions.entry(name).or_insert(value);
        }
        Ok(token)
    }

    /// Returns `false` for a file, which another process can replace at any time.
    pub(super) fn reuses_tokens(&self) -> bool {
        !matches!(self.source, TokenSource::File(_))
    }

    pub(super) fn source_name(&self) -> String {
        self.source.name()
    }
}

fn check_class(properties: &Properties, key: &str, known: &[&str]) -> Result<(), Error> {
    let is_known = |class: &str| {
        class
            .strip_prefix(PACKAGE)
            .is_some_and(|name| known.contains(&name))
    };
    match properties.get(key) {
        Some(class) if !class.is_empty() && !is_known(class) => Err(invalid(
            key,
            format!(
                "{class} is Java code, which this client cannot run; remove the key, and for OAUTHBEARER set \
                 {TOKEN_URL} or call ConsumerConfigBuilder::oauth_token"
            ),
        )),
        _ => Ok(()),
    }
}

fn source(properties: &Properties, jaas: Option<&JaasLogin>) -> Result<TokenSource, Error> {
    if let Some(callback) = &properties.token_callback {
        return Ok(TokenSource::Callback(callback.clone()));
    }
    for (key, known) in CLASSES {
        check_class(properties, key, known)?;
    }
    let handler = properties.get(LOGIN_HANDLER).unwrap_or_default();
    let is_unsigned = handler.ends_with(UNSIGNED_HANDLER);
    let url = properties.get(TOKEN_URL).filter(|url| !url.is_empty());
    if let Some(url) = url.filter(|_| !is_unsigned) {
        return match url.split_once(':') {
            Some((scheme, path)) if scheme.eq_ignore_ascii_case("file") => file(path),
            _ => endpoint(url, properties, jaas),
        };
    }
    let jaas = jaas.filter(|_| is_unsigned || handler.is_empty());
    match jaas.map(UnsignedClaims::load).transpose()?.flatten() {
        Some(claims) => Ok(TokenSource::Unsigned(claims)),
        None if is_unsigned => Err(invalid(
            LOGIN_HANDLER,
            "needs the JAAS option unsecuredLoginStringClaim_sub",
        )),
        None => Err(invalid(
            TOKEN_URL,
            "is required for OAUTHBEARER; set it to the `https:` URL of the endpoint, or to `file:PATH`",
        )),
    }
}

/// Converts what follows `file:`. As in Java, `%` has no special meaning.
fn file(rest: &str) -> Result<TokenSource, Error> {
    let path = match rest.strip_prefix("//") {
        Some(rest) => Some(rest.trim_start_matches("localhost")).filter(|it| it.starts_with('/')),
        None => Some(rest).filter(|path| !path.is_empty()),
    };
    path.map(|path| TokenSource::File(PathBuf::from(path)))
        .ok_or_else(|| invalid(TOKEN_URL, "names no local file; use file:/PATH"))
}

#[cfg(feature = "oauth")]
fn endpoint(
    url: &str,
    properties: &Properties,
    jaas: Option<&JaasLogin>,
) -> Result<TokenSource, Error> {
    ClientCredentials::load(url, properties, jaas).map(|it| TokenSource::Endpoint(Box::new(it)))
}

#[cfg(not(feature = "oauth"))]
fn endpoint(_: &str, _: &Properties, _: Option<&JaasLogin>) -> Result<TokenSource, Error> {
    Err(invalid(
        TOKEN_URL,
        "a token endpoint needs the Cargo feature `oauth`; enable it, or use file:PATH",
    ))
}

/// Provides a token on request.
enum TokenSource {
    File(PathBuf),
    Callback(TokenCallback),
    #[cfg(feature = "oauth")]
    Endpoint(Box<ClientCredentials>),
    Unsigned(UnsignedClaims),
}

impl TokenSource {
    /// Returns a checked token. Can block for a long time.
    fn request(&self) -> Result<OauthToken, TokenFailure> {
        let name = self.name();
        let token = match self {
            Self::File(path) => {
                let bytes = read_bounded(path).map(Zeroizing::new).map_err(|error| {
                    TokenFailure::Permanent(format!(
                        "cannot read {name}: {error}; check sasl.oauthbearer.token.endpoint.url"
                    ))
                })?;
                OauthToken::new(String::from_utf8_lossy(&bytes))
            }
            Self::Callback(callback) => callback.call().map_err(|error| {
                TokenFailure::Temporary(format!("{name} failed: {}", printable(&error.to_string())))
            })?,
            #[cfg(feature = "oauth")]
            Self::Endpoint(credentials) => credentials.request()?,
            Self::Unsigned(claims) => claims.token(),
        };
        token.check().map_err(|reason| {
            TokenFailure::Permanent(format!("{name} provided no usable token: {reason}"))
        })?;
        Ok(token)
    }

    /// Returns the name for errors.
    fn name(&self) -> String {
        match self {
            Self::File(path) => format!("the token file `{}`", path.display()),
            Self::Callback(_) => "the token callback".into(),
            #[cfg(feature = "oauth")]
            Self::Endpoint(credentials) => credentials.endpoint.to_string(),
            Self::Unsigned(_) => "the JAAS login".into(),
        }
    }
}
