//! Lookups of a server's name that take longer than an attempt to connect.

use std::assert_matches;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, unbounded};

use crate::cluster::BrokerAddress;
use crate::cluster::resolver::LookupResult;
use crate::cluster::resolver::tests::name_with;
use crate::support::{Relay, free_port, repeat_after_stall, wait_until};
use crate::zk::error::OpenError;
use crate::zk::lookups::Lookups;
use crate::zk::tests::servers::ServerKind;
use crate::zk::tests::{LIMIT, await_session, config};
use crate::zk::{SessionEvent, ZkClient};

/// An attempt then gets at most 1 s.
const SESSION: Duration = Duration::from_secs(2);
const LOOKUP: Duration = Duration::from_millis(1200);

#[test]
fn slow_lookups_open_and_resume_a_session() {
    repeat_after_stall(|| {
        let mut server = ServerKind::Embedded.start();
        let name = slow_name(server.port()).to_string();
        let (_client, events) = ZkClient::connect(config(&name, SESSION, LIMIT)).unwrap();
        server.restart();
        await_session(&events, SessionEvent::Reconnected);
    });
}

#[test]
fn a_late_result_serves_one_attempt_at_its_own_host() {
    let mut lookups = Lookups::default();
    let mut resolve = |name: &BrokerAddress, time: Duration| {
        async_io::block_on(lookups.resolve(name, Instant::now() + time))
    };
    let hosts = [held_name(), held_name()];
    for (name, _) in &hosts {
        let result = resolve(name, Duration::ZERO);
        assert_matches!(result, Err(OpenError::LateLookup));
    }
    for ((name, started), port) in hosts.iter().zip(10..) {
        let lookup = started.recv_timeout(LIMIT).unwrap();
        lookup.send(local(port)).unwrap();
        assert_eq!(resolve(name, LIMIT).ok(), local(port).ok());
        let result = resolve(name, Duration::ZERO);
        assert_matches!(result, Err(OpenError::LateLookup));
    }
}

#[test]
fn one_stuck_lookup_does_not_block_the_next_attempt() {
    let mut lookups = Lookups::default();
    let (name, started) = held_name();
    assert!(async_io::block_on(lookups.resolve(&name, Instant::now())).is_err());
    let _stuck = started.recv_timeout(LIMIT).unwrap();
    thread::spawn(move || started.recv_timeout(LIMIT).unwrap().send(local(10)));
    let result = async_io::block_on(lookups.resolve(&name, Instant::now() + LIMIT));
    assert_eq!(result.ok(), local(10).ok());
}

#[test]
fn a_connection_discards_the_late_lookups_of_other_hosts() {
    let server = ServerKind::Embedded.start();
    let relay = Relay::start(server.port());
    let old_address = TcpListener::bind("127.0.0.1:0").unwrap();
    old_address.set_nonblocking(true).unwrap();
    let old_port = old_address.local_addr().unwrap().port();
    let (name, started) = held_name();
    let hosts = format!("{name},{}", relay.connect_string());
    let (client, _events) = ZkClient::connect(config(&hosts, SESSION * 3, LIMIT)).unwrap();
    started.try_iter().for_each(drop);
    for _ in 0..2 {
        relay.cut();
        let late = started.recv_timeout(LIMIT).unwrap();
        relay.mend();
        wait_until(LIMIT, "a connection", || client.is_connected());
        late.send(local(old_port)).unwrap();
    }
    assert!(old_address.accept().is_err());
}

#[test]
fn the_error_names_a_late_lookup_and_its_fix() {
    let (name, _started) = held_name();
    let text = failure(&name.to_string(), LOOKUP);
    let advice = "check the name servers, or raise zookeeper.connection.timeout.ms";
    let expected = format!("{name}: host name not resolved in time; {advice}");
    assert!(text.ends_with(&expected), "{text}");
}

#[test]
fn a_late_lookup_hides_no_advice_for_another_host() {
    repeat_after_stall(|| {
        let (name, _started) = held_name();
        let text = failure(&format!("{name},127.0.0.1:{}", free_port()), SESSION);
        let advice = "; check zookeeper.connect and the name servers";
        assert!(text.ends_with(advice), "{text}");
    });
}

#[test]
fn a_late_lookup_hides_no_other_failure() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let cases = [
        (local(free_port()), "refused"),
        (local(silent.local_addr().unwrap().port()), "no response"),
        (Err(io::Error::other("no such name")), "no such name"),
        (Ok(Vec::new()), "host has no address"),
    ];
    thread::scope(|scope| {
        for (result, reason) in cases {
            scope.spawn(move || {
                // The first lookup is slow, and the later ones never end.
                let (name, started) = held_name();
                let client = thread::spawn(move || failure(&name.to_string(), LOOKUP * 4));
                let first = started.recv_timeout(LIMIT).unwrap();
                thread::sleep(LOOKUP);
                first.send(result).unwrap();
                let text = client.join().unwrap();
                assert!(text.contains(reason), "{reason}: {text}");
                assert!(text.ends_with("; check zookeeper.connect"), "{text}");
            });
        }
    });
}

fn local(port: u16) -> LookupResult {
    Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))])
}

fn slow_name(port: u16) -> BrokerAddress {
    name_with(move || {
        thread::sleep(LOOKUP);
        local(port)
    })
}

/// Returns a name, and a channel of its lookups. Each lookup lasts until the test sends its result or drops it.
fn held_name() -> (BrokerAddress, Receiver<Sender<LookupResult>>) {
    let (start, started) = unbounded();
    let name = name_with(move || {
        let (sender, result) = unbounded();
        drop(start.send(sender));
        result.recv().map_err(io::Error::other)?
    });
    (name, started)
}

fn failure(hosts: &str, connection_timeout: Duration) -> String {
    let result = ZkClient::connect(config(hosts, SESSION, connection_timeout));
    result.err().unwrap().chain()
}
