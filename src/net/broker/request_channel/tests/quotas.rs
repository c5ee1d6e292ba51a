//! The request after a response with a throttle time.

use std::assert_matches;

use super::*;
use crate::support::wait_until;

const HOUR: Duration = Duration::from_hours(1);

/// A broker of 2.8, and one of 1.1.
const MUTING: i16 = 12;
const DELAYING: i16 = 7;

/// Starts a broker with this highest version of Fetch, whose first response to Metadata has a throttle time.
fn throttling(highest_fetch: i16, time: Duration) -> FakeBroker {
    builder()
        .respond(move |_: ApiVersionsRequest| serving(&[(3, 0, 5), (1, 0, highest_fetch)]))
        .on::<MetadataRequest>(move |received, stream| {
            let response = MetadataResponse {
                throttle_time: (received.before == 0).then_some(time),
                ..MetadataResponse::default()
            };
            received.send(stream, &response);
            Then::Continue
        })
        .start()
}

/// Returns a channel that has received the throttle time.
fn throttled(broker: &FakeBroker) -> RequestChannel {
    let options = SimpleConsumerOptions {
        broker_version: ProtocolVersion::V0_10,
        socket_timeout: LONG,
        ..SimpleConsumerOptions::default()
    };
    let mut channel = RequestChannel::new(broker.address(), options, Canceller::new());
    let version = channel.common_version::<MetadataRequest>(4..=4).unwrap();
    channel.call(&MetadataRequest::default(), version).unwrap();
    channel
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn request_waits_for_the_throttle_time() {
    simulate(|| {
        let (broker, began) = (throttling(MUTING, SHORT), now());
        let mut channel = throttled(&broker);
        let deadline = channel.send(&FetchRequest::default(), 4).unwrap();
        assert_eq!((now() - began, deadline - began), (SHORT, SHORT + LONG));
        assert_eq!(channel.dialer.silence.take_throttle_time(), Some(SHORT));
        assert_eq!(channel.dialer.silence.take_throttle_time(), None);
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn delay_of_an_old_broker_only_extends_the_deadline() {
    simulate(|| {
        let (broker, began) = (throttling(DELAYING, HOUR), now());
        let mut channel = throttled(&broker);
        channel.dialer.silence.start(Duration::ZERO);
        let deadline = channel.send(&FetchRequest::default(), 4).unwrap();
        assert_eq!(deadline - began, HOUR + LONG);
        assert_eq!(channel.dialer.silence.elapsed(), Duration::ZERO);
    });
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn cancelling_ends_the_wait() {
    simulate(|| {
        let broker = throttling(MUTING, HOUR);
        let mut channel = throttled(&broker);
        let (canceller, silence) = (
            channel.dialer.canceller.clone(),
            channel.dialer.silence.clone(),
        );
        silence.start(Duration::ZERO);
        let sending = spawn(move || channel.send(&FetchRequest::default(), 4));
        wait_until(LONG, "the wait", || silence.elapsed().is_zero());
        canceller.cancel();
        assert_matches!(sending.join().unwrap(), Err(Error::Closed));
        assert_eq!(requests(&broker), [API_VERSIONS, (3, 4)]);
    });
}

#[test]
fn closed_connection_ends_the_wait() {
    let broker = throttling(MUTING, HOUR);
    let mut channel = throttled(&broker);
    broker.hang_up();
    channel.await_quota();
    assert!(channel.is_stale());
}
