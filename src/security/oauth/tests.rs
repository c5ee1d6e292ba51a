//! Tests of the settings and sources of tokens, without brokers.

pub(crate) mod samples;
mod schedule;

use std::assert_matches;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use crossbeam_channel::bounded;

use super::client_credentials::token_of;
use super::http_response::HttpResponse;
use super::{OauthToken, TokenFailure};
use crate::config::{ConsumerConfig, ConsumerConfigBuilder};
use crate::net::fake_broker::closed_port;
use crate::security::keys::{LOGIN_HANDLER, TOKEN_URL};
use crate::security::{Login, Security};
use crate::support::{CLIENT_SECRET, LIMIT, OAUTH_PACKAGE, Relay, TokenEndpoint, security_fixture};

const JAAS: &str = "sasl.jaas.config";
const HOUR: Duration = Duration::from_hours(1);

#[test]
fn connections_share_one_token_of_the_endpoint() {
    let endpoint = TokenEndpoint::start(HOUR);
    let security = security(client(&endpoint, "scope='a b' extension_pool=one"));
    let messages = thread::scope(|scope| {
        let logins = [(); 4].map(|()| scope.spawn(|| message(&security)));
        logins.map(|login| login.join().unwrap())
    });
    security.reload();
    let expected = format!("n,,|auth=Bearer {}|pool=one||", endpoint.tokens()[0]);
    assert_eq!(messages, [&expected; 4].map(String::as_str));
    assert_eq!(message(&security), expected);
    let [request] = &endpoint.requests()[..] else {
        panic!("{:?}", endpoint.requests())
    };
    assert!(request.starts_with("POST /token HTTP/1.1\r\n"));
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a%20b"));
}

#[test]
fn keys_override_the_options_of_the_jaas_login() {
    let endpoint = TokenEndpoint::start(HOUR);
    let config = client(&endpoint, "scope=old").properties([
        ("sasl.oauthbearer.client.credentials.client.id", "a:b"),
        ("sasl.oauthbearer.client.credentials.client.secret", "c+d"),
        ("sasl.oauthbearer.header.urlencode", "true"),
        ("sasl.oauthbearer.scope", "new"),
    ]);
    let failure = token(&security(config)).unwrap_err();
    assert_matches!(&failure, TokenFailure::Permanent(it) if it.contains("401 (invalid_client); check"));
    let request = &endpoint.requests()[0];
    assert!(request.contains(&STANDARD.encode("a%3Ab:c%2Bd")) && request.ends_with("scope=new"));
}

#[test]
fn the_oidc_keys_of_librdkafka_work() {
    let endpoint = TokenEndpoint::start(HOUR);
    let config = client(&endpoint, "").set("sasl.oauthbearer.method", "oidc");
    let extended = config
        .clone()
        .set("sasl.oauthbearer.extensions", "a=1=2, b=3");
    assert!(message(&security(extended)).ends_with("|a=1=2|b=3||"));
    let other = config.properties([
        ("sasl.oauthbearer.client.id", "a"),
        ("sasl.oauthbearer.client.secret", "b"),
    ]);
    token(&security(other)).unwrap_err();
    assert!(endpoint.requests()[1].contains(&STANDARD.encode("a:b")));
}

#[test]
fn invalid_settings_are_errors_with_advice() {
    let url = |url: &str| vec![(TOKEN_URL, url.to_owned())];
    let with = |key, value: &str| [url("http://127.0.0.1/"), vec![(key, value.into())]].concat();
    let options = |text| with(JAAS, &format!("OAuthBearerLoginModule required {text};"));
    #[rustfmt::skip]
    let rows = [
        (vec![], "is required for OAUTHBEARER"),
        (url("hunter2"), "is neither https://"),
        (url("localhost:14293"), "on loopback, http://localhost:PORT/PATH works"),
        (url("localhost:14293/token"), "on loopback, http://localhost:PORT/PATH works"),
        (url("ftp://127.0.0.1/hunter2"), "is neither https://"),
        (url("https://127.0.0.1:99999/"), "is neither https://"),
        (url("https://a:hunter2@127.0.0.1/"), "must not contain a user"),
        (url("http://provider.invalid/?hunter2"), "unencrypted to another host; use https"),
        (url("file://provider.invalid/token"), "names no local file"),
        (url("http://127.0.0.1/"), "unless the JAAS login has clientId"),
        ([options("ssl.truststore.location=missing"), url("https://127.0.0.1/")].concat(),
            "the JAAS option ssl.truststore.location"),
        (options("extension_auth=hunter2"), "name of an extension"),
        (options("extension_a='hunter2\x01'"), "value of an extension"),
        (with(JAAS, "PlainLoginModule required password=hunter2;"), "needs OAuthBearerLoginModule"),
        (with("sasl.password", "hunter2"), "has no effect"),
        (with("sasl.login.read.timeout.ms", "soon"), "milliseconds"),
        (with(LOGIN_HANDLER, "com.example.OAuthBearerLoginCallbackHandler"), "is Java code"),
        (with("sasl.client.callback.handler.class", "com.example.Handler"), "is Java code"),
        (with("sasl.oauthbearer.jwt.retriever.class", "com.example.Retriever"), "is Java code"),
        (with("sasl.oauthbearer.assertion.private.key.passphrase", "hunter2"), "assertions are not supported"),
        ([with("sasl.mechanism", "PLAIN"), with(JAAS, "PlainLoginModule required;"), with(LOGIN_HANDLER, "Mine")].concat(), "is Java code"),
    ];
    for (properties, expected) in rows {
        let error = base().properties(properties).build().unwrap_err().chain();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{expected}: {error}"
        );
    }
    let unused = base().oauth_token(|| Ok(OauthToken::new("a")));
    let error = unused
        .set("sasl.mechanism", "PLAIN")
        .set("sasl.username", "a")
        .set("sasl.password", "b")
        .build();
    assert!(error.unwrap_err().chain().contains("must be OAUTHBEARER"));
    for key in [
        "client.credentials.client.secret",
        "assertion.private.key.passphrase",
    ] {
        assert!(ConsumerConfigBuilder::is_secret(&format!(
            "sasl.oauthbearer.{key}"
        )));
    }
}

#[test]
fn kafkas_own_handlers_provide_tokens() {
    let endpoint = TokenEndpoint::start(HOUR);
    for class in ["", "secured."] {
        let class = format!("{OAUTH_PACKAGE}.{class}OAuthBearerLoginCallbackHandler");
        token(&security(client(&endpoint, "").set(LOGIN_HANDLER, class))).unwrap();
    }
    let login = "OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=a unsecuredLoginNumberClaim_n=1.5 \
                 unsecuredLoginListClaim_scope=',b,c' unsecuredLoginExtension_d=e;";
    let message = message(&security(base().set(JAAS, login)));
    let claims = URL_SAFE_NO_PAD.decode(message.split('.').nth(1).unwrap());
    assert!(
        claims
            .unwrap()
            .starts_with(br#"{"sub":"a","n":1.5,"scope":["b","c"],"iat":"#)
    );
    assert!(message.ends_with(".|d=e||"));
}

#[test]
fn the_endpoint_needs_its_own_ca_and_its_name() {
    let (endpoint, other) = (
        TokenEndpoint::start(HOUR),
        TokenEndpoint::start_as("elsewhere", HOUR),
    );
    let for_brokers = client(&endpoint, "")
        .set(JAAS, other.jaas(""))
        .set("security.protocol", "SASL_SSL")
        .set("ssl.truststore.location", endpoint.file("ca.pem"));
    let stranger = format!(
        "ssl.truststore.location='{}'",
        security_fixture("test-ca.pem")
    );
    for (config, expected) in [
        (for_brokers, "set the JAAS option ssl.truststore.location"),
        (client(&endpoint, &stranger), "not signed by a CA"),
        (client(&other, ""), "not for 127.0.0.1"),
        (
            client(&other, "ssl.endpoint.identification.algorithm=''"),
            "not for 127.0.0.1",
        ),
        (
            client(&other, "ssl.hostnameVerification=false"),
            "not for 127.0.0.1",
        ),
    ] {
        let failure = token(&security(config)).unwrap_err();
        assert_matches!(&failure, TokenFailure::Permanent(it) if it.contains(expected));
    }
    assert!(endpoint.requests().is_empty() && other.requests().is_empty());
}

#[test]
fn failures_of_the_endpoint_quote_no_secret() {
    let endpoint = TokenEndpoint::start(HOUR);
    let huge = format!("200 -\r\n\r\n{}", "hunter2".repeat(40_000));
    #[rustfmt::skip]
    let rows = [
        ("400 -\r\n\r\n{\"error\":\"invalid_scope\",\"error_description\":\"hunter2\"}", "check sasl.oauthbearer.scope"),
        ("401 hunter2\r\n\r\n{\"error\":\"hunter2\"}", "401; check the client id"),
        ("302 -\r\nLocation: /hunter2\r\n\r\n", "redirects are not followed"),
        ("404 -\r\n\r\n{\"access_token\":\"hunter2\"}", "404; check sasl.oauthbearer.token.endpoint.url"),
        ("200 -\r\n\r\nhunter2", "without an access_token"),
        ("200 -\r\n\r\n{\"access_token\":\"hunter2\\u0001a=b\"}", "must contain only"),
        ("200 -\r\nContent-Length: 99\r\n\r\n{\"access_token\":\"hunter2\"}", "closed too early"),
        ("hunter2\r\n\r\n", "not valid HTTP"),
        ("503 -\r\n\r\nhunter2", "status 503"),
        (&huge, "too large"),
    ];
    for (response, expected) in rows {
        endpoint.respond_with(&[format!("HTTP/1.1 {response}").as_str(); 3]);
        let config = client(&endpoint, "")
            .set(TOKEN_URL, endpoint.url() + "?key=hunter2")
            .set("sasl.login.retry.backoff.max.ms", "1");
        let failure = format!("{:?}", token(&security(config)).unwrap_err());
        let has_secret = failure.contains("hunter2") || failure.contains(CLIENT_SECRET);
        assert!(
            failure.contains(expected) && !has_secret,
            "{expected}: {failure}"
        );
    }
}

#[test]
fn a_login_outlasts_a_busy_endpoint() {
    let endpoint = TokenEndpoint::start(HOUR);
    // The first two failures would be retried for any temporary cause.
    let responses = [503, 503, 408, 429, 500].map(|it| format!("HTTP/1.1 {it} -\r\n\r\n"));
    endpoint.respond_with(&responses.each_ref().map(String::as_str));
    token(&security(client(&endpoint, ""))).unwrap();
    assert_eq!(endpoint.requests().len(), 6);
}

#[test]
fn a_refused_connection_or_failed_callback_is_not_busy() {
    let refused = base()
        .set(TOKEN_URL, format!("http://{}", closed_port()))
        .set(
            JAAS,
            "OAuthBearerLoginModule required clientId=a clientSecret=b;",
        );
    for config in [refused, base().oauth_token(|| Err("status 503".into()))] {
        let failure = token(&security(config)).unwrap_err();
        assert_matches!(failure, TokenFailure::Temporary(_));
    }
}

#[test]
fn a_slow_endpoint_serves_a_later_login() {
    let endpoint = TokenEndpoint::start(HOUR);
    let url: http::Uri = endpoint.url().parse().unwrap();
    let relay = Relay::start(url.port_u16().unwrap());
    let url = format!("https://{}/token", relay.connect_string());
    let security = security(client(&endpoint, "").set(TOKEN_URL, url));
    relay.stall(true);
    for _ in 0..3 {
        token_within(&security, Duration::from_millis(50), false).unwrap_err();
    }
    relay.stall(false);
    token(&security).unwrap();
    assert_eq!(endpoint.requests().len(), 1);
}

#[test]
fn a_silent_endpoint_fails_at_the_read_timeout() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = base()
        .set(
            TOKEN_URL,
            format!("http://{}", silent.local_addr().unwrap()),
        )
        .set(
            JAAS,
            "OAuthBearerLoginModule required clientId=a clientSecret=b;",
        )
        .set("sasl.login.read.timeout.ms", "10");
    let failure = token(&security(config)).unwrap_err();
    assert_matches!(failure, TokenFailure::Temporary(it) if it.contains("read.timeout.ms"));
}

#[test]
fn a_response_is_complete_only_with_its_last_part() {
    for (response, unneeded) in [(samples::SIZED, 0), (samples::CHUNKED, 2)] {
        let needed = response.len() - unneeded;
        for end in 0..=response.len() {
            let parsed = HttpResponse::parse(&response.as_bytes()[..end], false).unwrap();
            let body = parsed.map(|it| String::from_utf8(it.body.to_vec()).unwrap());
            let expected = r#"{"access_token":"a","expires_in":60}"#;
            assert_eq!(
                body.as_deref(),
                (end >= needed).then_some(expected),
                "{end}"
            );
        }
    }
}

/// The clock of this host is at 1,000 s.
#[test]
fn the_earlier_expiry_counts_unless_the_claim_has_passed() {
    let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    for (claims, expires_in, expected) in [
        (r#"{"exp":1050}"#, "60", Some(1050)),
        (r#"{"exp":9000}"#, "60", Some(1060)),
        (r#"{"exp":900}"#, "\"60\"", Some(1060)),
        (r#"{"exp":1050}"#, "null", Some(1050)),
        ("opaque", "60", Some(1060)),
        (r#"{"exp":1e300}"#, "-1", None),
    ] {
        println!("claims {claims:?}, expires_in {expires_in:?}");
        let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims));
        let body = format!(r#"{{"access_token":"{token}","expires_in":{expires_in}}}"#);
        let response = HttpResponse {
            status: 200,
            body: body.into_bytes().into(),
        };
        let expiry = token_of(&response, "", at(1000)).unwrap().expiry;
        assert_eq!(expiry, expected.map(at), "{claims}");
    }
}

#[test]
fn each_login_reads_the_file_and_survives_its_rotation() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let long_lived = format!("a.{}.c", URL_SAFE_NO_PAD.encode(r#"{"exp":9e9}"#));
    for scheme in ["file:", "file://", "file://localhost"] {
        let security =
            security(base().set(TOKEN_URL, format!("{scheme}{}", file.path().display())));
        for (content, expected) in [
            (&*long_lived, &*long_lived),
            ("new\r\n", "new"),
            ("", "new"),
        ] {
            fs::write(&file, content).unwrap();
            assert_eq!(message(&security), format!("n,,|auth=Bearer {expected}||"));
        }
        security.token().refused(&token(&security).unwrap());
        assert!(
            token(&security)
                .unwrap_err()
                .reason()
                .contains("the token is empty")
        );
    }
}

#[test]
fn the_error_for_aws_msk_iam_leads_to_the_callback() {
    let mut config = base().properties([
        ("sasl.mechanism", "AWS_MSK_IAM"),
        (
            JAAS,
            "software.amazon.msk.auth.iam.IAMLoginModule required;",
        ),
        (
            "sasl.client.callback.handler.class",
            "software.amazon.msk.auth.iam.IAMClientCallbackHandler",
        ),
    ]);
    let error = config.clone().build().unwrap_err().chain();
    let advice = "remove the JAAS login, and pass a signed token through \
                  ConsumerConfigBuilder::oauth_token, but kzc cannot";
    assert!(error.contains(advice), "{error}");
    config.remove(JAAS);
    let security = security(config.oauth_token(|| Ok(OauthToken::new("signed"))));
    assert_eq!(message(&security), "n,,|auth=Bearer signed||");
}

#[test]
fn the_callback_runs_again_only_after_a_refusal() {
    let calls = AtomicUsize::new(0);
    let config = base()
        .set(LOGIN_HANDLER, "com.example.Replaced")
        .set(
            JAAS,
            "OAuthBearerLoginModule required extension_a=jaas extension_b=jaas;",
        )
        .oauth_token(move || {
            let token = OauthToken::new(calls.fetch_add(1, Ordering::SeqCst).to_string());
            Ok(token
                .expires_at(SystemTime::now() + HOUR)
                .extension("a", "own"))
        });
    let security = security(config);
    let first = token(&security).unwrap();
    assert_eq!(message(&security), "n,,|auth=Bearer 0|a=own|b=jaas||");
    for _ in 0..2 {
        security.token().refused(&first);
        assert_eq!(message(&security), "n,,|auth=Bearer 1|a=own|b=jaas||");
    }
}

#[test]
pub(crate) fn a_callback_that_fails_panics_or_hangs_is_an_error() {
    let reason = |config| token(&security(config)).unwrap_err().reason().to_owned();
    assert!(reason(base().oauth_token(|| Err("no key".into()))).ends_with("failed: no key"));
    assert!(reason(base().oauth_token(|| panic!("on purpose"))).ends_with("it panicked"));
    let (_release, released) = bounded::<OauthToken>(0);
    let security = security(base().oauth_token(move || Ok(released.recv()?)));
    for (wait, is_cancelled) in [(Duration::ZERO, false), (HOUR, true)] {
        let failure = token_within(&security, wait, is_cancelled).unwrap_err();
        assert!(failure.reason().ends_with("no token in time"));
    }
}

#[test]
fn debug_output_and_refusals_hide_the_token() {
    let token = OauthToken::new("header-hunter2.claims-hunter2.").extension("a", "value-hunter2");
    let rejection =
        token.hide_in("claims-hunter2 of header-hunter2.claims-hunter2. with value-hunter2");
    let text = format!("{token:?} {rejection}");
    assert!(
        !text.contains("hunter2") && token.advice().contains("audience"),
        "{text}"
    );
    assert!(
        token
            .expires_at(SystemTime::UNIX_EPOCH)
            .advice()
            .contains("it expired")
    );
}

fn base() -> ConsumerConfigBuilder {
    ConsumerConfig::builder()
        .zookeeper_connect("unused")
        .group_id("g")
        .set("security.protocol", "SASL_PLAINTEXT")
        .set("sasl.mechanism", "OAUTHBEARER")
        .set("sasl.login.retry.backoff.ms", "1")
}

fn client(endpoint: &TokenEndpoint, options: &str) -> ConsumerConfigBuilder {
    base()
        .set(TOKEN_URL, endpoint.url())
        .set(JAAS, endpoint.jaas(options))
}

fn security(config: ConsumerConfigBuilder) -> Security {
    config.build().unwrap().security().clone()
}

fn token(security: &Security) -> Result<Arc<OauthToken>, TokenFailure> {
    token_within(security, LIMIT, false)
}

fn token_within(
    security: &Security,
    wait: Duration,
    is_cancelled: bool,
) -> Result<Arc<OauthToken>, TokenFailure> {
    let Some(Login::Oauth(login)) = &security.credentials().login else {
        panic!("another mechanism")
    };
    security
        .token()
        .get(login, Instant::now() + wait, || is_cancelled)
}

/// Returns the message of a login, with `|` as its separator.
fn message(security: &Security) -> String {
    let message = String::from_utf8(token(security).unwrap().message());
    message.unwrap().replace('\x01', "|")
}
