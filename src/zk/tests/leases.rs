//! A lease must end before its session can, or two members deliver one partition.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::support::{repeat_after_stall, wait_until};
use crate::zk::SessionEvent::{Disconnected, Expired};
use crate::zk::link::{Link, Pipeline};
use crate::zk::tests::scripted_servers::{
    Action::*, LONG_SESSION_MS, Operation::*, ScriptedServers, THROTTLED,
};
use crate::zk::tests::{LIMIT, assert_resumes, await_new_session, await_session, connect_to};
use crate::zk::{ZkClient, ZkEvent};

#[test]
fn a_lease_is_the_granted_time_from_the_handshake() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = connect_to(&servers.connect_string(), 10 * LONG_SESSION_MS);
    assert_eq!(
        client.session_timeout(),
        Duration::from_millis(LONG_SESSION_MS)
    );
    assert!(lease_start(&client) <= servers.arrivals(NewSession)[0].time);
}

#[test]
fn a_reconnect_renews_the_lease_from_its_request() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let before = Instant::now();
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    let arrived = servers.arrivals(Resume).pop().unwrap().time;
    assert!((before..=arrived).contains(&lease_start(&client)));
}

#[test]
fn a_heartbeat_renews_the_lease_from_its_request() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, events) = connect_to(&servers.connect_string(), 4_000);
        let first = client.lease_ends();
        wait_until(LIMIT, "a heartbeat", || client.lease_ends() > first);
        assert!(lease_start(&client) <= servers.arrivals(Heartbeat).pop().unwrap().time);
        assert!(client.lease_ends() >= first + client.session_timeout() / 8);
        assert_eq!(events.try_recv().ok(), None);
    });
}

#[test]
fn only_a_successful_write_renews_the_lease() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    let before = Instant::now();
    client.set("/", b"", None).unwrap();
    client.set("/missing", b"", None).unwrap_err();
    let arrived = servers.arrivals(Set)[0].time;
    assert!((before..=arrived).contains(&lease_start(&client)));
}

#[test]
fn failed_heartbeats_pause_and_renew_no_lease() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        servers.always(&[(Heartbeat, Fail(THROTTLED))]);
        let (client, _events) = connect_to(&servers.connect_string(), 6_000);
        // The first `sync` belongs to the new link.
        servers.await_requests(Heartbeat, 3);
        assert!(lease_start(&client) <= servers.arrivals(Heartbeat)[0].time);
        assert!(servers.pauses(Heartbeat)[1] >= client.session_timeout() / 8);
    });
}

/// The server still responds to pings, so zookeeper-client notices nothing.
#[test]
fn an_isolated_server_is_left_within_the_lease() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, events) = connect_to(&servers.connect_string(), 4_000);
        let session = client.session_id().unwrap();
        servers.always(&[(Resume, Silence)]);
        servers.zookeeper.isolate_session(session);
        await_session(&events, Disconnected);
        assert!(client.is_leased(session));
        servers.await_requests(Resume, 1);
        servers.always(&[]);
    });
}

#[test]
fn an_expiry_ends_the_lease_before_the_next_session() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers.always(&[(NewSession, Silence)]);
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    await_session(&events, Expired);
    assert_eq!(client.session_id(), None);
    assert!(client.lease_ends() <= Instant::now());
}

/// A member rebalances at such an event, and needs the new lease for that.
#[test]
fn a_new_link_is_available_before_its_event() {
    for (handshake, earlier) in [
        (Resume, vec![Disconnected]),
        (NewSession, vec![Disconnected, Expired]),
    ] {
        println!("{handshake:?}");
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        let (report, reported) = bounded(1);
        let placeholder = Arc::new(PlaceholderLink { events, report });
        let session = Arc::clone(&client.session);
        servers.before(handshake, move || {
            session.publish(placeholder, session.timeout(), Instant::now());
        });
        if handshake == Resume {
            servers.zookeeper.drop_connections();
        } else {
            servers
                .zookeeper
                .expire_session(client.session_id().unwrap());
        }
        let earlier = Vec::from_iter(earlier.into_iter().map(ZkEvent::Session));
        assert_eq!(reported.recv_timeout(LIMIT), Ok(earlier));
    }
}

#[test]
fn an_outdated_contact_does_not_move_the_lease() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let expired = client.session_id().unwrap();
    let earlier = Instant::now();
    servers.zookeeper.expire_session(expired);
    let session = await_new_session(&events);
    let lease = client.lease_ends();
    client.session.contact(expired, Instant::now());
    client.session.contact(session, earlier);
    assert_eq!(client.lease_ends(), lease);
    assert!(client.is_leased(session) && !client.is_leased(expired));
}

fn lease_start(client: &ZkClient) -> Instant {
    client.lease_ends() - client.session_timeout() * 3 / 4
}

/// Reports the events that were sent before a new link has replaced this one.
struct PlaceholderLink {
    events: Receiver<ZkEvent>,
    report: Sender<Vec<ZkEvent>>,
}

impl Link for PlaceholderLink {
    fn generation(&self) -> u64 {
        0
    }

    fn session(&self) -> i64 {
        0
    }

    fn send(self: Arc<Self>, _: Pipeline) {}
}

impl Drop for PlaceholderLink {
    fn drop(&mut self) {
        let _ = self.report.send(self.events.try_iter().collect());
    }
}
