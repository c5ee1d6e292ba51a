//! Tests of the layer with the embedded server and with the oldest and newest supported real ones.

mod addresses;
mod calls;
mod closing;
mod first_connection;
pub(crate) mod in_memory;
mod interrupted_calls;
mod interrupted_watches;
mod leases;
#[cfg(feature = "security")]
mod logins;
mod reconnecting;
mod scripted_servers;
pub(crate) mod servers;
mod sessions;
mod shutdowns;
mod slow_handshakes;
mod slow_lookups;
mod slow_server;
mod throttling;
mod watching;

use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;

use crate::zk::tests::servers::TestZooKeeper;
use crate::zk::{SessionEvent, ZkClient, ZkConfig, ZkEvent};

/// Limit of each wait, never reached by a correct client.
const LIMIT: Duration = Duration::from_secs(30);
/// Limit of a call that must not wait for a timeout of 20 s, on a machine that stalls.
const SOON: Duration = Duration::from_secs(12);

type Connected = (Arc<ZkClient>, Receiver<ZkEvent>);

/// Connects with a session timeout in milliseconds.
fn connect(server: &dyn TestZooKeeper, session: u64) -> Connected {
    connect_to(&server.connect_string(), session)
}

fn connect_to(connect: &str, session: u64) -> Connected {
    let timeout = Duration::from_millis(session);
    ZkClient::connect(config(connect, timeout, timeout)).unwrap()
}

fn config(connect: &str, session_timeout: Duration, connection_timeout: Duration) -> ZkConfig {
    ZkConfig {
        connect: connect.into(),
        session_timeout,
        connection_timeout,
        security: Default::default(),
    }
}

/// Waits for the event and skips others.
#[track_caller]
fn await_event(events: &Receiver<ZkEvent>, expected: &ZkEvent) {
    let deadline = Instant::now() + LIMIT;
    let mut others = Vec::new();
    loop {
        match events.recv_deadline(deadline) {
            Ok(event) if event == *expected => return,
            Ok(event) => others.push(event),
            Err(_) => panic!("no {expected:?}, but {others:?}"),
        }
    }
}

#[track_caller]
fn await_session(events: &Receiver<ZkEvent>, expected: SessionEvent) {
    await_event(events, &ZkEvent::Session(expected));
}

/// Waits until a new session replaces the expired one, and returns its id.
#[track_caller]
fn await_new_session(events: &Receiver<ZkEvent>) -> i64 {
    await_session(events, SessionEvent::Expired);
    match events.recv_timeout(LIMIT) {
        Ok(ZkEvent::Session(SessionEvent::Established { session })) => session,
        other => panic!("no new session, but {other:?}"),
    }
}

/// Sends requests and waits for the responses, so that all earlier events have arrived.
fn settle(client: &ZkClient) {
    for _ in 0..3 {
        client.exists("/").unwrap();
    }
}

/// Checks that the next events are the loss of the link, and a new link of the same session.
#[track_caller]
fn assert_resumes(events: &Receiver<ZkEvent>) {
    for expected in [SessionEvent::Disconnected, SessionEvent::Reconnected] {
        assert_eq!(events.recv_timeout(LIMIT), Ok(ZkEvent::Session(expected)));
    }
}

fn numbered_paths(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("/{number}")).collect()
}

/// Reads a request or a response, including its size.
fn read_frame(mut socket: impl Read) -> io::Result<Vec<u8>> {
    let mut size = [0; 4];
    socket.read_exact(&mut size)?;
    let mut frame = size.to_vec();
    frame.resize(4 + usize::try_from(u32::from_be_bytes(size)).unwrap(), 0);
    socket.read_exact(&mut frame[4..])?;
    Ok(frame)
}

fn created(path: &str) -> ZkEvent {
    ZkEvent::NodeCreated(path.into())
}

fn deleted(path: &str) -> ZkEvent {
    ZkEvent::NodeDeleted(path.into())
}

fn changed(path: &str) -> ZkEvent {
    ZkEvent::DataChanged(path.into())
}

fn children_changed(path: &str) -> ZkEvent {
    ZkEvent::ChildrenChanged(path.into())
}
