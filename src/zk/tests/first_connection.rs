//! Faults before the first session, and during the check of its chroot.

use std::assert_matches;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::support::repeat_after_stall;
use crate::zk::ZkClient;
use crate::zk::tests::SOON;
use crate::zk::tests::scripted_servers::{Action::*, NO_AUTH, Operation::*, ScriptedServers};

#[test]
fn a_closed_connection_is_retried_after_a_pause() {
    let servers = ScriptedServers::start(1);
    servers.in_order(&[(NewSession, Close)]);
    let (_client, events) = ZkClient::connect(servers.config()).unwrap();
    assert!(servers.pauses(NewSession)[0] >= Duration::from_millis(100));
    assert_eq!(events.try_recv().ok(), None);
}

#[test]
fn a_web_server_in_the_list_does_not_end_the_attempts() {
    let servers = ScriptedServers::start(2);
    servers.in_order(&[
        (NewSession, Close),
        (Probe, Respond(b"HTTP/1.1 400")),
        (NewSession, Close),
    ]);
    ZkClient::connect(servers.config()).unwrap();
}

#[test]
fn the_connection_timeout_limits_each_step() {
    for (step, rules) in [
        ("handshake", &[(NewSession, Silence)][..]),
        ("diagnosis", &[(NewSession, Close), (Probe, Silence)]),
        ("chroot", &[(Exists, Silence)]),
    ] {
        let servers = ScriptedServers::start(1);
        servers.always(rules);
        let mut config = servers.config();
        config.connection_timeout = Duration::from_millis(200);
        let began = Instant::now();
        let error = ZkClient::connect(config).err().unwrap().chain();
        assert!(error.contains("within 200 ms"), "{step}: {error}");
        assert!(began.elapsed() < SOON, "{step}");
    }
}

#[test]
fn a_timeout_does_not_replace_a_known_cause() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        servers.in_order(&[(NewSession, Close), (NewSession, Silence), (Probe, Silence)]);
        let mut config = servers.config();
        config.connection_timeout = Duration::from_secs(1);
        let error = ZkClient::connect(config).err().unwrap().chain();
        assert!(error.contains("maxClientCnxns"), "{error}");
    });
}

#[test]
fn only_a_lost_check_of_the_chroot_is_repeated() {
    for (action, checks) in [(Close, 2), (Fail(NO_AUTH), 1)] {
        println!("{action:?}");
        let servers = ScriptedServers::start(1);
        servers.in_order(&[(Exists, action)]);
        ZkClient::connect(servers.config()).unwrap();
        assert_eq!(servers.arrivals(Exists).len(), checks);
    }
}

#[test]
fn a_missing_chroot_leaves_no_session() {
    let servers = ScriptedServers::start(1);
    let mut config = servers.config();
    config.connect += "/missing";
    let error = ZkClient::connect(config).err().unwrap();
    assert_matches!(error, Error::MissingChroot { .. });
    servers.await_no_session();
}
