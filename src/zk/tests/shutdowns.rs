//! The time limit of a shutdown, and faults while the session is closed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;

use crate::support::{observe_log, repeat_after_stall, wait_until};
use crate::tests::kit::injected_bug::inject_bug;
use crate::zk::NodeLifetime::Persistent;
use crate::zk::session::ZkSession;
use crate::zk::shutdown_limit::SHUTDOWN_SILENCE;
use crate::zk::tests::scripted_servers::{Action::*, Operation::*, ScriptedServers, THROTTLED};
use crate::zk::tests::{LIMIT, SOON, assert_resumes, connect_to, numbered_paths};
use crate::zk::{ZkError, supervisor};

#[test]
fn a_limit_shortens_a_running_attempt() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.stall_reconnect();
    client.start_limit(Instant::now() + SOON);
    client.create("/offset", b"", Persistent).unwrap();
}

#[test]
fn a_server_that_goes_silent_under_a_limit_is_left() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.in_order(&[(Create, Silence)]);
    client.start_limit(Instant::now() + SOON);
    servers.await_requests(Heartbeat, 1);
    client.create("/offset", b"", Persistent).unwrap();
}

/// The `sync` that probes the server waits for all these reads.
#[test]
fn progress_moves_the_limit_and_keeps_the_link() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        servers.always(&[(Get, Delay(SHUTDOWN_SILENCE / 10))]);
        client.start_limit(Instant::now() + SHUTDOWN_SILENCE * 5 / 4);
        // The timer of the limit must run before the first progress.
        servers.await_requests(Heartbeat, 1);
        for node in client.with_progress().get_all(&numbered_paths(14)) {
            node.unwrap();
        }
        assert_eq!(events.try_recv().ok(), None);
    });
}

#[test]
fn a_lifted_limit_has_no_effect_until_it_is_set_again() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        servers.in_order(&[(Heartbeat, Delay(SHUTDOWN_SILENCE * 7 / 5))]);
        client.start_limit(Instant::now() + SHUTDOWN_SILENCE * 5 / 4);
        servers.await_requests(Heartbeat, 1);
        client.lift_limit();
        client.get("/").unwrap();
        assert_eq!(events.try_recv().ok(), None);
        client.start_limit(Instant::now());
        wait_until(LIMIT, "the limit", || {
            matches!(client.get("/"), Err(ZkError::Cancelled))
        });
    });
}

/// A server 3.4 would close the connection at a request to remove the first watch, and keep the session.
#[test]
fn set_and_postponed_watches_do_not_prevent_a_close() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    client.watch_children("/").unwrap();
    servers.always(&[(Exists, Fail(THROTTLED))]);
    client
        .with_timeout(Duration::from_millis(20))
        .watch_data("/a")
        .unwrap_err();
    client.close();
    servers.await_no_session();
    assert!(!servers.operations().contains(&Other));
}

#[test]
fn a_close_without_a_response_moves_to_another_server() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(2);
        let (client, _events) = servers.connect();
        servers.in_order(&[(CloseSession, Silence)]);
        client.close();
        servers.await_no_session();
    });
}

#[test]
fn a_close_without_a_link_continues_after_a_failure() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(2);
        let (client, _events) = servers.connect();
        servers.stall_reconnect();
        servers.in_order(&[(Resume, Close)]);
        client.close();
        servers.await_no_session();
    });
}

/// The session usually outlasts its lease, and its nodes would delay the other members.
#[test]
fn a_close_after_the_lease_still_tries_a_server() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, _events) = connect_to(&servers.connect_string(), 1_500);
        servers.always(&[(Resume, Silence)]);
        servers.zookeeper.drop_connections();
        wait_until(LIMIT, "the end of the lease", || {
            client.lease_ends() < Instant::now()
        });
        servers.always(&[]);
        client.close();
        servers.await_requests(Resume, 1);
    });
}

#[test]
fn a_close_after_the_limit_makes_few_attempts() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.stall_reconnect();
    servers.always(&[(Resume, Close)]);
    client.start_limit(Instant::now());
    client.close();
    assert!(servers.arrivals(Resume).len() <= 6);
}

#[test]
fn a_panic_of_the_supervisor_cancels_all_calls() {
    let servers = ScriptedServers::start(1);
    servers.in_order(&[(Heartbeat, Close)]);
    let (session, _events) = ZkSession::new(servers.config()).unwrap();
    let supervised = Arc::clone(&session);
    let supervise = || supervisor::run(supervised, bounded(1).0);
    // The supervisor logs the disconnect.
    let thread = thread::spawn(|| observe_log(inject_bug, supervise));
    wait_until(LIMIT, "the panic", || thread.is_finished());
    assert!(thread.join().is_err());
    assert!(session.requests_cancelled().is_stopped());
}

#[test]
fn a_close_does_not_retry_an_expired_session() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.stall_reconnect();
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    servers.always(&[]);
    client.close();
    servers.await_requests(Resume, 1);
    assert_eq!(servers.operations(), [Resume]);
}

#[test]
fn a_close_between_two_sessions_sends_nothing() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.always(&[(NewSession, Silence)]);
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    servers.await_requests(NewSession, 1);
    let began = Instant::now();
    client.close();
    assert!(began.elapsed() < SOON);
    assert_eq!(servers.operations(), [Resume, NewSession]);
}

#[test]
fn a_server_that_fails_a_probe_under_a_limit_is_left() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers.in_order(&[(Heartbeat, Fail(THROTTLED))]);
    client.start_limit(Instant::now() + LIMIT);
    assert_resumes(&events);
}
