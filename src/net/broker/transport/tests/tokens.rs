//! Logins with OAuth tokens, whose source runs on a real thread.

use std::assert_matches;
use std::time::{Duration, Instant, SystemTime};

use crossbeam_channel::{Receiver, bounded, unbounded};

use super::script::Step::{self, *};
use super::script::serve;
use crate::config::{ConsumerConfig, SecurityProtocol};
use crate::error::Error;
use crate::net::broker::canceller::Canceller;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::{ProtocolVersion, SimpleConsumerOptions};
use crate::security::OauthToken;
use crate::support::{LIMIT, wait_until};

#[test]
fn a_refused_token_is_acknowledged_and_replaced() {
    let (source, tokens) = unbounded();
    source.send("first").unwrap();
    source.send("second").unwrap();
    let options = with_tokens(tokens);
    let (sender, acknowledged) = bounded(1);
    let refusal = vec![Token("invalid"), Reject("invalid"), Meet(sender)];
    log_in(&options, refusal, Canceller::new()).unwrap_err();
    acknowledged.recv_timeout(LIMIT).unwrap();
    wait_until(LIMIT, "a login", || {
        log_in(&options, vec![Token("")], Canceller::new()).is_ok()
    });
    assert!(source.is_empty(), "the refused token was sent again");
}

#[test]
fn a_stop_ends_the_wait_for_a_token() {
    let (_source, tokens) = unbounded();
    let (sender, reached) = bounded(1);
    let canceller = Canceller::with_reason(move || reached.is_full());
    let began = Instant::now();
    let error = log_in(&with_tokens(tokens), vec![Meet(sender), Receive], canceller).unwrap_err();
    assert_matches!(error, Error::Closed);
    assert!(began.elapsed() < LIMIT / 2);
}

fn with_tokens(tokens: Receiver<&'static str>) -> SimpleConsumerOptions {
    let expiry = SystemTime::now() + Duration::from_hours(1);
    let config = ConsumerConfig::builder()
        .zookeeper_connect("unused")
        .group_id("g")
        .socket_timeout(LIMIT)
        .security_protocol(SecurityProtocol::SaslPlaintext)
        .oauth_token(move || Ok(OauthToken::new(tokens.recv()?).expires_at(expiry)));
    SimpleConsumerOptions::of(&config.build().unwrap()).with_version(ProtocolVersion::V0_10)
}

/// Connects to a new broker, which runs `steps` after the choice of the mechanism.
fn log_in(
    options: &SimpleConsumerOptions,
    steps: Vec<Step>,
    canceller: Canceller,
) -> Result<(), Error> {
    let address = serve([vec![Versions(1), Mechanisms(None)], steps].concat());
    RequestChannel::new(address, options.clone(), canceller).connect()
}
