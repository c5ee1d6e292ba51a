//! The versions that each broker receives.

mod addresses;
mod harness;
mod quotas;
mod unread_bodies;

use std::assert_matches;
use std::io::{Read, Write};

use super::*;
use crate::cluster::TopicPartition;
use crate::error::ErrorCode;
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::fake_broker::{FakeBroker, FakeBrokerBuilder, Received, Then};
use crate::net::{ProtocolVersion, SimpleConsumer};
use crate::protocol::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FetchRequest, FetchResponse,
    ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse, OffsetTime,
    PartitionOffsets, TopicMetadata, response_frame,
};
use crate::runtime::TcpStream;
use crate::runtime::{now, spawn};
use crate::tests::simulator::simulate;

use harness::*;

#[test]
fn never_sends_api_versions_to_0_8_and_0_9() {
    let cases = [
        (ProtocolVersion::V0_8, [(1, 0), (2, 0), (3, 0)]),
        (ProtocolVersion::V0_9, [(1, 1), (2, 0), (3, 0)]),
    ];
    for (version, expected) in cases {
        let broker = builder().start();
        let consumer = consumer_of(&broker, version, LONG);
        send_all(&consumer).unwrap();
        broker.hang_up();
        send_all(&consumer).unwrap();
        assert_eq!(requests(&broker), [expected, expected].concat());
    }
}

#[test]
fn sends_api_versions_first_on_each_connection() {
    let broker = builder().respond(|_: ApiVersionsRequest| of_2_8()).start();
    let consumer = consumer_of(&broker, ProtocolVersion::V0_10, LONG);
    let expected = [API_VERSIONS, (1, 11), (2, 5), (3, 10)];
    send_all(&consumer).unwrap();
    assert_eq!(requests(&broker), expected);
    broker.hang_up();
    send_all(&consumer).unwrap();
    assert_eq!(requests(&broker), [expected, expected].concat());
}

#[test]
fn uses_new_versions_after_broker_upgrade() {
    let broker = builder()
        .on::<ApiVersionsRequest>(|received, stream| {
            let most = if received.before == 0 { 3 } else { 7 };
            let response = serving(&[(1, 0, most), (2, 0, 1), (3, 0, 1)]);
            received.send(stream, &response);
            Then::Continue
        })
        .start();
    let consumer = consumer_of(&broker, ProtocolVersion::V0_10, LONG);
    for most in [3, 7] {
        consumer.fetch(&FetchRequest::default()).unwrap();
        assert_eq!(requests(&broker).last(), Some(&(1, most)));
        broker.hang_up();
    }
}

#[test]
fn unsupported_version_fails_without_a_request() {
    let versions = |_: ApiVersionsRequest| serving(&[(1, 12, 18), (2, 1, 11)]);
    let broker = builder().respond(versions).start();
    let consumer = consumer_of(&broker, ProtocolVersion::V0_10, LONG);
    let error = consumer.fetch(&FetchRequest::default()).unwrap_err();
    let address = broker.address();
    let text = format!("broker {address} supports Fetch v12-v18, this client supports v0-v11");
    assert_eq!(error.to_string(), text);
    let error = consumer.topic_metadata(&[]).unwrap_err();
    let text = format!("broker {address} does not support Metadata, this client supports v0-v10");
    assert_eq!(error.to_string(), text);
    assert_eq!(requests(&broker), [API_VERSIONS], "no version is tried");
}

#[test]
fn reconnects_after_failed_api_versions() {
    let broker = builder()
        .on::<ApiVersionsRequest>(|received, stream| {
            let response = match received.before {
                0 => ApiVersionsResponse {
                    error: Some(ErrorCode::UnsupportedVersion),
                    ..ApiVersionsResponse::default()
                },
                _ => of_2_8(),
            };
            received.send(stream, &response);
            Then::Continue
        })
        .start();
    let consumer = consumer_of(&broker, ProtocolVersion::V0_10, LONG);
    let error = send_all(&consumer).unwrap_err();
    assert_matches!(error, Error::Refused { .. });
    send_all(&consumer).unwrap();
    assert_eq!(broker.connections(), 2);
}

#[test]
fn only_brokers_from_0_10_receive_api_versions() {
    let cases = [(0, &[(1, 0)][..]), (1, &[API_VERSIONS, (1, 11)])];
    for (layout, expected) in cases {
        let broker = builder()
            .on::<MetadataRequest>(move |received, stream| {
                respond_to_probe(layout, received, stream)
            })
            .respond(|_: ApiVersionsRequest| of_2_8())
            .start();
        let consumer = consumer_of(&broker, ProtocolVersion::Probe, LONG);
        for _ in 0..2 {
            consumer.fetch(&FetchRequest::default()).unwrap();
            broker.hang_up();
        }
        // The result of the probe holds for later connections, too.
        assert_eq!(requests(&broker), [&[PROBE], expected, expected].concat());
    }
}

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn a_probe_without_a_response_decides_nothing() {
    simulate(|| {
        let broker = builder()
            .on::<MetadataRequest>(|received, stream| match received.before {
                0 | 1 => ignore_all(stream),
                _ => respond_to_probe(1, received, stream),
            })
            .respond(|_: ApiVersionsRequest| of_2_8())
            .start();
        let consumer = consumer_of(&broker, ProtocolVersion::Probe, SHORT);
        let error = consumer.fetch(&FetchRequest::default()).unwrap_err();
        assert_matches!(error, Error::Broker { .. });
        assert!(!error.chain().contains("TLS"), "{}", error.chain());
        consumer.fetch(&FetchRequest::default()).unwrap();
        assert_eq!(requests(&broker).last(), Some(&(1, 11)));
    });
}

#[test]
fn reports_a_listener_that_requires_tls_or_sasl() {
    type Refusal = fn(&Received, &mut TcpStream) -> Then;
    let refusals: [Refusal; 3] = [
        |_, _| Then::HangUp,
        |_, _| Then::Reset,
        |_, stream| {
            // The alert "unexpected_message" of TLS 1.2.
            stream.write_all(&[0x15, 3, 3, 0, 2, 2, 10]).unwrap();
            Then::HangUp
        },
    ];
    for refusal in refusals {
        let broker = FakeBroker::handling::<MetadataRequest>(refusal);
        let consumer = consumer_of(&broker, ProtocolVersion::Probe, LONG);
        let error = consumer.fetch(&FetchRequest::default()).unwrap_err();
        let text = error.chain();
        assert!(text.contains(&broker.address().to_string()), "{text}");
        assert!(text.contains("set security.protocol to"), "{text}");
    }
}

#[test]
fn a_probe_is_repeated_if_the_first_request_has_no_response() {
    // The broker was upgraded from 0.9 to 2.8 after the first probe.
    let broker = builder()
        .on::<MetadataRequest>(|received, stream| {
            let layout = if received.before == 0 { 0 } else { 1 };
            respond_to_probe(layout, received, stream)
        })
        .respond(|_: ApiVersionsRequest| of_2_8())
        .on::<FetchRequest>(|received, stream| match received.before {
            0 => Then::HangUp,
            _ => {
                received.send(stream, &FetchResponse::default());
                Then::Continue
            }
        })
        .start();
    let consumer = consumer_of(&broker, ProtocolVersion::Probe, LONG);
    consumer.fetch(&FetchRequest::default()).unwrap();
    assert_eq!(requests(&broker).last(), Some(&(1, 11)));
}

#[test]
fn probes_again_after_invalid_response() {
    let broker = builder()
        .on::<MetadataRequest>(|received, stream| respond_to_probe(1, received, stream))
        .respond(|_: ApiVersionsRequest| of_2_8())
        .on::<FetchRequest>(|received, stream| {
            let mut frame = received.frame(&FetchResponse::default());
            if received.before == 1 {
                // An impossible number of topics.
                let count = frame.len() - 4;
                frame[count..].fill(0x7f);
            }
            stream.write_all(&frame).unwrap();
            Then::Continue
        })
        .start();
    let consumer = consumer_of(&broker, ProtocolVersion::Probe, LONG);
    for _ in 0..2 {
        consumer.fetch(&FetchRequest::default()).unwrap();
    }
    let probes = requests(&broker).into_iter().filter(|it| *it == PROBE);
    assert_eq!((probes.count(), broker.connections()), (2, 2));
}

#[test]
fn close_ends_a_probe() {
    let broker = builder()
        .on::<MetadataRequest>(|_, stream| ignore_all(stream))
        .start();
    let consumer = consumer_of(&broker, ProtocolVersion::Probe, LONG);
    std::thread::scope(|scope| {
        let fetching = scope.spawn(|| consumer.fetch(&FetchRequest::default()));
        let deadline = Instant::now() + LONG;
        while broker.received().is_empty() {
            assert!(Instant::now() < deadline, "the probe never starts");
            std::thread::yield_now();
        }
        consumer.close();
        let error = fetching.join().unwrap().unwrap_err();
        assert_matches!(error, Error::Closed);
    });
}

#[test]
fn the_check_of_the_cluster_survives_a_downgrade() {
    let broker = FakeBrokerBuilder::default()
        .on::<ApiVersionsRequest>(|received, stream| {
            let most = if received.before < 2 { 9 } else { 4 };
            received.send(stream, &serving(&[(3, 0, most), (1, 0, 11)]));
            Then::Continue
        })
        .respond(|_: MetadataRequest| MetadataResponse::default())
        .respond(|_: FetchRequest| FetchResponse::default())
        .start();
    let cluster = ClusterIdentity::default();
    cluster.learn(Some("home"));
    let versions = [0; 4].map(|_| {
        let consumer = consumer_of(&broker, ProtocolVersion::V0_10, LONG).within(cluster.clone());
        consumer.fetch(&FetchRequest::default()).unwrap();
        requests(&broker)
            .into_iter()
            .rfind(|it| it.0 == 3)
            .map(|it| it.1)
    });
    assert_eq!(versions, [9, 9, 4, 4].map(Some));
    assert_eq!(broker.connections(), 4);
}
