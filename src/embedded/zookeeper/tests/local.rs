//! Tests of local sessions.

use std::time::Duration;

use crate::embedded::CreateMode::{Ephemeral, EphemeralSequential, Persistent};
use crate::embedded::zookeeper::tests::{LIMIT, start};
use crate::embedded::{LocalEvent, NodeError};
use crate::support::{ZooKeeperShell, wait_until};

#[test]
fn a_local_session_supports_all_operations() {
    let server = start();
    let session = server.local_session();
    assert_eq!(session.create("/a", b"one", Persistent), Ok("/a".into()));
    assert_eq!(
        session.create("/a", b"two", Persistent),
        Err(NodeError::NodeExists)
    );
    assert_eq!(
        session.create_with_parents("/a/b/c/n-", b"", EphemeralSequential),
        Ok("/a/b/c/n-0000000000".into())
    );
    assert_eq!(
        session.create_with_parents("/a/b/c/n-0000000000/d", b"", Persistent),
        Err(NodeError::NoChildrenForEphemerals)
    );
    assert_eq!(session.children("/a"), Ok(vec!["b".into()]));
    assert_eq!(session.set("/a", b"two", Some(0)).unwrap().version, 1);
    assert_eq!(session.set("/a", b"", Some(0)), Err(NodeError::BadVersion));
    let (data, stat) = session.get("/a").unwrap();
    assert_eq!((data, stat.version), (b"two".to_vec(), 1));
    assert_eq!(session.get("/x"), Err(NodeError::NoNode));
    assert_eq!(session.exists("/x"), Ok(None));
    assert_eq!(session.delete("/a", None), Err(NodeError::NotEmpty));
    assert_eq!(session.delete("/a/b/c/n-0000000000", Some(0)), Ok(()));
    let other = ZooKeeperShell::connect(&server.connect_string());
    assert_eq!(other.get("/a").unwrap(), "two");
}

#[test]
fn records_each_successful_write_in_order() {
    let server = start();
    let session = server.local_session();
    session.create("/earlier", b"", Persistent).unwrap();
    let writes = server.record_writes();
    session.create("/a", b"7", Persistent).unwrap();
    session.set("/a", b"3", None).unwrap();
    session.set("/a", b"rejected", Some(0)).unwrap_err();
    session.set("/a", b"8", None).unwrap();
    session.delete("/a", None).unwrap();
    let expected = [b"7", b"3", b"8"].map(|data| (String::from("/a"), data.to_vec()));
    assert_eq!(Vec::from_iter(writes.try_iter()), expected);
}

#[test]
fn ephemeral_nodes_end_with_their_session() {
    let server = start();
    let other = ZooKeeperShell::connect(&server.connect_string());
    for close in [true, false] {
        let session = server.local_session();
        session.create("/e", b"", Ephemeral).unwrap();
        let owner = other.stat("/e").unwrap().ephemeral_owner;
        assert_eq!(owner, Some(session.id()));
        if close {
            session.close();
            assert!(!other.exists("/e"));
        } else {
            session.abandon(Duration::from_secs(1));
            assert!(other.exists("/e"));
            wait_until(LIMIT, "the session to expire", || !other.exists("/e"));
        }
    }
    assert_eq!(server.sessions().len(), 1);
}

#[test]
fn a_local_session_gets_watch_events() {
    let server = start();
    let session = server.local_session();
    let other = ZooKeeperShell::connect(&server.connect_string());
    assert_eq!(session.exists_and_watch("/a"), Ok(None));
    assert_eq!(session.next_event(Duration::ZERO), None);
    other.put("/a", "one").unwrap();
    // The event precedes the response to the write.
    let created = LocalEvent::NodeCreated("/a".into());
    assert_eq!(session.next_event(Duration::ZERO), Some(created));
    session.get_and_watch("/a").unwrap();
    session.children_and_watch("/a").unwrap();
    other.put("/a", "two").unwrap();
    other.put("/a/b", "").unwrap();
    session.events_ready().recv_timeout(LIMIT).unwrap();
    let events = [
        LocalEvent::DataChanged("/a".into()),
        LocalEvent::ChildrenChanged("/a".into()),
    ];
    assert_eq!(session.take_events(), events);
    session.get_and_watch("/a/b").unwrap();
    other.delete("/a/b").unwrap();
    let deleted = LocalEvent::NodeDeleted("/a/b".into());
    assert_eq!(session.next_event(LIMIT), Some(deleted));
}

#[test]
fn a_local_session_survives_a_restart_and_can_expire() {
    let server = start();
    let session = server.local_session();
    session.create("/e", b"", Ephemeral).unwrap();
    server.stop();
    assert_eq!(session.get("/e"), Err(NodeError::ConnectionLoss));
    server.restart().unwrap();
    assert!(session.get("/e").is_ok());

    assert!(server.expire_session(session.id()));
    assert!(!server.expire_session(session.id()));
    assert_eq!(session.next_event(LIMIT), Some(LocalEvent::Expired));
    assert_eq!(session.get("/e"), Err(NodeError::SessionExpired));
    assert_eq!(
        server.local_session().exists("/e"),
        Ok(None),
        "deleted with its session"
    );

    let session = server.local_session();
    drop(server);
    assert_eq!(session.exists("/"), Err(NodeError::ConnectionLoss));
}
