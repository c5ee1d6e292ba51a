use std::assert_matches;
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::support::{Relay, ZooKeeperShell, wait_until};
use crate::zk::NodeLifetime::Ephemeral;
use crate::zk::tests::servers::{TestZooKeeper, scenarios};
use crate::zk::tests::{LIMIT, SOON, await_session, connect, connect_to};
use crate::zk::{SessionEvent, ZkClient, ZkConfig, ZkError};

scenarios! {
    crate::zk::tests::servers::ServerKind::start;
    close_without_server_is_bounded,
    close_with_a_hanging_server_is_bounded,
    [timed]
    close_deletes_ephemeral_nodes_at_once,
    close_works_after_cancel_and_twice,
    close_reconnects_to_end_the_session,
    close_after_expiry_is_bounded,
    a_closed_client_frees_its_session,
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    connect_and_close_leak_no_threads_or_files,
}

fn close_deletes_ephemeral_nodes_at_once(server: Box<dyn TestZooKeeper>) {
    let other = ZooKeeperShell::connect(&server.connect_string());
    let (client, events) = connect(&*server, 30_000);
    let paths: Vec<_> = (0..100).map(|number| format!("/missing{number}")).collect();
    client.watch_data_all(&paths);
    client.watch_children("/").unwrap();
    client.create("/mine", b"", Ephemeral).unwrap();
    client.close();
    assert!(!other.exists("/mine"));
    assert!(
        events.iter().count() <= 2,
        "only the event of / and the end"
    );
    assert_matches!(client.get("/"), Err(ZkError::Cancelled));
    assert!(!client.is_connected());
}

fn close_works_after_cancel_and_twice(server: Box<dyn TestZooKeeper>) {
    let other = ZooKeeperShell::connect(&server.connect_string());
    let (client, _events) = connect(&*server, 30_000);
    client.create("/mine", b"", Ephemeral).unwrap();
    client.cancel();
    assert!(other.exists("/mine"));
    client.close();
    assert!(!other.exists("/mine"));
    client.close();
    drop(client);
}

fn close_reconnects_to_end_the_session(server: Box<dyn TestZooKeeper>) {
    let other = ZooKeeperShell::connect(&server.connect_string());
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 30_000);
    client.create("/mine", b"", Ephemeral).unwrap();
    relay.cut();
    await_session(&events, SessionEvent::Disconnected);
    std::thread::scope(|scope| {
        let close = scope.spawn(|| client.close());
        let refused = relay.refused();
        wait_until(LIMIT, "an attempt to close", || relay.refused() > refused);
        relay.mend();
        close.join().unwrap();
    });
    assert!(!other.exists("/mine"));
}

fn close_without_server_is_bounded(mut server: Box<dyn TestZooKeeper>) {
    let (client, events) = connect(&*server, 20_000);
    server.kill();
    await_session(&events, SessionEvent::Disconnected);
    let begun = Instant::now();
    client.close();
    assert!(begun.elapsed() < SOON);
}

fn close_with_a_hanging_server_is_bounded(mut server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 20_000);
    server.pause();
    let begun = Instant::now();
    client.close();
    let elapsed = begun.elapsed();
    server.resume();
    assert!(elapsed < SOON, "{elapsed:?}");
}

fn close_after_expiry_is_bounded(server: Box<dyn TestZooKeeper>) {
    let relay = Relay::start(server.port());
    let (client, events) = connect_to(&relay.connect_string(), 2000);
    client.create("/mine", b"", Ephemeral).unwrap();
    let other = ZooKeeperShell::connect(&server.connect_string());
    relay.cut();
    await_session(&events, SessionEvent::Disconnected);
    wait_until(LIMIT, "the server to expire it", || !other.exists("/mine"));
    let begun = Instant::now();
    client.close();
    assert!(begun.elapsed() < SOON);
}

fn a_closed_client_frees_its_session(mut server: Box<dyn TestZooKeeper>) {
    let (client, _events) = connect(&*server, 2000);
    client.watch_data("/missing").unwrap();
    let alive = Arc::downgrade(&client.session);
    drop(client);
    assert_eq!(alive.strong_count(), 0);

    let (client, _events) = connect(&*server, 2000);
    client.watch_data("/missing").unwrap();
    let alive = Arc::downgrade(&client.session);
    server.pause();
    let _pending = client.get("/");
    drop(client);
    server.resume();
    assert_eq!(alive.strong_count(), 0);
}

/// Runs this test again in its own process, because it counts the threads and files of the process.
fn connect_and_close_leak_no_threads_or_files(mut server: Box<dyn TestZooKeeper>) {
    const ALONE: &str = "KZC_TEST_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let scenario = "connect_and_close_leak_no_threads_or_files";
        let name = format!("zk::tests::closing::{}::{scenario}", server.module());
        let status = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", &name, "--include-ignored", "--nocapture"])
            .env(ALONE, "1")
            .status();
        assert!(status.unwrap().success());
        return;
    }
    let missing = format!("{}/missing", server.connect_string());
    let round = || {
        let (client, _events) = connect(&*server, 20_000);
        client.create("/mine", b"", Ephemeral).unwrap();
        client.watch_data("/mine").unwrap();
        client.watch_children("/missing").unwrap();
        drop(client);
        let refused = ZkClient::connect(ZkConfig {
            connect: missing.clone(),
            session_timeout: Duration::from_secs(20),
            connection_timeout: Duration::from_secs(20),
            security: Default::default(),
        });
        assert!(refused.is_err());
    };
    round();
    let (threads, files) = (count("task"), count("fd"));
    for _ in 0..20 {
        round();
    }
    wait_until(LIMIT, "threads and files to go", || {
        count("task") <= threads && count("fd") <= files
    });
    let (client, _events) = connect(&*server, 20_000);
    server.pause();
    drop(client);
    server.resume();
    wait_until(LIMIT, "threads and files to go", || {
        count("task") <= threads && count("fd") <= files
    });
}

fn count(what: &str) -> usize {
    fs::read_dir(format!("/proc/self/{what}")).unwrap().count()
}
