//! Many requests to a healthy server that handles few in a second.

use std::thread;
use std::time::Duration;

use crate::support::repeat_after_stall;
use crate::zk::NodeLifetime::Ephemeral;
use crate::zk::tests::scripted_servers::{Action, ScriptedServers};
use crate::zk::tests::{LIMIT, await_session, connect, connect_to, created, numbered_paths};
use crate::zk::{CreateOutcome, SessionEvent};

const SESSION_MS: u64 = 2_000;
const TIME_OF_A_REQUEST: Duration = Duration::from_millis(2);

fn slow_server() -> ScriptedServers {
    let server = ScriptedServers::start(1);
    server.script(|_| Action::Delay(TIME_OF_A_REQUEST));
    server
}

#[test]
fn many_writes_and_reads_keep_the_connection() {
    repeat_after_stall(|| {
        let server = slow_server();
        let (client, events) = connect_to(&server.connect_string(), SESSION_MS);
        let (paths, session) = (numbered_paths(1_100), client.session_id().unwrap());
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
fn calls_of_many_threads_keep_the_connection() {
    // As many as an admin has for its groups. Their requests together take longer than the limit for a heartbeat.
    const THREADS: usize = 32;
    repeat_after_stall(|| {
        let server = slow_server();
        let (client, events) = connect_to(&server.connect_string(), 2 * SESSION_MS);
        let paths = numbered_paths(40);
        let missing = || {
            let nodes = client.get_all(&paths).into_iter();
            nodes.filter(|it| matches!(it, Ok(None))).count()
        };
        thread::scope(|scope| {
            let threads = [(); THREADS].map(|()| scope.spawn(missing));
            assert_eq!(threads.map(|it| it.join().unwrap()), [40; THREADS]);
        });
        assert_eq!(events.try_recv().ok(), None);
    });
}

#[test]
fn many_watches_are_restored_on_one_connection() {
    repeat_after_stall(|| {
        let server = slow_server();
        let (client, events) = connect_to(&server.connect_string(), SESSION_MS);
        let paths = numbered_paths(600);
        assert!(client.watch_data_all(&paths).iter().all(Result::is_ok));
        server.zookeeper.restart().unwrap();
        await_session(&events, SessionEvent::Reconnected);
        let (other, _events) = connect(&server.zookeeper, 20_000);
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
