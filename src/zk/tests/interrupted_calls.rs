//! A request or its response is lost, or another client changes the node just before it.

use crate::embedded::CreateMode;
use crate::zk::NodeLifetime::{Ephemeral, Persistent};
use crate::zk::tests::scripted_servers::{
    Action::*, NO_AUTH, Operation::*, ScriptedServers, THROTTLED,
};
use crate::zk::tests::{await_event, changed, connect_to, numbered_paths};
use crate::zk::{CreateOutcome, ZkClient, ZkError};

#[test]
fn a_lost_read_does_not_report_a_missing_node() {
    type Finds = fn(&ZkClient) -> bool;
    let reads: [(_, _, Finds); 6] = [
        ("get", Get, |it| it.exists("/").unwrap()),
        ("children", Children, |it| {
            it.children("/").unwrap().is_some()
        }),
        ("stat_all", Exists, |it| {
            matches!(it.stat_all(&["/".into()])[0], Ok(Some(_)))
        }),
        ("get_watched", Get, |it| {
            matches!(it.get_watched(&["/".into()])[0], Ok(Some(_)))
        }),
        ("watch_data", Exists, |it| {
            it.watch_data("/").unwrap().is_some()
        }),
        ("watch_children", Children, |it| {
            it.watch_children("/").unwrap().is_some()
        }),
    ];
    let servers = ScriptedServers::start(1);
    for (label, operation, finds_root) in reads {
        println!("{label}");
        let (client, _events) = servers.connect();
        servers.in_order(&[(operation, Close)]);
        assert!(finds_root(&client));
    }
}

#[test]
fn a_temporary_error_repeats_only_its_request() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    // The other codes are ConnectionLoss, OperationTimeout, SessionMoved and NotReadOnly.
    let failures = [THROTTLED, -4, -7, -118, -119].map(|code| (Get, Fail(code)));
    servers.in_order(&failures);
    let paths = numbered_paths(failures.len() + 1);
    for node in client.get_all(&paths) {
        assert_eq!(node.unwrap(), None);
    }
    assert_eq!(servers.arrivals(Get).len(), paths.len() + failures.len());
}

/// zookeeper-client ends its calls and watchers at this code, but only a handshake shows whether the session lives.
#[test]
fn reads_and_watches_survive_a_false_expiry() {
    const SESSION_EXPIRED: i32 = -112;
    let servers = ScriptedServers::start(1);
    let (client, events) = servers.connect();
    client.watch_data("/").unwrap();
    servers.in_order(&[(Get, Fail(SESSION_EXPIRED))]);
    assert!(client.exists("/").unwrap());
    client.set("/", b"new", None).unwrap();
    await_event(&events, &changed("/"));
}

#[test]
fn an_interrupted_write_takes_effect_once() {
    for (action, sent) in [(Close, 2), (LoseResponse, 1)] {
        println!("{action:?}");
        let servers = ScriptedServers::start(1);
        let (client, _events) = servers.connect();
        client.create_with_parents("/b/c", b"", Persistent).unwrap();
        let writes = [Create, Set, Delete, Multi];
        servers.in_order(&writes.map(|it| (it, action)));
        assert_eq!(
            client.create("/a", b"", Ephemeral).unwrap(),
            CreateOutcome::Created
        );
        assert_eq!(client.set("/a", b"new", Some(0)).unwrap(), 1);
        assert!(client.delete("/a").unwrap());
        client
            .delete_together(vec!["/b/c".into(), "/b".into()])
            .unwrap();
        assert!(!client.exists("/a").unwrap() && !client.exists("/b").unwrap());
        assert_eq!(writes.map(|it| servers.arrivals(it).len()), [sent; 4]);
    }
}

#[test]
fn a_node_that_changes_before_its_deletion_stays() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    client.create("/a", b"", Persistent).unwrap();
    let other = servers.zookeeper.local_session();
    servers.before(Delete, move || _ = other.set("/a", b"new", None).unwrap());
    assert!(!client.delete("/a").unwrap());
    assert!(client.exists("/a").unwrap());
}

#[test]
fn a_node_that_vanishes_before_its_deletion_is_no_error() {
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    client.create("/a", b"", Persistent).unwrap();
    let other = servers.zookeeper.local_session();
    servers.before(Delete, move || other.delete("/a", None).unwrap());
    assert!(!client.delete("/a").unwrap());
}

#[test]
fn a_denied_request_names_the_node_with_the_acl() {
    let servers = ScriptedServers::start(1);
    let other = servers.zookeeper.local_session();
    other.create("/kafka", b"", CreateMode::Persistent).unwrap();
    let (client, _events) = connect_to(&(servers.connect_string() + "/kafka"), 20_000);
    client.create_with_parents("/a/b", b"", Persistent).unwrap();
    servers.always(&[Get, Children, Set, Create, Delete].map(|it| (it, Fail(NO_AUTH))));
    for (error, expected) in [
        (client.get("/a").err(), "READ denied on /kafka/a"),
        (client.watch_children("/a").err(), "READ denied on /kafka/a"),
        (
            client.set("/a", b"", None).err(),
            "WRITE denied on /kafka/a",
        ),
        (
            client.create("/b", b"", Persistent).err(),
            "CREATE denied on /kafka",
        ),
        (client.delete("/a/b").err(), "DELETE denied on /kafka/a"),
    ] {
        assert_eq!(
            error.as_ref().map(ZkError::to_string).as_deref(),
            Some(expected)
        );
    }
}

#[test]
fn a_denied_request_names_the_owner_but_not_its_hash() {
    // One entry with all permissions, and the 68 bytes of the node's state.
    let entry = b"\0\0\0\x01\0\0\0\x1f\0\0\0\x06digest\0\0\0\x08bob:hash";
    let acl = [&entry[..], &[0; 68]].concat().leak();
    let servers = ScriptedServers::start(1);
    let (client, _events) = servers.connect();
    servers.always(&[(Set, Fail(NO_AUTH)), (GetAcl, Respond(acl))]);
    let error = crate::Error::from(client.set("/", b"", None).unwrap_err()).chain();
    assert!(error.contains("it belongs to digest:bob, but"), "{error}");
}
