//! Tests of the protocol, which also run against a real server of ZooKeeper 3.4.6.

use std::io::Write;

use crate::embedded::zookeeper::data::node::Stat;
use crate::embedded::zookeeper::data::session::password_of;
use crate::embedded::zookeeper::tests::wire_client::{
    WireClient, connect_request, create, four_letter_word, socket, stat,
};
use crate::embedded::zookeeper::wire::jute::{RecordReader, RecordWriter};
use crate::embedded::zookeeper::wire::request::op_code;
use crate::zk::tests::servers::{TestZooKeeper, on_server};

/// Runs each scenario also on ZooKeeper 3.4.6, which the embedded server imitates.
macro_rules! on_both_servers {
    ($($scenarios:tt)*) => {
        on_server! { on_embedded, false, Embedded; $($scenarios)* }
        #[cfg(feature = "real-brokers")]
        on_server! {
            on_3_4_6, false, Real(crate::support::ZooKeeperVersion::V3_4_6); $($scenarios)*
        }
    };
}

on_both_servers! {
    crate::zk::tests::servers::ServerKind::start;
    each_error_has_its_code,
    an_unknown_request_closes_the_connection,
    a_truncated_request_returns_an_error,
    an_invalid_frame_length_closes_the_connection,
    stat_describes_the_history_of_a_node,
    a_failed_write_has_a_transaction_id,
    sequential_names_count_deleted_children,
    a_node_may_have_no_data,
    stores_and_returns_access_lists,
    a_new_server_has_system_nodes,
    a_multi_executes_all_operations,
    a_failed_multi_changes_nothing,
    rejects_a_multi_with_an_unknown_operation,
    an_event_precedes_the_response_to_its_write,
    a_deletion_sends_one_event_per_client,
    restored_watches_report_missed_changes,
    resuming_a_session_requires_its_password,
    resuming_a_session_closes_its_old_connection,
    closing_a_session_closes_the_connection,
    rejects_a_client_that_has_seen_a_newer_state,
    only_known_auth_schemes_are_accepted,
    responds_to_four_letter_words,
    an_old_client_gets_no_read_only_field,
    a_session_timeout_is_negotiated,
}

type TestServer = Box<dyn TestZooKeeper>;

fn open(server: &TestServer) -> WireClient {
    WireClient::open(&server.connect_string())
}

fn each_error_has_its_code(server: TestServer) {
    let mut client = open(&server);
    assert_eq!(client.create("/a", 0).error, 0);
    assert_eq!(client.create("/a/b", 0).error, 0);
    assert_eq!(client.create("/e", 1).error, 0);
    for (path, flags, code) in [
        ("/a", 0, -110),
        ("/x/y", 0, -101),
        ("/e/f", 0, -108),
        ("/e/f", 1, -108),
        ("/", 0, -110),
        ("/a/", 0, -8),
        ("a", 0, -8),
        ("/a/..", 0, -8),
        ("/a/\u{1}", 0, -8),
        ("/a\0", 0, -8),
        ("/new", 9, -8),
        ("/x/y", 9, -101),
    ] {
        let reply = client.create(path, flags);
        assert_eq!(reply.error, code, "{path:?}");
        assert!(reply.body.is_empty(), "{path:?}");
    }
    for (path, version, code) in [
        ("/a", 7, -103),
        ("/a", -1, -111),
        ("/a", 0, -111),
        ("/x", -1, -101),
        ("/x/y", -1, -101),
        ("/", -1, -8),
        ("/zookeeper", -1, -8),
        ("/zookeeper/quota", -1, -8),
        ("a", -1, -8),
    ] {
        assert_eq!(client.delete(path, version).error, code, "{path:?}");
    }
    assert_eq!(client.set("/x", b"", -1).error, -101);
    assert_eq!(client.set("/a", b"", 1).error, -103);
    assert_eq!(client.exists("/x", false).error, -101);
    assert_eq!(client.exists("/a\0", false).error, -8);
    for op_code in [
        op_code::GET_DATA,
        op_code::GET_CHILDREN,
        op_code::GET_CHILDREN_2,
    ] {
        let reply = client.call(op_code, |body| body.string("/x").bool(true));
        assert_eq!((reply.error, reply.body), (-101, vec![]));
    }
    let no_acl = |body: RecordWriter| body.string("/b").buffer(None).acl(&[]).i32(0);
    assert_eq!(client.call(op_code::CREATE, no_acl).error, -114);
}

fn an_unknown_request_closes_the_connection(server: TestServer) {
    for unknown in [15, 18, 106, 12345] {
        let mut client = open(&server);
        let reply = client.call(unknown, |body| body.string("/a"));
        assert_eq!((reply.error, reply.body), (-6, vec![]), "{unknown}");
        client.expect_end();
        let session = client.session;
        let back = WireClient::resume(&server.connect_string(), session, 0, &password_of(session));
        assert!(back.is_some(), "the session survives");
    }
}

fn a_truncated_request_returns_an_error(server: TestServer) {
    let mut client = open(&server);
    for op_code in [
        op_code::CREATE,
        op_code::DELETE,
        op_code::EXISTS,
        op_code::GET_DATA,
        op_code::SET_DATA,
        op_code::GET_CHILDREN,
        op_code::SYNC,
        op_code::MULTI,
        op_code::SET_WATCHES,
    ] {
        let reply = client.call(op_code, |body| body.i32(1000));
        assert_eq!((reply.error, reply.body), (-5, vec![]), "{op_code}");
    }
    assert_eq!(client.exists("/", false).error, 0);
}

fn an_invalid_frame_length_closes_the_connection(server: TestServer) {
    for length in [-1, i32::MIN, 0x10_0000, i32::MAX] {
        let mut client = open(&server);
        client.socket.write_all(&length.to_be_bytes()).unwrap();
        client.expect_end();
    }
    // The longest valid frame, and one that is a byte longer.
    let longest = vec![7; 0xf_ffff - 4 - 4 - 4 - "/missing".len() - 4 - 4];
    let mut client = open(&server);
    assert_eq!(client.set("/missing", &longest, -1).error, -101);
    let frame = RecordWriter::new().i32(2).i32(op_code::SET_DATA);
    let frame = frame.string("/missing!").buffer(Some(&longest)).i32(-1);
    // Fails if the server closes the connection early.
    let _ = client.socket.write_all(&frame.finish());
    client.expect_end();
}

fn stat_describes_the_history_of_a_node(server: TestServer) {
    let mut client = open(&server);
    let created = client.create("/a", 0).zxid;
    let written = client.set("/a", b"longer", -1).zxid;
    client.create("/a/b", 0);
    client.create("/a/c", 1);
    client.delete("/a/b", -1);
    let child = client.create("/a/d", 0).zxid;
    let found = client.stat("/a");
    assert!(found.mtime >= found.ctime && found.ctime > 1_400_000_000_000);
    let expected = Stat {
        czxid: created,
        mzxid: written,
        pzxid: child,
        ctime: found.ctime,
        mtime: found.mtime,
        version: 1,
        cversion: 4,
        aversion: 0,
        ephemeral_owner: None,
        data_length: 6,
        num_children: 2,
    };
    assert_eq!(found, expected);
    let deleted = client.delete("/a/d", -1).zxid;
    let found = client.stat("/a");
    assert_eq!(
        (found.pzxid, found.cversion, found.num_children),
        (deleted, 5, 1)
    );
    let ephemeral = client.stat("/a/c");
    assert_eq!(ephemeral.ephemeral_owner, Some(client.session));
    assert_eq!((ephemeral.version, ephemeral.data_length), (0, 4));
    assert_eq!(ephemeral.mzxid, ephemeral.czxid);
    assert_eq!(ephemeral.pzxid, ephemeral.czxid);
}

fn a_failed_write_has_a_transaction_id(server: TestServer) {
    let mut client = open(&server);
    let first = client.create("/a", 0).zxid;
    assert_eq!(client.create("/a", 0).zxid, first + 1);
    assert_eq!(client.delete("/x", -1).zxid, first + 2);
    assert_eq!(client.exists("/a", false).zxid, first + 2);
    let _other = open(&server);
    assert_eq!(
        client.exists("/x", false).zxid,
        first + 3,
        "opening a session is a transaction"
    );
}

fn sequential_names_count_deleted_children(server: TestServer) {
    let mut client = open(&server);
    client.create("/q", 0);
    let mut name = |flags| {
        let reply = client.create("/q/n-", flags);
        let mut reader = RecordReader::new(&reply.body);
        (reply.error, reader.string("path").unwrap())
    };
    assert_eq!(name(2), (0, String::from("/q/n-0000000000")));
    assert_eq!(name(3), (0, String::from("/q/n-0000000001")));
    client.delete("/q/n-0000000000", -1);
    client.create("/q/other", 0);
    let reply = client.create("/q/", 2);
    let path = RecordReader::new(&reply.body).string("path").unwrap();
    assert_eq!(path, "/q/0000000003");
}

fn a_node_may_have_no_data(server: TestServer) {
    let mut client = open(&server);
    let reply = client.call(op_code::CREATE, |body| {
        let body = body.string("/null").buffer(None).i32(1).i32(31);
        body.string("world").string("anyone").i32(0)
    });
    assert_eq!(reply.error, 0);
    let reply = client.call(op_code::GET_DATA, |body| body.string("/null").bool(false));
    let mut reader = RecordReader::new(&reply.body);
    assert_eq!(reader.buffer("data").unwrap(), None);
    assert_eq!(stat(&mut reader).data_length, 0);
    assert!(reader.is_empty());
}

fn stores_and_returns_access_lists(server: TestServer) {
    let mut client = open(&server);
    client.create("/a", 0);
    let entries = |body: RecordWriter| body.i32(1).i32(31).string("world").string("anyone");
    let reply = client.call(op_code::SET_ACL, |body| entries(body.string("/a")).i32(-1));
    assert_eq!(stat(&mut RecordReader::new(&reply.body)).aversion, 1);
    let reply = client.call(op_code::SET_ACL, |body| entries(body.string("/a")).i32(0));
    assert_eq!(reply.error, -103);
    let reply = client.call(op_code::GET_ACL, |body| body.string("/a"));
    let expected = entries(RecordWriter::new()).finish();
    assert!(reply.body.starts_with(&expected[4..]));
}

fn a_new_server_has_system_nodes(server: TestServer) {
    let mut client = open(&server);
    let root = client.stat("/");
    let expected = Stat {
        cversion: -1,
        num_children: 1,
        ..Stat::default()
    };
    assert_eq!(root, expected);
    let reply = client.call(op_code::GET_CHILDREN_2, |body| body.string("/").bool(false));
    let mut reader = RecordReader::new(&reply.body);
    assert_eq!(reader.strings("children").unwrap(), ["zookeeper"]);
    assert_eq!(stat(&mut reader), expected);
    assert_eq!(client.stat("/zookeeper/quota").num_children, 0);
    let reply = client.call(op_code::SYNC, |body| body.string("/zookeeper"));
    let path = RecordReader::new(&reply.body).string("path").unwrap();
    assert_eq!(path, "/zookeeper");
}

fn header(body: RecordWriter, op_code: i32, is_done: bool) -> RecordWriter {
    body.i32(op_code).bool(is_done).i32(-1)
}

fn a_multi_executes_all_operations(server: TestServer) {
    let mut client = open(&server);
    client.create("/old", 0);
    let reply = client.call(op_code::MULTI, |body| {
        let body = create(header(body, op_code::CREATE, false), "/a", 0);
        let body = create(header(body, op_code::CREATE, false), "/a/n", 3);
        let body = header(body, op_code::SET_DATA, false).string("/a");
        let body = body.buffer(Some(b"new")).i32(0);
        let body = header(body, op_code::CHECK, false).string("/a").i32(1);
        let body = header(body, op_code::DELETE, false).string("/old").i32(0);
        header(body, -1, true)
    });
    assert_eq!(reply.error, 0);
    let found = client.stat("/a");
    let during = Stat {
        num_children: 1,
        ..found
    };
    let header = |body: RecordWriter, op_code| body.i32(op_code).bool(false).i32(0);
    let expected = header(RecordWriter::new(), op_code::CREATE).string("/a");
    let expected = header(expected, op_code::CREATE).string("/a/n0000000000");
    let expected = header(expected, op_code::SET_DATA).stat(&during);
    let expected = header(expected, op_code::CHECK);
    let expected = header(expected, op_code::DELETE);
    let expected = expected.i32(-1).bool(true).i32(-1).finish();
    assert_eq!(reply.body, expected[4..]);
    assert_eq!((found.czxid, found.mzxid), (reply.zxid, reply.zxid));
    assert_eq!(client.exists("/old", false).error, -101);
}

fn a_failed_multi_changes_nothing(server: TestServer) {
    let mut client = open(&server);
    client.create("/old", 0);
    client.create("/old/child", 1);
    let before = [
        client.stat("/"),
        client.stat("/old"),
        client.stat("/old/child"),
    ];
    client.exists("/old", true);
    let reply = client.call(op_code::MULTI, |body| {
        let body = header(body, op_code::SET_DATA, false).string("/old");
        let body = body.buffer(Some(b"new")).i32(-1);
        let body = create(header(body, op_code::CREATE, false), "/old/n", 2);
        let body = create(header(body, op_code::CREATE, false), "/a", 1);
        let body = header(body, op_code::DELETE, false);
        let body = body.string("/old/child").i32(-1);
        let body = header(body, op_code::CHECK, false).string("/old").i32(7);
        let body = create(header(body, op_code::CREATE, false), "/b", 0);
        header(body, -1, true)
    });
    assert_eq!(reply.error, 0);
    let mut expected = RecordWriter::new();
    for code in [0, 0, 0, 0, -103, -2] {
        expected = expected.i32(-1).bool(false).i32(code).i32(code);
    }
    let expected = expected.i32(-1).bool(true).i32(-1).finish();
    assert_eq!(reply.body, expected[4..]);
    let after = [
        client.stat("/"),
        client.stat("/old"),
        client.stat("/old/child"),
    ];
    assert_eq!(after, before);
    for path in ["/a", "/b", "/old/n0000000001"] {
        assert_eq!(client.exists(path, false).error, -101);
    }
    // The watch did not fire, and is still set.
    client.send(op_code::SET_DATA, |body| {
        body.string("/old").buffer(Some(b"new")).i32(0)
    });
    assert_eq!(client.event(), (3, String::from("/old")));
    assert_eq!(client.reply().error, 0);
    let reply = client.create("/old/n", 2);
    let path = RecordReader::new(&reply.body).string("path").unwrap();
    assert_eq!(path, "/old/n0000000001", "the counter is unchanged");
    let session = client.session;
    client.call(op_code::CLOSE_SESSION, |body| body);
    let mut client = open(&server);
    assert_ne!(client.session, session);
    assert_eq!(
        client.exists("/old/child", false).error,
        -101,
        "still owned"
    );
}

fn rejects_a_multi_with_an_unknown_operation(server: TestServer) {
    let mut client = open(&server);
    let reply = client.call(op_code::MULTI, |body| {
        let body = create(header(body, op_code::CREATE, false), "/a", 0);
        let body = create(header(body, 15, false), "/b", 0);
        header(body, -1, true)
    });
    assert_eq!((reply.error, reply.body), (-5, vec![]));
    assert_eq!(client.exists("/a", false).error, -101);
}

fn an_event_precedes_the_response_to_its_write(server: TestServer) {
    let mut client = open(&server);
    let mut other = open(&server);
    client.create("/a", 0);
    for one in [&mut client, &mut other] {
        one.exists("/a", true);
        one.call(op_code::GET_DATA, |body| body.string("/a").bool(true));
        one.call(op_code::GET_CHILDREN, |body| body.string("/a").bool(true));
        assert_eq!(one.exists("/a/b", true).error, -101);
    }
    client.send(op_code::SET_DATA, |body| {
        body.string("/a").buffer(Some(b"")).i32(-1)
    });
    assert_eq!(client.event(), (3, String::from("/a")));
    assert_eq!(client.reply().error, 0);
    client.send(op_code::CREATE, |body| create(body, "/a/b", 0));
    assert_eq!(client.event(), (1, String::from("/a/b")));
    assert_eq!(client.event(), (4, String::from("/a")));
    assert_eq!(client.reply().error, 0);
    assert_eq!(client.set("/a", b"", -1).error, 0, "each fires once");
    assert_eq!(other.event(), (3, String::from("/a")));
    assert_eq!(other.event(), (1, String::from("/a/b")));
    assert_eq!(other.event(), (4, String::from("/a")));
    assert_eq!(other.exists("/a", false).error, 0);
}

fn a_deletion_sends_one_event_per_client(server: TestServer) {
    let mut client = open(&server);
    client.create("/a", 0);
    client.create("/a/b", 0);
    client.exists("/a/b", true);
    for path in ["/a/b", "/a"] {
        client.call(op_code::GET_CHILDREN, |body| body.string(path).bool(true));
    }
    client.send(op_code::DELETE, |body| body.string("/a/b").i32(-1));
    assert_eq!(client.event(), (2, String::from("/a/b")));
    assert_eq!(client.event(), (4, String::from("/a")));
    assert_eq!(client.reply().error, 0);
}

fn restored_watches_report_missed_changes(server: TestServer) {
    let mut client = open(&server);
    for path in ["/set", "/gone", "/quiet", "/parent", "/again"] {
        client.create(path, 0);
    }
    let seen = client.exists("/", false).zxid;
    client.set("/set", b"", -1);
    client.delete("/gone", -1);
    client.create("/parent/child", 0);
    client.delete("/again", -1);
    client.create("/again", 0);
    client.create("/new", 0);
    let paths = |texts: &[&str]| {
        texts
            .iter()
            .map(|text| (*text).to_owned())
            .collect::<Vec<_>>()
    };
    client.send(op_code::SET_WATCHES, |body| {
        body.i64(seen)
            .strings(paths(&["/set", "/gone", "/quiet", "/again"]).iter())
            .strings(paths(&["/new", "/missing"]).iter())
            .strings(paths(&["/parent", "/gone", "/quiet"]).iter())
    });
    for (kind, path) in [
        (3, "/set"),
        (2, "/gone"),
        (3, "/again"),
        (1, "/new"),
        (4, "/parent"),
        (2, "/gone"),
    ] {
        assert_eq!(client.event(), (kind, path.to_owned()));
    }
    let reply = client.reply();
    assert_eq!((reply.error, reply.body), (0, vec![]));
    client.send(op_code::SET_DATA, |body| {
        body.string("/quiet").buffer(None).i32(-1)
    });
    assert_eq!(client.event(), (3, String::from("/quiet")));
    assert_eq!(client.reply().error, 0);
    client.send(op_code::CREATE, |body| create(body, "/missing", 0));
    assert_eq!(client.event(), (1, String::from("/missing")));
    assert_eq!(client.reply().error, 0);
}

fn resuming_a_session_requires_its_password(server: TestServer) {
    let mut client = open(&server);
    client.create("/e", 1);
    let session = client.session;
    drop(client);
    let address = server.connect_string();
    assert!(WireClient::resume(&address, session, 0, &[1; 16]).is_none());
    assert!(WireClient::resume(&address, session, 0, &[]).is_none());
    assert!(WireClient::resume(&address, 12345, 0, &password_of(12345)).is_none());
    let mut back = WireClient::resume(&address, session, 0, &password_of(session)).unwrap();
    assert_eq!(back.session, session);
    assert_eq!(back.stat("/e").ephemeral_owner, Some(session));
}

fn resuming_a_session_closes_its_old_connection(server: TestServer) {
    let mut first = open(&server);
    let password = password_of(first.session);
    let mut second =
        WireClient::resume(&server.connect_string(), first.session, 0, &password).unwrap();
    first.expect_end();
    assert_eq!(second.create("/e", 1).error, 0);
    assert_eq!(second.stat("/e").ephemeral_owner, Some(first.session));
}

fn closing_a_session_closes_the_connection(server: TestServer) {
    let mut other = open(&server);
    let mut client = open(&server);
    client.create("/e", 1);
    assert_eq!(other.exists("/e", true).error, 0);
    let reply = client.call(op_code::CLOSE_SESSION, |body| body);
    assert_eq!((reply.error, reply.body), (0, vec![]));
    client.expect_end();
    assert_eq!(other.event(), (2, String::from("/e")));
    assert_eq!(other.exists("/e", false).error, -101);
    let password = password_of(client.session);
    let back = WireClient::resume(&server.connect_string(), client.session, 0, &password);
    assert!(back.is_none());
}

fn rejects_a_client_that_has_seen_a_newer_state(server: TestServer) {
    let client = open(&server);
    let password = password_of(client.session);
    let request = connect_request(client.session, i64::MAX, 30_000, &password);
    let mut from_the_future = WireClient::open(&server.connect_string());
    from_the_future.socket = socket(&server.connect_string());
    from_the_future.socket.write_all(&request).unwrap();
    from_the_future.expect_end();
}

fn only_known_auth_schemes_are_accepted(server: TestServer) {
    let mut client = open(&server);
    let auth = |scheme: &'static str| {
        move |body: RecordWriter| body.i32(0).string(scheme).buffer(Some(b"user:secret"))
    };
    let reply = client.call(op_code::AUTH, auth("digest"));
    assert_eq!((reply.error, reply.body), (0, vec![]));
    assert_eq!(client.call(op_code::AUTH, auth("unheard-of")).error, -115);
    client.expect_end();
}

fn responds_to_four_letter_words(server: TestServer) {
    let address = server.connect_string();
    let mut client = open(&server);
    client.create("/e", 1);
    assert_eq!(four_letter_word(&address, "ruok"), "imok");
    for word in ["srvr", "stat"] {
        let response = four_letter_word(&address, word);
        assert!(
            response.starts_with("Zookeeper version: 3.4.6"),
            "{response}"
        );
        let line = |text: &str| response.lines().any(|line| line == text);
        assert!(
            line("Mode: standalone") && line("Node count: 5"),
            "{response}"
        );
        assert!(line("Zxid: 0x2"), "{response}");
        assert_eq!(response.contains("Clients:\n /127.0.0.1:"), word == "stat");
    }
    assert!(four_letter_word(&address, "cons").contains("/127.0.0.1:"));
    let dump = four_letter_word(&address, "dump");
    let owner = format!(
        "Sessions with Ephemerals (1):\n{:#x}:\n\t/e\n",
        client.session
    );
    assert!(dump.contains(&owner), "{dump}");
}

fn an_old_client_gets_no_read_only_field(server: TestServer) {
    let mut client = open(&server);
    client.socket = socket(&server.connect_string());
    let request = connect_request(0, 0, 30_000, &[0; 16]);
    let body = &request[4..request.len() - 1];
    client.socket.write_all(&44_i32.to_be_bytes()).unwrap();
    client.socket.write_all(body).unwrap();
    assert_eq!(client.frame().unwrap().len(), 36);
}

fn a_session_timeout_is_negotiated(server: TestServer) {
    for (wanted, granted) in [(1, 1000), (-5, 1000), (4321, 4321), (i32::MAX, 60_000)] {
        let mut client = open(&server);
        client.socket = socket(&server.connect_string());
        let request = connect_request(0, 0, wanted, &[0; 16]);
        client.socket.write_all(&request).unwrap();
        let response = client.frame().unwrap();
        let mut reader = RecordReader::new(&response[4..]);
        assert_eq!(reader.i32("timeout").unwrap(), granted);
    }
}
