//! A name has several addresses.

use super::*;
use crate::cluster::address_order::tests::name_of;
use crate::net::fake_broker::{FullPort, closed_port};

#[test]
fn continues_after_any_failure_and_remembers_the_address() {
    use ProtocolVersion::{Probe, V0_8, V0_10};
    let test = |version| {
        let (closing, silent, full) = (closing(), silent(), FullPort::new());
        let working = of_layout(1);
        let failing = [closed_port(), closing.address(), silent.address()];
        let name = name_of(&[&failing[..], &[full.address.clone(), working.address()]].concat());
        fetch(&name, version, Duration::from_secs(5)).unwrap();
        let before = closing.connections() + silent.connections();
        fetch(&name, version, LONG).unwrap();
        assert_eq!(closing.connections() + silent.connections(), before);
    };
    std::thread::scope(|scope| {
        for version in [Probe, V0_8, V0_10] {
            scope.spawn(move || test(version));
        }
    });
}

#[test]
fn the_probe_of_one_address_does_not_apply_to_another() {
    let (new, old) = (of_layout(1), of_layout(0));
    let name = name_of(&[new.address(), old.address()]);
    let consumer = SimpleConsumer::new(name, SimpleConsumerOptions::default()).unwrap();
    consumer.fetch(&FetchRequest::default()).unwrap();
    drop(new);
    consumer.fetch(&FetchRequest::default()).unwrap();
    assert_eq!(requests(&old), [PROBE, (1, 0)]);
}

#[test]
fn a_slow_address_gets_the_time_that_the_others_leave() {
    let slow = builder()
        .on::<ApiVersionsRequest>(|received, stream| {
            if received.before == 0 {
                return ignore_all(stream);
            }
            received.send(stream, &of_2_8());
            Then::Continue
        })
        .start();
    let mut addresses = vec![closed_port(); 40];
    addresses.insert(0, slow.address());
    let mut channel = channel_to(&name_of(&addresses), ProtocolVersion::V0_10, LONG);
    channel.common_version::<FetchRequest>(0..=0).unwrap();
}

#[test]
fn a_refused_address_does_not_hide_the_failure_of_another() {
    for (broker, text) in [
        (closing(), "connection closed"),
        (closing(), "max.connections.per.ip"),
        (silent(), "in time"),
    ] {
        let name = name_of(&[closed_port(), broker.address(), closed_port()]);
        let error = fetch(&name, ProtocolVersion::V0_10, 3 * SHORT).unwrap_err();
        assert!(error.chain().contains(text), "{}", error.chain());
    }
}

#[test]
fn a_closed_probe_names_zookeeper_before_the_login() {
    let server = closing();
    let text = |version| fetch(&server.address(), version, LONG).unwrap_err().chain();
    let probed = text(ProtocolVersion::Probe);
    let causes = [
        "ZooKeeper",
        "SASL_PLAINTEXT or SASL_SSL",
        "max.connections.per.ip",
    ];
    assert!(
        causes.map(|it| probed.find(it).unwrap()).is_sorted(),
        "{probed}"
    );
    assert!(probed.split(' ').count() <= 40, "{probed}");
    // A server whose version is known is a broker.
    assert!(!text(ProtocolVersion::V0_10).contains("ZooKeeper"));
}

/// Sends one fetch, without a retry.
fn fetch(name: &BrokerAddress, version: ProtocolVersion, timeout: Duration) -> Result<(), Error> {
    let mut channel = channel_to(name, version, timeout);
    let version = channel.common_version::<FetchRequest>(crate::protocol::FETCH_BY_NAME)?;
    channel.call(&FetchRequest::default(), version).map(drop)
}

fn channel_to(name: &BrokerAddress, version: ProtocolVersion, timeout: Duration) -> RequestChannel {
    let options = SimpleConsumerOptions {
        broker_version: version,
        socket_timeout: timeout,
        ..SimpleConsumerOptions::default()
    };
    RequestChannel::new(name.clone(), options, Canceller::new())
}

fn of_layout(layout: i16) -> FakeBroker {
    builder()
        .on::<MetadataRequest>(move |received, stream| respond_to_probe(layout, received, stream))
        .respond(|_: ApiVersionsRequest| of_2_8())
        .start()
}

fn closing() -> FakeBroker {
    FakeBrokerBuilder::default().start()
}

fn silent() -> FakeBroker {
    FakeBrokerBuilder::default()
        .on::<MetadataRequest>(|_, stream| ignore_all(stream))
        .on::<ApiVersionsRequest>(|_, stream| ignore_all(stream))
        .start()
}
