//! A server that throttles the requests for watches, as ZooKeeper 3.7 can under load, and keeps the connection.

use std::time::Duration;

use crate::zk::NodeLifetime::Persistent;
use crate::zk::SessionEvent;
use crate::zk::tests::scripted_servers::{Action::*, Operation::*, ScriptedServers, THROTTLED};
use crate::zk::tests::{LIMIT, await_session, changed, children_changed, settle};

#[test]
fn throttled_watches_are_restored_on_the_same_connection() {
    for changes_while_throttled in [true, false] {
        let servers = ScriptedServers::start(1);
        let (client, events) = servers.connect();
        client.create("/a", b"", Persistent).unwrap();
        client.watch_data("/a").unwrap();
        client.watch_children("/a").unwrap();
        let change = || {
            client.set("/a", b"new", None).unwrap();
            client.create("/a/b", b"", Persistent).unwrap();
        };

        servers.always(&[(Exists, Fail(THROTTLED)), (Children, Fail(THROTTLED))]);
        servers.zookeeper.restart().unwrap();
        await_session(&events, SessionEvent::Reconnected);
        servers.await_requests(Exists, 2);
        servers.await_requests(Children, 2);
        assert!(servers.pauses(Exists)[0] >= Duration::from_millis(500));
        if changes_while_throttled {
            change();
            servers.always(&[]);
        } else {
            servers.always(&[]);
            servers.await_requests(Exists, 1);
            servers.await_requests(Children, 1);
            settle(&client);
            assert!(events.is_empty());
            change();
        }

        let seen = [(); 2].map(|()| events.recv_timeout(LIMIT).unwrap());
        for event in [changed("/a"), children_changed("/a")] {
            assert!(seen.contains(&event), "{changes_while_throttled}: {seen:?}");
        }
    }
}
