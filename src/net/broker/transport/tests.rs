//! Handshakes and logins with brokers that follow a script.

mod script;
mod sessions;
mod sockets;
mod tokens;

use std::assert_matches;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;

use crate::cluster::address_order::tests::name_of;
use crate::error::ErrorCode::{IllegalSaslState, UnsupportedSaslMechanism};
use crate::net::broker::canceller::Canceller;
use crate::net::broker::transport::{DeadlineSocket, Transport, log_in};
use crate::protocol::{ApiVersionsRequest, MetadataRequest};
use crate::runtime::now;
use crate::support::{LIMIT, security_fixture, wait_until};
use crate::sync::TcpStream;
use crate::tests::simulator::simulate;
use script::Certificate::{Expired, OfStranger, Valid, WrongName};
use script::Step::*;
use script::{Step, channel, channel_at, serve};

const ALERT: &[u8] = b"\x15\x03\x03\x00\x02\x02\x28";
const CORRUPTED_RECORD: &[u8] = b"\x17\x03\x03\x00\x14twenty random bytes.";
const NO_NAME: (&str, &str) = ("ssl.endpoint.identification.algorithm", "");

#[test]
fn each_failure_names_its_cause_and_fix() {
    let certificate = "requires a client certificate that it trusts; set ssl.keystore.location";
    let (requires, probably) = (
        format!("broker {certificate}"),
        format!("probably {certificate}"),
    );
    let (login, tls) = (
        "SASL_PLAINTEXT",
        "this listener requires TLS; set security.protocol to SSL or SASL_SSL",
    );
    #[rustfmt::skip]
    let rows = [
        (login, vec![Versions(1), Mechanisms(Some(UnsupportedSaslMechanism))],
            "broker does not support PLAIN; set sasl.mechanism to SCRAM-SHA-256 or SCRAM-SHA-512"),
        (login, vec![Versions(1), Mechanisms(Some(IllegalSaslState))],
            "this listener does not support SASL; set security.protocol to SSL or PLAINTEXT"),
        (login, vec![Versions(1), Mechanisms(None), Reject("bad\n password")],
            "broker rejected the login of alice (PLAIN): bad password"),
        (login, vec![Versions(0), Mechanisms(None), Receive],
            "closed during the login of alice (PLAIN); the user name or password is probably wrong"),
        (login, vec![Versions(0), Mechanisms(None), Receive, Send(&[0, 1, 0, 1])], "not within 0 to 65536"),
        (login, vec![Receive, Send(ALERT)], tls),
        ("PLAINTEXT", vec![Receive, Send(ALERT)], tls),
        ("PLAINTEXT", vec![Receive],
            "if this listener requires a login, set security.protocol to SASL_PLAINTEXT or SASL_SSL"),
        ("SSL", vec![Receive],
            "if this listener does not use TLS, set security.protocol to PLAINTEXT or SASL_PLAINTEXT"),
        ("SSL", vec![Tls(OfStranger)],
            "certificate is not signed by a CA in ssl.truststore.certificates; set ssl.truststore.location"),
        ("SSL", vec![Tls(WrongName)], "certificate is valid for elsewhere, not for kafka"),
        ("SSL", vec![Tls(Expired)], "certificate has expired"),
        ("SSL", vec![MutualTls], &requires),
        ("SASL_SSL", vec![MutualTls], &requires),
        ("SSL", vec![Tls(Valid), Receive, Send(CORRUPTED_RECORD)], &probably),
        ("SSL", vec![RepeatedHello], &probably),
        ("SSL", vec![Receive, Send(ALERT)], "no common cipher suite; the broker needs Java 8 or later"),
    ];
    for (protocol, steps, expected) in rows {
        println!("protocol {protocol:?}, steps {steps:?}");
        let error = failure(protocol, &[], steps);
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn a_rejected_client_certificate_names_its_dates_and_issuer() {
    let file = security_fixture("test-client.pem");
    for keys in [
        &["ssl.keystore.location"][..],
        &["ssl.certificate.location", "ssl.key.location"],
    ] {
        let properties = Vec::from_iter(keys.iter().map(|key| (*key, file.as_str())));
        let advice = format!(
            "check the dates and the issuer of the certificate in {}",
            keys[0]
        );
        for step in [MutualTls, RepeatedHello] {
            let error = failure("SSL", &properties, vec![step]);
            assert!(error.ends_with(&advice), "{error}");
        }
    }
}

#[test]
fn continues_with_the_next_address_of_a_name() {
    let tls = || vec![Tls(Valid), Versions(1), Versions(1)];
    let login = || vec![Versions(1), Mechanisms(None), Token(""), Versions(1)];
    for (protocol, failing, working) in [
        ("SSL", vec![Receive], tls()),
        ("SSL", vec![Tls(WrongName)], tls()),
        ("SSL", vec![Tls(Valid), Receive], tls()),
        ("SASL_PLAINTEXT", vec![Receive], login()),
        (
            "SASL_SSL",
            vec![Receive],
            [vec![Tls(Valid)], login()].concat(),
        ),
    ] {
        println!("protocol {protocol:?}, failing {failing:?}");
        let name = name_of(&[serve(failing), serve(working)]);
        let mut channel = channel_at(&name, "kafka", protocol, &[], Canceller::new());
        channel.call(&ApiVersionsRequest, 0).unwrap();
    }
}

#[test]
fn a_login_keeps_a_configured_old_version() {
    let steps = vec![Versions(1), Mechanisms(None), Token("")];
    let mut channel = channel("kafka", "SASL_PLAINTEXT", &[], steps, Canceller::new());
    channel.dialer.options.broker_version = crate::net::ProtocolVersion::V0_8;
    channel.connect().unwrap();
    assert_eq!(channel.common_version::<MetadataRequest>(0..=5).unwrap(), 0);
}

#[test]
fn a_wrong_password_goes_to_only_one_address() {
    let rejecting = serve(vec![Versions(1), Mechanisms(None), Reject("wrong")]);
    let accepting = serve(vec![Versions(1), Mechanisms(None), Token(""), Versions(1)]);
    let name = name_of(&[rejecting, accepting]);
    let mut channel = channel_at(&name, "kafka", "SASL_PLAINTEXT", &[], Canceller::new());
    let error = channel.call(&ApiVersionsRequest, 0).unwrap_err();
    assert!(error.is_rejection(), "{error}");
}

#[test]
fn a_refused_token_is_an_error_even_with_code_0() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "hunter2").unwrap();
    let url = format!("file:{}", file.path().display());
    let oauth = [
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.oauthbearer.token.endpoint.url", &url),
    ];
    let refusal = Token("invalid hunter2");
    for last in [
        vec![refusal.clone(), Reject("other")],
        vec![refusal.clone(), Token("")],
        vec![refusal],
        vec![Reject("invalid hunter2")],
    ] {
        let steps = [vec![Versions(1), Mechanisms(None)], last].concat();
        let error = failure("SASL_PLAINTEXT", &oauth, steps);
        assert!(
            error.contains("broker rejected the token: invalid (hidden);"),
            "{error}"
        );
    }
}

/// The rejected certificates have a wrong name too, which must not hide their other fault.
#[test]
fn without_name_verification_the_chain_is_still_verified() {
    let steps = vec![Tls(WrongName), Versions(1), Versions(1)];
    channel("kafka", "SSL", &[NO_NAME], steps, Canceller::new())
        .call(&ApiVersionsRequest, 0)
        .unwrap();
    for (certificate, expected) in [(OfStranger, "not signed"), (Expired, "expired")] {
        assert!(failure("SSL", &[NO_NAME], vec![Tls(certificate)]).contains(expected));
    }
}

#[test]
fn sni_is_the_advertised_name_unless_it_has_an_underscore() {
    for (host, sni) in [("kafka", Some("kafka")), ("kafka_1", None)] {
        let steps = vec![Tls(Valid), ExpectSni(sni), Versions(1), Versions(1)];
        channel(host, "SSL", &[], steps, Canceller::new())
            .call(&ApiVersionsRequest, 0)
            .unwrap();
    }
}

#[test]
fn tickets_are_not_stale_but_a_closed_connection_is() {
    let (sender, reached) = bounded(0);
    let steps = vec![Tls(Valid), Receive, Meet(sender.clone()), Meet(sender)];
    let mut channel = channel("kafka", "SSL", &[], steps, Canceller::new());
    // The response to ApiVersions would take the tickets along.
    channel.dialer.options.broker_version = crate::net::ProtocolVersion::V0_9;
    channel.send(&MetadataRequest::default(), 0).unwrap();
    reached.recv_timeout(LIMIT).unwrap();
    assert!(!channel.is_stale());
    reached.recv_timeout(LIMIT).unwrap();
    wait_until(LIMIT, "a stale connection", || channel.is_stale());
}

/// One fast attempt suffices, because a busy machine can delay any thread.
#[test]
fn cancelling_ends_a_handshake_and_a_login_within_100_ms() {
    for start in [vec![], vec![Tls(Valid), Versions(1), Mechanisms(None)]] {
        wait_until(LIMIT, "a fast cancellation", || {
            let ((sender, reached), canceller) = (bounded(0), Canceller::new());
            let steps = [
                start.clone(),
                vec![Receive, Meet(sender.clone()), Meet(sender)],
            ]
            .concat();
            let mut channel = channel("kafka", "SASL_SSL", &[], steps, canceller.clone());
            let call = thread::spawn(move || channel.call(&ApiVersionsRequest, 0));
            reached.recv_timeout(LIMIT).unwrap();
            let cancelled = Instant::now();
            canceller.cancel();
            assert_matches!(call.join().unwrap(), Err(crate::Error::Closed));
            cancelled.elapsed() < Duration::from_millis(100)
        });
    }
}

/// With a timeout for each step, the client would receive the rejection.
#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn one_timeout_covers_the_handshake_and_the_login() {
    simulate(|| {
        let delay = Duration::from_millis(700);
        let steps = vec![
            Delay(delay),
            Tls(Valid),
            Delay(delay),
            Versions(1),
            Mechanisms(None),
            Reject("late"),
        ];
        let began = now();
        let error = failure("SASL_SSL", &[("socket.timeout.ms", "1000")], steps);
        assert_eq!(now() - began, Duration::from_secs(1));
        assert!(error.contains("in time"), "{error}");
    });
}

/// The broker counts from its side of the login, and closes the connection at a request after the end.
#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn the_lifetime_of_a_login_counts_from_its_request() {
    simulate(|| {
        let address = serve(vec![
            Versions(1),
            Mechanisms(None),
            Delay(Duration::from_secs(1)),
            Lifetime(4_000),
        ]);
        let channel = channel_at(&address, "kafka", "SASL_PLAINTEXT", &[], Canceller::new());
        let options = &channel.dialer.options;
        let credentials = options.security.credentials();
        let login = credentials.login.as_ref().unwrap();
        let began = now();
        let socket = TcpStream::connect(address.to_string()).unwrap();
        let mut transport = Transport::Plain(DeadlineSocket::new(socket.into(), began + LIMIT));
        let (_, renewal) = log_in(
            &mut transport,
            login,
            &address,
            options,
            options.broker_version,
        )
        .unwrap();
        assert!(renewal.unwrap() < began + Duration::from_secs(4));
    });
}

fn failure(protocol: &str, properties: &[(&str, &str)], steps: Vec<Step>) -> String {
    channel("kafka", protocol, properties, steps, Canceller::new())
        .call(&MetadataRequest::default(), 0)
        .unwrap_err()
        .chain()
}
