use std::assert_matches;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;
use socket2::{Domain, Socket, Type};

use crate::error::Error;
use crate::support::ZooKeeperShell;
use crate::zk::NodeLifetime::{Ephemeral, Persistent};
use crate::zk::shutdown_limit::SHUTDOWN_GRACE;
use crate::zk::tests::servers::{TestZooKeeper, scenarios};
use crate::zk::tests::{LIMIT, SOON, await_session, connect, connect_to};
use crate::zk::{CreateOutcome, SessionEvent, ZkClient, ZkConfig, ZkError};

scenarios! {
    crate::zk::tests::servers::ServerKind::start;
    calls_create_read_write_and_delete_nodes,
    each_failure_has_its_own_error,
    missing_parents_are_created_but_not_the_chroot,
    paths_are_relative_to_the_chroot,
    pipeline_results_are_in_request_order,
    a_pipeline_is_faster_than_single_calls,
    delete_together_deletes_all_nodes_or_none,
    calls_wait_while_the_server_restarts,
    a_call_ends_at_the_timeout_of_its_handle,
    cancel_ends_a_call_without_connection,
    cancel_ends_a_call_without_response,
    start_limit_ends_calls_at_the_given_time,
    progress_postpones_a_cancel,
    [timed]
    a_call_without_server_ends_at_its_deadline,
    a_call_within_the_lease_ends_with_the_lease,
}

fn calls_create_read_write_and_delete_nodes(server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    let node = |data: &str, version, owner| Some((data.as_bytes().to_vec(), version, owner));
    let get = |path| {
        let node = client.get(path).unwrap();
        node.map(|node| (node.data, node.version, node.ephemeral_owner))
    };
    assert_eq!(client.get("/a").unwrap(), None);
    assert!(!client.exists("/a").unwrap());
    assert_eq!(client.children("/a").unwrap(), None);
    assert_eq!(
        client.create("/a", b"one", Persistent).unwrap(),
        CreateOutcome::Created
    );
    assert_eq!(
        client.create("/a", b"two", Persistent).unwrap(),
        CreateOutcome::Exists
    );
    assert_eq!(get("/a"), node("one", 0, None));
    assert!(client.exists("/a").unwrap());
    assert_eq!(client.set("/a", b"two", None).unwrap(), 1);
    assert_eq!(client.set("/a", b"three", Some(1)).unwrap(), 2);
    assert_eq!(get("/a"), node("three", 2, None));
    let written = client.get("/a").unwrap().unwrap();
    assert!(written.created < written.modified);
    assert_eq!(
        client.create("/a/z", b"", Ephemeral).unwrap(),
        CreateOutcome::Created
    );
    assert_eq!(
        client.create("/a/b", b"", Persistent).unwrap(),
        CreateOutcome::Created
    );
    assert_eq!(
        client.children("/a").unwrap(),
        Some(vec!["b".into(), "z".into()])
    );
    let session = client.session_id();
    assert!(session.is_some());
    assert_eq!(get("/a/z"), node("", 0, session));
    assert!(client.delete("/a/z").unwrap());
    assert!(!client.delete("/a/z").unwrap());
    assert_eq!(client.session_timeout(), Duration::from_secs(20));
    assert!(client.is_connected());
    assert!(client.lease_ends() > Instant::now());
}

fn each_failure_has_its_own_error(server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    client.create("/a", b"", Persistent).unwrap();
    client.create("/a/b", b"", Persistent).unwrap();
    client.create("/e", b"", Ephemeral).unwrap();
    let no_node = |error| matches!(error, ZkError::NoNode { path } if path.starts_with("/x"));
    assert!(no_node(client.set("/x", b"", None).unwrap_err()));
    assert!(no_node(client.create("/x/y", b"", Persistent).unwrap_err()));
    let bad_version = |error| matches!(error, ZkError::BadVersion { path } if path == "/a");
    assert!(bad_version(client.set("/a", b"", Some(7)).unwrap_err()));
    let not_empty = client.delete("/a").unwrap_err();
    assert_matches!(not_empty, ZkError::NotEmpty { path } if path == "/a");
    for path in ["", "a", "/a/", "//a", "/a/../b", "/a\u{0}"] {
        let error = client.get(path).unwrap_err();
        assert_matches!(error, ZkError::Other { .. }, "{path}: {error:?}");
    }
    let below_ephemeral = client.create("/e/f", b"", Persistent).unwrap_err();
    let error = Error::from(below_ephemeral).chain();
    assert!(
        error.contains("/e/f") && error.contains("ephemeral"),
        "{error}"
    );
    assert!(client.exists("/a/b").unwrap());
}

fn missing_parents_are_created_but_not_the_chroot(server: Box<dyn TestZooKeeper>) {
    let connect_string = format!("{}/kafka/eu", server.connect_string());
    let config = |connect: &str| ZkConfig {
        connect: connect.into(),
        session_timeout: Duration::from_secs(20),
        connection_timeout: Duration::from_secs(20),
        security: Default::default(),
    };
    let error = ZkClient::connect(config(&connect_string)).err().unwrap();
    assert_matches!(&error, Error::MissingChroot { chroot, hosts }
            if chroot == "/kafka/eu" && *hosts == server.connect_string());
    let other = ZooKeeperShell::connect(&server.connect_string());
    assert!(!other.exists("/kafka"));

    other.put("/kafka/eu", "").unwrap();
    let (client, _events) = connect_to(&connect_string, 20_000);
    let outcome = client
        .create_with_parents("/a/b/c", b"x", Ephemeral)
        .unwrap();
    assert_eq!(outcome, CreateOutcome::Created);
    assert_eq!(other.get("/kafka/eu/a/b/c").unwrap(), "x");
    assert_eq!(other.stat("/kafka/eu/a/b").unwrap().ephemeral_owner, None);
    let outcome = client
        .create_with_parents("/a/b/c", b"y", Ephemeral)
        .unwrap();
    assert_eq!(outcome, CreateOutcome::Exists);

    for path in ["/a/b/c", "/a/b", "/a"] {
        client.delete(path).unwrap();
    }
    other.delete("/kafka/eu").unwrap();
    let error = client
        .create_with_parents("/a/b/c", b"x", Persistent)
        .unwrap_err();
    assert_matches!(error, ZkError::NoNode { path } if path == "/a");
    assert!(!other.exists("/kafka/eu"));
}

fn paths_are_relative_to_the_chroot(server: Box<dyn TestZooKeeper>) {
    let other = ZooKeeperShell::connect(&server.connect_string());
    other.put("/kafka", "root").unwrap();
    let (client, _events) = connect_to(&format!(" {} ,//kafka/", server.connect_string()), 20_000);
    assert_eq!(client.get("/").unwrap().unwrap().data, b"root");
    client.create("/a", b"", Persistent).unwrap();
    assert_eq!(client.children("/").unwrap(), Some(vec!["a".into()]));
    assert!(other.exists("/kafka/a"));
}

fn pipeline_results_are_in_request_order(server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    client.create("/old", b"", Persistent).unwrap();
    let node = |path: &str| (String::from(path), Vec::from(path));
    let created = client.create_all(
        &[node("/a"), node("/old"), node("/x/y"), node("/b")],
        Persistent,
    );
    assert_matches!(
        created.as_slice(),
        [
            Ok(CreateOutcome::Created),
            Ok(CreateOutcome::Exists),
            Err(ZkError::NoNode { .. }),
            Ok(CreateOutcome::Created)
        ]
    );
    let paths = ["/b", "/x", "/a"].map(String::from);
    let got: Vec<_> = client
        .get_all(&paths)
        .into_iter()
        .map(Result::unwrap)
        .collect();
    let data: Vec<_> = got
        .into_iter()
        .map(|node| node.map(|node| node.data))
        .collect();
    assert_eq!(data, [Some(b"/b".to_vec()), None, Some(b"/a".to_vec())]);
    let set = |path: &str, version| (String::from(path), Vec::new(), version);
    let set = client.set_all(&[
        set("/a", None),
        set("/x", None),
        set("/a", Some(9)),
        set("/b", Some(0)),
    ]);
    assert_matches!(
        set.as_slice(),
        [
            Ok(1),
            Err(ZkError::NoNode { .. }),
            Err(ZkError::BadVersion { .. }),
            Ok(1)
        ]
    );
    let listed = client.children_all(&["/x", "/a"].map(String::from));
    assert_matches!(listed.as_slice(), [Ok(None), Ok(Some(names))] if names.is_empty());
    let gone = client.delete_if(&["/a", "/x", "/old", "/a"].map(String::from), |it| {
        it.version == 1
    });
    assert_matches!(gone.as_slice(), [Ok(true), Ok(false), Ok(false), Ok(false)]);
    assert!(client.get_all(&[]).is_empty());
}

fn a_pipeline_is_faster_than_single_calls(server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 30_000);
    client.create("/nodes", b"", Persistent).unwrap();
    let nodes = |kind: &str| -> Vec<_> {
        let path = |number| (format!("/nodes/{kind}{number}"), Vec::new());
        (0..1000).map(path).collect()
    };
    client.create_all(&nodes("warm"), Ephemeral);
    let begun = Instant::now();
    for (path, data) in nodes("single") {
        client.create(&path, &data, Ephemeral).unwrap();
    }
    let singly = begun.elapsed();
    // The best of five, because the machine may be busy.
    let pipeline = |kind: &str| {
        let begun = Instant::now();
        for outcome in client.create_all(&nodes(kind), Ephemeral) {
            assert_eq!(outcome.unwrap(), CreateOutcome::Created);
        }
        begun.elapsed()
    };
    let pipelined = ["a", "b", "c", "d", "e"]
        .map(pipeline)
        .into_iter()
        .min()
        .unwrap();
    println!("1,000 creates: {singly:?} one by one, {pipelined:?} pipelined");
    assert!(
        pipelined * 3 < singly,
        "{pipelined:?}, one by one {singly:?}"
    );
}

fn delete_together_deletes_all_nodes_or_none(server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    for path in ["/a/b/c/d", "/a/b/e", "/a/f", "/ab"] {
        client.create_with_parents(path, b"", Persistent).unwrap();
    }
    let tree = client.tree("/a").unwrap();
    assert_eq!(tree, ["/a", "/a/b", "/a/f", "/a/b/c", "/a/b/e", "/a/b/c/d"]);
    let delete = |nodes: &[&str]| {
        let nodes = nodes.iter().map(|node| String::from(*node));
        client.delete_together(nodes.collect())
    };
    let refused = delete(&["/a/f", "/a/b", "/ab"]).unwrap_err();
    assert_matches!(refused, ZkError::NotEmpty { path } if path == "/a/b");
    let refused = delete(&["/a/f", "/x"]).unwrap_err();
    assert_matches!(refused, ZkError::NoNode { path } if path == "/x");
    assert_eq!(client.tree("/a").unwrap(), tree);
    client
        .delete_together(tree.into_iter().rev().collect())
        .unwrap();
    assert!(client.tree("/a").unwrap().is_empty());
    assert!(client.exists("/ab").unwrap());
}

fn calls_wait_while_the_server_restarts(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 20_000);
    client.create("/a", b"", Persistent).unwrap();
    server.kill();
    await_session(&events, SessionEvent::Disconnected);
    assert!(!client.is_connected());
    std::thread::scope(|scope| {
        let calls = [
            scope.spawn(|| assert!(client.get("/a").unwrap().is_some())),
            scope.spawn(|| assert_eq!(client.set("/a", b"", None).unwrap(), 1)),
            scope.spawn(|| {
                let created = client.create("/b", b"", Ephemeral).unwrap();
                assert_eq!(created, CreateOutcome::Created);
            }),
            scope.spawn(|| assert!(!client.delete("/c").unwrap())),
            scope.spawn(|| assert_eq!(client.watch_children("/c").unwrap(), None)),
        ];
        server.restart();
        calls.into_iter().for_each(|call| call.join().unwrap());
    });
    await_session(&events, SessionEvent::Reconnected);
}

/// Runs a call in a thread and panics if it does not return in time.
fn within_limit<T: Send + 'static>(
    client: &Arc<ZkClient>,
    call: impl FnOnce(&ZkClient) -> T + Send + 'static,
) -> T {
    let (done, result) = bounded(1);
    let client = Arc::clone(client);
    std::thread::spawn(move || done.send(call(&client)));
    result.recv_timeout(LIMIT).expect("the call ends")
}

fn a_call_without_server_ends_at_its_deadline(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 2000);
    server.kill();
    await_session(&events, SessionEvent::Disconnected);
    let begun = Instant::now();
    let read = within_limit(&client, |client| client.get("/a")).unwrap_err();
    assert_matches!(read, ZkError::Timeout { path } if path == "/a");
    let elapsed = begun.elapsed();
    assert!(
        elapsed >= Duration::from_secs(2) && elapsed < Duration::from_secs(4),
        "{elapsed:?}"
    );

    server.restart();
    server.pause();
    // The request may or may not be sent, but no response can arrive.
    let write = within_limit(&client, |client| client.set("/", b"", None)).unwrap_err();
    server.resume();
    assert_matches!(&write, ZkError::Timeout { path } | ZkError::ConnectionLost { path } if path == "/");
}

fn a_call_within_the_lease_ends_with_the_lease(mut server: Box<dyn TestZooKeeper>) {
    // Otherwise a rebalance delivers messages, and a commit blocks the revocation, after the lease has ended.
    let (client, events) = ZkClient::connect(ZkConfig {
        connect: server.connect_string(),
        session_timeout: Duration::from_secs(2),
        connection_timeout: LIMIT,
        security: Default::default(),
    })
    .unwrap();
    let within = client.within_lease();
    server.pause();
    let read = within_limit(&within, |within| within.get("/a")).unwrap_err();
    assert_matches!(read, ZkError::Timeout { path } if path == "/a");
    let late = Instant::now().checked_duration_since(client.lease_ends());
    assert!(
        late.is_some_and(|late| late < Duration::from_secs(5)),
        "{late:?}"
    );
    await_session(&events, SessionEvent::Disconnected);

    std::thread::scope(|scope| {
        let patient = scope.spawn(|| client.exists("/"));
        server.resume();
        assert!(
            patient.join().unwrap().unwrap(),
            "calls of other handles wait longer"
        );
    });
    assert!(within.exists("/").unwrap());
}

fn a_call_ends_at_the_timeout_of_its_handle(mut server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    server.pause();
    let begun = Instant::now();
    let read = client.with_timeout(Duration::from_millis(100)).get("/a");
    let elapsed = begun.elapsed();
    server.resume();
    assert_matches!(read, Err(ZkError::Timeout { .. }));
    assert!(elapsed < client.session_timeout() / 2, "{elapsed:?}");
}

fn cancel_ends_a_call_without_connection(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 20_000);
    server.kill();
    await_session(&events, SessionEvent::Disconnected);
    cancelled_at_once(&client);
}

fn cancel_ends_a_call_without_response(mut server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    server.pause();
    cancelled_at_once(&client);
    server.resume();
}

fn start_limit_ends_calls_at_the_given_time(mut server: Box<dyn TestZooKeeper>) {
    // Otherwise a shutdown waits for a commit, and the commit for a dead ZooKeeper.
    let (client, _events) = connect(&*server, 20_000);
    let (closed, _events) = connect(&*server, 20_000);
    closed.start_limit(Instant::now() + LIMIT);
    let begun = Instant::now();
    closed.close();
    assert!(begun.elapsed() < SOON, "close does not wait for the timer");

    server.pause();
    let time = Instant::now() + Duration::from_millis(300);
    client.start_limit(time);
    assert_matches!(client.get("/a"), Err(ZkError::Cancelled));
    let now = Instant::now();
    server.resume();
    assert!(now >= time && now < time + SOON);
}

fn progress_postpones_a_cancel(mut server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    let begun = Instant::now();
    client.with_progress().get("/a").unwrap();
    server.pause();
    client.start_limit(begun);
    assert_matches!(client.get("/a"), Err(ZkError::Cancelled));
    let took = begun.elapsed();
    server.resume();
    assert!(took >= SHUTDOWN_GRACE && took < SOON, "{took:?}");
}

fn cancelled_at_once(client: &ZkClient) {
    std::thread::scope(|scope| {
        let (begins, begun) = crossbeam_channel::bounded(1);
        let call = scope.spawn(move || {
            begins.send(()).unwrap();
            let result = client.get("/a");
            (result, Instant::now())
        });
        begun.recv().unwrap();
        // Gives the call time to start waiting. The test succeeds without it too.
        let (_never, nothing) = crossbeam_channel::bounded::<()>(0);
        assert!(nothing.recv_timeout(Duration::from_millis(50)).is_err());
        let cancelled = Instant::now();
        client.cancel();
        let (result, ended) = call.join().unwrap();
        assert_matches!(result, Err(ZkError::Cancelled));
        assert!(ended - cancelled < SOON);
    });
    let begun = Instant::now();
    assert_matches!(client.get("/a"), Err(ZkError::Cancelled));
    assert!(begun.elapsed() < SOON);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "a bound port must refuse")]
fn hosts_that_cannot_be_reached_are_named_in_time() {
    // Bound but not listening, so that no other process can use the port.
    let unused = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    unused.bind(&any_port.into()).unwrap();
    let closed = unused.local_addr().unwrap().as_socket().unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_address = silent.local_addr().unwrap();
    let cases = [
        (closed.to_string(), "refused"),
        (silent_address.to_string(), "no response"),
        (String::from("no-such-host.invalid:2181"), "lookup"),
        (format!("{closed},{silent_address}"), "refused"),
    ];
    let check = |(hosts, reason): &(String, &str)| {
        let begun = Instant::now();
        let config = ZkConfig {
            connect: hosts.clone(),
            session_timeout: Duration::from_secs(2),
            connection_timeout: Duration::from_secs(6),
            security: Default::default(),
        };
        let error = ZkClient::connect(config).err().unwrap();
        let elapsed = begun.elapsed();
        assert_matches!(error, Error::ZooKeeper { .. });
        let text = error.chain();
        let is_named = hosts.split(',').all(|host| text.contains(host));
        assert!(is_named && text.contains(reason), "{text}");
        assert!(elapsed < SOON, "{hosts}: {elapsed:?}");
    };
    std::thread::scope(|scope| {
        for case in &cases {
            scope.spawn(|| check(case));
        }
    });
}
