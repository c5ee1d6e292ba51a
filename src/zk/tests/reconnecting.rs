//! The order and the pauses of the attempts that replace a broken link.

use std::thread;
use std::time::Duration;

use futures_lite::future;

use crate::cluster::address_order::tests::name_of;
use crate::support::repeat_after_stall;
use crate::zk::SessionEvent::Disconnected;
use crate::zk::tests::scripted_servers::{
    Action::*, LONG_SESSION_MS, Operation::*, ScriptedServers,
};
use crate::zk::tests::{assert_resumes, await_new_session, await_session, connect_to};

/// Otherwise a lagging server could return older data than the session has read before.
#[test]
fn a_new_link_begins_with_a_sync() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    client.watch_data("/a").unwrap();
    servers.in_order(&[(Get, Close)]);
    client.get("/").unwrap();
    assert_eq!(servers.operations()[..3], [Get, Resume, Heartbeat]);
}

/// zookeeper-client reconnects by itself unless the supervisor stops it first, even while other tasks are ready.
#[test]
fn a_broken_link_causes_only_one_handshake() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let _busy = client.session.executor.spawn(async {
        loop {
            thread::sleep(Duration::from_millis(1));
            future::yield_now().await;
        }
    });
    for resumed in 1..=3 {
        servers.zookeeper.drop_connections();
        assert_resumes(&events);
        assert_eq!(servers.arrivals(Resume).len(), resumed);
    }
}

#[test]
fn the_second_session_survives_a_disconnect() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    let session = await_new_session(&events);
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    assert_eq!(client.session_id(), Some(session));
}

#[test]
fn failed_attempts_pause_and_leave_the_lease_unchanged() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let lease = client.lease_ends();
    servers.always(&[(Resume, Close)]);
    servers.zookeeper.drop_connections();
    await_session(&events, Disconnected);
    assert!(!client.is_connected());
    servers.await_requests(Resume, 3);
    assert!(servers.pauses(Resume)[1] >= Duration::from_millis(100));
    assert_eq!(client.lease_ends(), lease);
    assert_eq!(events.try_recv().ok(), None);
    servers.always(&[]);
}

#[test]
fn the_pauses_grow_to_a_second_after_the_lease() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        servers.in_order(&[(NewSession, Close); 9]);
        servers
            .zookeeper
            .expire_session(client.session_id().unwrap());
        await_new_session(&events);
        // Without a limit, this pause would have grown to 2.56 s.
        let pause = servers.pauses(NewSession)[8];
        assert!((1_000..2_500).contains(&pause.as_millis()), "{pause:?}");
    });
}

/// With those pauses, two silent servers of five would keep the client from the others for longer than its session.
#[test]
fn no_pause_follows_a_lengthened_attempt_that_has_waited() {
    // Of five hosts and a session of 3 s, each usually gets 500 ms. The pause is a second.
    let attempts = [
        ("cut off at the usual time", Silence, 1_400..3_000),
        ("cut off at twice that time", Silence, 900..1_900),
        (
            "ended by zookeeper-client after 1.2 s",
            Silence,
            1_100..2_100,
        ),
        ("the usual time again", Silence, 1_400..3_000),
        ("lengthened, but refused", Close, 1_000..3_000),
    ];
    // During these refusals, the pause grows to its limit, and the session timeout passes.
    let refusals = 8;
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let hosts = [(); 5].map(|()| servers.connect_string());
        let (client, events) = connect_to(&hosts.join(","), 3_000);
        let mut steps = vec![(NewSession, Close); refusals];
        steps.extend(attempts.iter().map(|it| (NewSession, it.1)));
        servers.in_order(&steps);
        servers
            .zookeeper
            .expire_session(client.session_id().unwrap());
        await_new_session(&events);
        let pauses = servers.pauses(NewSession);
        for (index, (label, _, expected)) in attempts.iter().enumerate() {
            let until_next = pauses[refusals + index].as_millis();
            assert!(expected.contains(&until_next), "{label}: {pauses:?}");
        }
    });
}

/// A server that has lost its leader can still accept connections.
#[test]
fn the_server_of_a_broken_link_is_tried_last() {
    for has_one_name in [false, true] {
        println!("one name: {has_one_name}");
        let servers = ScriptedServers::start(2);
        let hosts = if has_one_name {
            name_of(&servers.addresses).to_string()
        } else {
            servers.connect_string()
        };
        let (_client, events) = connect_to(&hosts, LONG_SESSION_MS);
        servers.zookeeper.drop_connections();
        assert_resumes(&events);
        assert_ne!(
            servers.arrivals(Resume)[0].port,
            servers.arrivals(NewSession)[0].port
        );
    }
}

#[test]
fn silent_hosts_leave_time_for_the_last_one() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(4);
        let (_client, events) = connect_to(&servers.connect_string(), 5_000);
        servers.in_order(&[(Resume, Silence); 3]);
        servers.zookeeper.drop_connections();
        assert_resumes(&events);
    });
}

#[test]
fn silent_addresses_leave_time_for_the_next_host() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(4);
        let hosts = [(); 2].map(|()| name_of(&servers.addresses).to_string());
        let (client, events) = connect_to(&hosts.join(","), 6_000);
        let lease = client.lease_ends();
        servers.in_order(&[(Resume, Silence); 4]);
        servers.zookeeper.drop_connections();
        assert_resumes(&events);
        assert!(servers.arrivals(Resume)[4].time < lease);
    });
}

/// The last address gets the most time, so each must be the last one in turn.
#[test]
fn addresses_change_their_order_after_all_have_failed() {
    let servers = ScriptedServers::start(2);
    servers.in_order(&[(NewSession, Close); 2]);
    connect_to(&name_of(&servers.addresses).to_string(), LONG_SESSION_MS);
    assert_eq!(
        servers.arrivals(NewSession)[2].port,
        servers.addresses[1].port
    );
}

#[test]
fn one_address_suffices_to_report_an_expiry() {
    let servers = ScriptedServers::start(2);
    let (client, events) = connect_to(&name_of(&servers.addresses).to_string(), LONG_SESSION_MS);
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    await_new_session(&events);
    assert_eq!(servers.arrivals(Resume).len(), 1);
}
