//! No change is missed when it races with a watch, or when the request for a watch fails.

use std::sync::Arc;
use std::time::Duration;

use crate::embedded::CreateMode;
use crate::zk::NodeLifetime::Persistent;
use crate::zk::SessionEvent::Disconnected;
use crate::zk::tests::scripted_servers::{
    Action::*, NO_AUTH, Operation::*, ScriptedServers, THROTTLED,
};
use crate::zk::tests::{
    LIMIT, assert_resumes, await_event, await_new_session, await_session, changed,
    children_changed, created, deleted, numbered_paths, settle,
};
use crate::zk::watches::WatchedAspect;

/// In the other order, neither request would show a change between the two.
#[test]
fn a_node_is_watched_before_it_is_read() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    client.watch_data("/a").unwrap();
    assert!(servers.operations().ends_with(&[Exists, Get]));
}

#[test]
fn a_parent_created_just_before_its_watch_is_listed() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let other = servers.zookeeper.local_session();
    servers.before(Exists, move || {
        other.create("/a", b"", CreateMode::Persistent).unwrap();
    });
    assert_eq!(client.watch_children("/a").unwrap(), Some(vec![]));
    client.create("/a/b", b"", Persistent).unwrap();
    await_event(&events, &children_changed("/a"));
}

#[test]
fn a_parent_deleted_during_a_disconnect_is_reported() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    client.create("/a", b"", Persistent).unwrap();
    client.watch_children("/a").unwrap();
    let other = servers.zookeeper.local_session();
    servers.before(Resume, move || other.delete("/a", None).unwrap());
    servers.zookeeper.drop_connections();
    await_event(&events, &deleted("/a"));
}

#[test]
fn a_child_replaced_during_a_disconnect_is_reported_once() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    client.create("/a", b"", Persistent).unwrap();
    client.watch_children("/").unwrap();
    let other = servers.zookeeper.local_session();
    servers.before(Resume, move || {
        other.delete("/a", None).unwrap();
        other.create("/a", b"", CreateMode::Persistent).unwrap();
    });
    servers.zookeeper.drop_connections();
    await_event(&events, &children_changed("/"));
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    settle(&client);
    assert_eq!(events.try_recv().ok(), None);
}

#[test]
fn watches_survive_a_disconnect_during_their_restoration() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let paths = numbered_paths(60);
    for path in &paths {
        client.create(path, b"", Persistent).unwrap();
        client.watch_data(path).unwrap();
        client.watch_children(path).unwrap();
    }
    // Some requests have a response, some are in flight, and the second window is unsent.
    servers.in_order(&[(Exists, Pass), (Children, Pass), (Exists, LoseResponse)]);
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    assert_resumes(&events);
    for path in &paths {
        client.set(path, b"new", None).unwrap();
        await_event(&events, &changed(path));
        client
            .create(&format!("{path}/a"), b"", Persistent)
            .unwrap();
        await_event(&events, &children_changed(path));
    }
}

/// A second caller relies on a watch that is being set, and may have read the node before a change.
#[test]
fn a_first_watch_in_flight_at_a_disconnect_fires() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let watches = &client.session.watches;
    assert!(watches.reserve(1, &(WatchedAspect::Data, "/".into())));
    assert!(watches.reserve(1, &(WatchedAspect::Children, "/gone".into())));
    servers.zookeeper.drop_connections();
    await_event(&events, &changed("/"));
    await_event(&events, &deleted("/gone"));
}

#[test]
fn a_throttled_first_watch_fires_when_it_is_set() {
    for operation in [Exists, Get, Children] {
        println!("{operation:?}");
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        servers.in_order(&[(operation, Fail(THROTTLED))]);
        let expected = match operation {
            Exists => client.watch_data("/").map(|_| changed("/")),
            Get => client
                .get_watched(&["/".into()])
                .remove(0)
                .map(|_| changed("/")),
            _ => client.watch_children("/").map(|_| children_changed("/")),
        };
        await_event(&events, &expected.unwrap());
    }
}

#[test]
fn a_denied_watch_fails_its_call_and_can_be_set_later() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers.in_order(&[(Exists, Fail(NO_AUTH))]);
    client.watch_data("/a").unwrap_err();
    client.watch_data("/a").unwrap();
    client.create("/a", b"", Persistent).unwrap();
    assert_eq!(events.recv_timeout(LIMIT), Ok(created("/a")));
}

/// A server 3.4 closes the connection if the client drops the watcher in the late response.
#[test]
fn a_watch_outlives_the_timeout_of_its_call() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers.zookeeper.silence(true);
    client
        .with_timeout(Duration::from_millis(20))
        .watch_data("/a")
        .unwrap_err();
    servers.zookeeper.silence(false);
    client.create("/a", b"", Persistent).unwrap();
    assert_eq!(events.recv_timeout(LIMIT), Ok(created("/a")));
}

#[test]
fn a_dead_link_does_not_change_the_watches_of_the_next() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    let watches = &client.session.watches;
    let key = (WatchedAspect::Data, String::from("/a"));
    assert!(!watches.reserve(1, &key));
    client.watch_data("/a").unwrap();
    watches.postpone(1, &key);
    assert_eq!(watches.unset(), []);
    watches.forget(1, key);
    client.create("/a", b"", Persistent).unwrap();
    assert_eq!(events.recv_timeout(LIMIT), Ok(created("/a")));
}

#[test]
fn a_response_over_a_dead_link_leaves_its_watch_unset() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    let watches = Arc::clone(&client.session.watches);
    servers.before(Children, move || watches.detach());
    // The client drops the watcher, so the server closes the connection, and a next link would set the watch.
    servers.zookeeper.refuse_connections(true).unwrap();
    client.watch_children("/").unwrap();
    assert_eq!(client.session.watches.unset().len(), 1);
    servers.zookeeper.refuse_connections(false).unwrap();
}

#[test]
fn watches_end_with_their_session() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    client.watch_data("/old").unwrap();
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    await_new_session(&events);
    client.watch_data("/new").unwrap();
    client.create("/old", b"", Persistent).unwrap();
    client.create("/new", b"", Persistent).unwrap();
    assert_eq!(events.recv_timeout(LIMIT), Ok(created("/new")));
}

#[test]
fn a_watched_node_is_not_remembered_after_a_disconnect() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let read = || {
        client
            .while_connected()
            .get_watched(&["/".into()])
            .remove(0)
    };
    read().unwrap();
    servers.always(&[(Resume, Close)]);
    servers.zookeeper.drop_connections();
    await_session(&events, Disconnected);
    read().unwrap_err();
    servers.always(&[]);
}

#[test]
fn a_node_is_not_remembered_if_its_event_overtakes_the_call() {
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    let watched = &client.session.events.watched;
    assert_eq!(watched.get("/"), None);
    let outdated = client.watch_data("/").unwrap();
    client.set("/", b"new", None).unwrap();
    await_event(&events, &changed("/"));
    watched.on_read("/", outdated.as_ref());
    assert_eq!(watched.get("/"), None);
}
