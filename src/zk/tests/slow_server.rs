//! Many requests to a healthy server that handles few in a second.

use std::io::{self, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use crate::support::repeat_after_stall;
use crate::zk::NodeLifetime::Ephemeral;
use crate::zk::tests::servers::ServerKind;
use crate::zk::tests::{LIMIT, await_session, connect, connect_to, created, read_frame};
use crate::zk::{CreateOutcome, SessionEvent};

const SESSION_MS: u64 = 2_000;
const TIME_OF_A_REQUEST: Duration = Duration::from_millis(2);

/// Passes the requests of each connection to `port`, one after the other. Returns its own address.
fn slow_relay(port: u16) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut near in listener.incoming().flatten() {
            let Ok(mut far) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else {
                continue;
            };
            let (mut from, mut to) = (far.try_clone().unwrap(), near.try_clone().unwrap());
            thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            thread::spawn(move || while relay_request(&mut near, &mut far).is_ok() {});
        }
    });
    address
}

fn relay_request(near: &mut TcpStream, far: &mut TcpStream) -> io::Result<()> {
    let frame = read_frame(near)?;
    thread::sleep(TIME_OF_A_REQUEST);
    far.write_all(&frame)
}

fn paths(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("/{number}")).collect()
}

#[test]
fn many_writes_and_reads_keep_the_connection() {
    repeat_after_stall(|| {
        let server = ServerKind::Embedded.start();
        let (client, events) = connect_to(&slow_relay(server.port()), SESSION_MS);
        let (paths, session) = (paths(1_100), client.session_id().unwrap());
        let nodes: Vec<_> = paths.iter().map(|it| (it.clone(), Vec::new())).collect();
        for outcome in client.create_all(&nodes, Ephemeral) {
            assert_eq!(outcome.unwrap(), CreateOutcome::Created);
        }
        for node in client.get_all(&paths) {
            assert_eq!(node.unwrap().unwrap().ephemeral_owner, Some(session));
        }
        assert_eq!(events.try_recv().ok(), None);
    });
}

#[test]
fn many_watches_are_restored_on_one_connection() {
    repeat_after_stall(|| {
        let mut server = ServerKind::Embedded.start();
        let (client, events) = connect_to(&slow_relay(server.port()), SESSION_MS);
        let paths = paths(600);
        assert!(client.watch_data_all(&paths).iter().all(Result::is_ok));
        server.kill();
        server.restart();
        await_session(&events, SessionEvent::Reconnected);
        let (other, _events) = connect(&*server, 20_000);
        let nodes: Vec<_> = paths.iter().map(|it| (it.clone(), Vec::new())).collect();
        assert!(
            other
                .create_all(&nodes, Ephemeral)
                .iter()
                .all(Result::is_ok)
        );
        let seen: Vec<_> = paths
            .iter()
            .map_while(|_| events.recv_timeout(LIMIT).ok())
            .collect();
        for path in &paths {
            assert!(seen.contains(&created(path)), "{path}: {:?}", seen.first());
        }
        assert!(client.is_leased(client.session_id().unwrap()));
    });
}
