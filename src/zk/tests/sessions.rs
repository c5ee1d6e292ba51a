use std::assert_matches;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use crate::support::{Relay, ZooKeeperShell, wait_until};
use crate::zk::NodeLifetime::{Ephemeral, Persistent};
use crate::zk::tests::servers::{TestZooKeeper, scenarios};
use crate::zk::tests::{
    LIMIT, SOON, await_event, await_new_session, await_session, changed, connect, connect_to,
};
use crate::zk::{CreateOutcome, SessionEvent, ZkError, ZkEvent};

scenarios! {
    crate::zk::tests::servers::ServerKind::start;
    a_new_session_follows_one_closed_by_another_client,
    a_repeated_write_finds_out_whether_the_first_succeeded,
    short_disconnects_only_delay_calls,
    dead_hosts_only_delay_a_reconnect,
    [timed]
    a_session_survives_an_outage_shorter_than_its_lease,
    a_new_session_follows_an_outage_beyond_the_timeout,
    a_hanging_server_ends_the_session,
    lease_ends_a_quarter_of_the_timeout_early,
    a_write_does_not_move_to_the_next_session,
}

fn a_session_survives_an_outage_shorter_than_its_lease(server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 6000);
    let session = client.session_id();
    client.create("/mine", b"", Ephemeral).unwrap();
    relay.cut();
    let limit = client.lease_ends() - Duration::from_millis(1500);
    await_session(&events, SessionEvent::Disconnected);
    wait_until(LIMIT, "most of the lease to pass", || {
        Instant::now() >= limit
    });
    // A doubling back-off would have made only 4 or 5 attempts.
    assert!(relay.refused() >= 20, "{} attempts", relay.refused());
    assert!(client.lease_ends() > Instant::now());
    relay.mend();
    assert_eq!(
        events.recv_timeout(Duration::from_secs(1)),
        Ok(ZkEvent::Session(SessionEvent::Reconnected))
    );
    assert_eq!(client.session_id(), session);
    assert_eq!(
        client.get("/mine").unwrap().unwrap().ephemeral_owner,
        session
    );
}

fn a_new_session_follows_an_outage_beyond_the_timeout(server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 2000);
    let session = client.session_id().unwrap();
    client.create("/mine", b"", Ephemeral).unwrap();
    client.watch_data("/mine").unwrap();
    let other = ZooKeeperShell::connect(&server.connect_string());
    relay.cut();
    wait_until(LIMIT, "the server to expire it", || !other.exists("/mine"));
    assert_eq!(
        client.session_id(),
        Some(session),
        "the client cannot know yet"
    );
    assert!(client.lease_ends() <= Instant::now());
    relay.mend();
    let next = await_new_session(&events);
    assert_ne!(next, session);
    assert_eq!(client.session_id(), Some(next));
    assert!(client.lease_ends() > Instant::now());
    assert_eq!(client.watch_data("/mine").unwrap(), None);
    client.create("/mine", b"", Ephemeral).unwrap();
    await_event(&events, &ZkEvent::NodeCreated("/mine".into()));
    let owner = client.get("/mine").unwrap().unwrap().ephemeral_owner;
    assert_eq!(owner, Some(next));
}

fn a_hanging_server_ends_the_session(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 2000);
    let session = client.session_id().unwrap();
    client.create("/mine", b"", Ephemeral).unwrap();
    server.pause();
    let paused = Instant::now();
    await_session(&events, SessionEvent::Disconnected);
    assert!(paused.elapsed() < SOON);
    wait_until(LIMIT, "the session to be over by far", || {
        paused.elapsed() > Duration::from_secs(5)
    });
    server.resume();
    // The server may keep a session that it had no time to expire.
    match events.recv_timeout(LIMIT) {
        Ok(ZkEvent::Session(SessionEvent::Expired)) => {
            let next = events.recv_timeout(LIMIT).unwrap();
            assert_matches!(next, ZkEvent::Session(SessionEvent::Established { session: next })
                if next != session && client.session_id() == Some(next));
            assert_eq!(client.get("/mine").unwrap(), None);
        }
        Ok(ZkEvent::Session(SessionEvent::Reconnected)) => {
            println!("the server kept the session");
            assert_eq!(client.session_id(), Some(session));
            assert!(client.exists("/mine").unwrap());
        }
        other => panic!("{other:?}"),
    }
}

fn a_new_session_follows_one_closed_by_another_client(server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 20_000);
    let other = ZooKeeperShell::connect(&server.connect_string());
    let mut session = client.session_id().unwrap();
    for _ in 0..2 {
        client.create("/mine", b"", Ephemeral).unwrap();
        // Repeat, because the client may resume its session before the server closes it.
        wait_until(LIMIT, "the session to end", || {
            expire(&*server, session);
            !other.exists("/mine")
        });
        let next = await_new_session(&events);
        assert_ne!(next, session);
        assert_eq!(client.session_id(), Some(next));
        // A commit from the old session must not succeed in the new one.
        let bound = client.in_session(session).create("/late", b"", Persistent);
        assert_matches!(bound, Err(ZkError::SessionExpired));
        assert!(!other.exists("/late"));
        session = next;
    }
    let bound = client.in_session(session).create("/late", b"", Persistent);
    assert!(bound.is_ok(), "{bound:?}");
}

fn lease_ends_a_quarter_of_the_timeout_early(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 4000);
    let timeout = client.session_timeout();
    let begun = Instant::now();
    wait_until(LIMIT, "the idle session to be kept alive", || {
        assert!(client.lease_ends() > Instant::now() + timeout / 2);
        begun.elapsed() > timeout
    });
    server.pause();
    let paused = Instant::now();
    await_session(&events, SessionEvent::Disconnected);
    // A stop takes a moment to reach all threads of the server.
    let stopped = paused + Duration::from_millis(100);
    let lease = client.lease_ends();
    assert!(
        lease <= stopped + timeout * 3 / 4,
        "{:?} late",
        lease - (stopped + timeout * 3 / 4)
    );
    assert!(lease > paused + timeout / 2);
    assert!(!client.is_connected());
    server.resume();
    await_session(&events, SessionEvent::Reconnected);
    assert!(client.lease_ends() > Instant::now() + timeout / 2);
}

#[test]
fn reads_do_not_renew_the_lease() {
    // A server that is cut off from its ensemble responds to reads, but not to heartbeats.
    let server = crate::embedded::EmbeddedZooKeeper::start(Default::default()).unwrap();
    let (client, _events) = connect_to(&server.connect_string(), 40_000);
    assert!(server.isolate_session(client.session_id().unwrap()));
    let latest = Instant::now() + client.session_timeout() * 3 / 4;
    client.get("/").unwrap();
    client.children("/").unwrap();
    client.watch_children("/").unwrap();
    let root = [String::from("/")];
    client.watch_data_all(&root).remove(0).unwrap();
    client.stat_all(&root).remove(0).unwrap();
    assert!(client.lease_ends() <= latest);
}

fn a_write_does_not_move_to_the_next_session(server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 20_000);
    client.create("/offset", b"", Persistent).unwrap();
    let session = client.session_id().unwrap();
    relay.cut();
    await_session(&events, SessionEvent::Disconnected);
    expire(&*server, session);
    std::thread::scope(|scope| {
        let (begins, begun) = crossbeam_channel::bounded(2);
        let begins_too = begins.clone();
        let client = &client;
        let write = scope.spawn(move || {
            begins.send(()).unwrap();
            client.set("/offset", b"stale", None)
        });
        let read = scope.spawn(move || {
            begins_too.send(()).unwrap();
            client.get("/offset")
        });
        begun.iter().take(2).for_each(drop);
        // The call stores its session when it starts. Give it the time.
        assert!(begun.recv_timeout(Duration::from_millis(100)).is_err());
        relay.mend();
        let written = write.join().unwrap();
        assert_matches!(written, Err(ZkError::SessionExpired));
        assert!(read.join().unwrap().unwrap().unwrap().data.is_empty());
    });
    await_new_session(&events);
    assert_eq!(client.set("/offset", b"fresh", None).unwrap(), 1);
}

fn a_repeated_write_finds_out_whether_the_first_succeeded(mut server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 20_000);
    for path in ["/set", "/delete"] {
        client.create(path, b"", Persistent).unwrap();
    }
    // The server stops while the requests are in its socket, and executes them after the disconnect.
    server.pause();
    std::thread::scope(|scope| {
        let create = scope.spawn(|| client.create("/create", b"", Ephemeral));
        let set = scope.spawn(|| client.set("/set", b"x", Some(0)));
        let delete = scope.spawn(|| client.delete("/delete"));
        let (_never, nothing) = crossbeam_channel::bounded::<()>(0);
        assert!(nothing.recv_timeout(Duration::from_millis(200)).is_err());
        relay.cut();
        await_session(&events, SessionEvent::Disconnected);
        server.resume();
        let other = ZooKeeperShell::connect(&server.connect_string());
        if other.exists("/create") {
            println!("executed before the disconnect");
        }
        relay.mend();
        assert_eq!(create.join().unwrap().unwrap(), CreateOutcome::Created);
        assert_eq!(set.join().unwrap().unwrap(), 1);
        assert!(delete.join().unwrap().unwrap());
    });
    assert_eq!(client.get("/set").unwrap().unwrap().version, 1);
}

fn short_disconnects_only_delay_calls(server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 20_000);
    client.create("/a", b"x", Persistent).unwrap();
    client.watch_data("/quiet").unwrap();
    std::thread::scope(|scope| {
        let (stop, stopped) = crossbeam_channel::bounded::<()>(0);
        let client = &client;
        let writer = scope.spawn(move || {
            let mut writes = 0;
            while stopped.try_recv() == Err(crossbeam_channel::TryRecvError::Empty) {
                client.set("/a", b"x", None).unwrap();
                assert!(client.watch_data("/a").unwrap().is_some());
                writes += 1;
            }
            writes
        });
        for _ in 0..10 {
            relay.cut();
            await_session(&events, SessionEvent::Disconnected);
            relay.mend();
            await_session(&events, SessionEvent::Reconnected);
        }
        drop(stop);
        assert!(writer.join().unwrap() > 0);
    });
    events.try_iter().for_each(drop);
    client.watch_data("/a").unwrap();
    client.set("/a", b"y", None).unwrap();
    await_event(&events, &changed("/a"));
    client.create("/quiet", b"", Persistent).unwrap();
    await_event(&events, &ZkEvent::NodeCreated("/quiet".into()));
}

fn dead_hosts_only_delay_a_reconnect(mut server: Box<dyn TestZooKeeper>) {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let alive = server.connect_string();
    let hosts = format!("no-such-host.invalid, 127.0.0.1:{port}, {alive}");
    let (client, events) = connect_to(&hosts, 20_000);
    let session = client.session_id();
    server.restart();
    await_session(&events, SessionEvent::Reconnected);
    assert_eq!(client.session_id(), session);
}

/// Closes the session of a client from another connection, as a server does on expiry.
///
/// The password of a session is the first 16 bytes of a `java.util.Random` seeded with its id and a constant.
fn expire(server: &dyn TestZooKeeper, session: i64) {
    const SUPER_SECRET: i64 = 0xB341_5C00;
    const MASK: i64 = (1 << 48) - 1;
    const CLOSE_SESSION: i32 = -11;
    // One write for both requests, or the client could resume its session in between.
    let mut requests = Vec::new();
    requests.extend(45_i32.to_be_bytes());
    requests.extend([0; 4 + 8]); // protocol version, last transaction seen
    requests.extend(10_000_i32.to_be_bytes());
    requests.extend(session.to_be_bytes());
    requests.extend(16_i32.to_be_bytes());
    let mut seed = ((session ^ SUPER_SECRET) ^ 0x5_DEEC_E66D) & MASK;
    for _ in 0..4 {
        seed = seed.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & MASK;
        requests.extend(&(seed >> 16).to_le_bytes()[..4]);
    }
    requests.push(0); // not read-only
    requests.extend(8_i32.to_be_bytes());
    requests.extend(1_i32.to_be_bytes());
    requests.extend(CLOSE_SESSION.to_be_bytes());
    let mut socket = TcpStream::connect(server.connect_string()).unwrap();
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    socket.write_all(&requests).unwrap();
    // Wait until the server closes or resets the connection.
    let _ = socket.read_to_end(&mut Vec::new());
}
