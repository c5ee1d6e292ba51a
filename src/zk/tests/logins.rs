//! Each connection logs in, and only a rejection counts as a wrong password.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::address_order::tests::name_of;
use crate::config::ConsumerConfig;
use crate::support::{ZooKeeperShell, repeat_after_stall};
use crate::zk::NodeLifetime::Persistent;
use crate::zk::SessionEvent::{Disconnected, LoginFailed, Reconnected};
use crate::zk::tests::scripted_servers::{
    Action, Action::*, NO_AUTH, Operation::*, ScriptedServers, THROTTLED,
};
use crate::zk::tests::{LIMIT, assert_resumes, await_new_session, await_session};
use crate::zk::{ZkClient, ZkConfig, ZkEvent};

const PASSWORD: (&str, &str) = (
    "zookeeper.sasl.jaas.config",
    "org.apache.zookeeper.server.auth.DigestLoginModule required username=alice password=secret;",
);
const DIGEST: (&str, &str) = ("zookeeper.digest.auth", "bob:secret");
const AUTH_FAILED: Action = Fail(-115);
/// The response to the check of a login that the server has ignored.
const INVALID_ACL: Action = Fail(-114);
const VERSION_3_4: Action = Respond(b"Zookeeper version: 3.4.6");

/// A second login with a wrong password could lock the account.
#[test]
fn a_rejection_ends_the_start_and_reloads_the_files() {
    for (rules, expected) in [
        (
            &[(Login, AUTH_FAILED)][..],
            "rejected the login of sasl:alice",
        ),
        (&[(SetAcl, INVALID_ACL)], "but not the login of alice"),
        (
            &[(Probe, VERSION_3_4), (Login, Close)],
            "wrong user name or password",
        ),
    ] {
        println!("{rules:?}");
        let servers = ScriptedServers::start(1);
        servers.always(rules);
        let config = config(&servers, &[PASSWORD]);
        let loaded = config.security.credentials();
        let error = ZkClient::connect(config.clone()).err().unwrap().chain();
        assert!(
            error.contains(expected) && !error.contains("within"),
            "{error}"
        );
        assert_eq!(servers.arrivals(Login).len(), 1);
        assert!(!Arc::ptr_eq(&loaded, &config.security.credentials()));
    }
}

#[test]
fn only_the_other_servers_are_retried_after_a_rejection() {
    let servers = ScriptedServers::start(2);
    servers.in_order(&[(Login, AUTH_FAILED), (NewSession, Close)]);
    ZkClient::connect(config(&servers, &[PASSWORD])).unwrap();
    let logins = servers.arrivals(Login);
    assert_ne!(logins[0].port, logins[1].port);
}

#[test]
fn a_failure_at_another_address_hides_no_rejection() {
    let servers = ScriptedServers::start(2);
    servers.in_order(&[(Login, AUTH_FAILED), (NewSession, Close)]);
    let mut config = config(&servers, &[PASSWORD]);
    config.connect = name_of(&servers.addresses).to_string();
    let error = ZkClient::connect(config).err().unwrap().chain();
    assert!(error.contains("rejected the login"), "{error}");
    assert_eq!(servers.arrivals(NewSession).len(), 2);
}

#[test]
fn a_lost_connection_or_a_protected_root_is_no_rejection() {
    for (steps, logins) in [
        (&[(Login, Close)][..], 2),
        (
            &[
                (Probe, Respond(b"Zookeeper version: 3.8.4")),
                (Login, Close),
            ],
            2,
        ),
        (&[(SetAcl, Close)], 2),
        (&[(SetAcl, Fail(THROTTLED))], 2),
        (&[(SetAcl, Fail(NO_AUTH))], 1),
    ] {
        println!("{steps:?}");
        let servers = ScriptedServers::start(1);
        servers.in_order(steps);
        ZkClient::connect(config(&servers, &[PASSWORD])).unwrap();
        assert_eq!(servers.arrivals(Login).len(), logins);
    }
}

#[test]
fn a_silent_server_3_4_has_not_rejected_the_login() {
    let servers = ScriptedServers::start(1);
    servers.in_order(&[(Probe, VERSION_3_4), (Login, Silence)]);
    let mut config = config(&servers, &[PASSWORD]);
    config.session_timeout = Duration::from_secs(2);
    ZkClient::connect(config).unwrap();
}

#[test]
fn rejected_reconnects_back_off_and_keep_the_session() {
    let servers = ScriptedServers::start(1);
    let (_client, events) = ZkClient::connect(config(&servers, &[PASSWORD])).unwrap();
    servers.in_order(&[(SetAcl, INVALID_ACL), (Login, AUTH_FAILED)]);
    servers.zookeeper.drop_connections();
    await_session(&events, Disconnected);
    for _ in 0..2 {
        let event = events.recv_timeout(LIMIT).unwrap();
        assert_matches!(event, ZkEvent::Session(LoginFailed { .. }));
    }
    assert_eq!(
        events.recv_timeout(LIMIT),
        Ok(ZkEvent::Session(Reconnected))
    );
    let pauses = servers.pauses(Login);
    assert!(pauses[0] >= Duration::from_secs(1), "{pauses:?}");
    assert!(pauses[1] >= Duration::from_secs(2), "{pauses:?}");
}

#[test]
fn a_close_does_not_repeat_a_rejected_login() {
    repeat_after_stall(|| {
        let servers = ScriptedServers::start(1);
        let (client, _events) = ZkClient::connect(config(&servers, &[PASSWORD])).unwrap();
        servers.stall_reconnect();
        servers.always(&[(Login, AUTH_FAILED)]);
        client.close();
        assert_eq!(servers.arrivals(Login).len(), 1);
    });
}

/// The embedded server closes the connection at `whoAmI`, as servers before 3.7 do.
#[test]
fn each_link_logs_in_but_an_old_server_gets_one_who_am_i() {
    let servers = ScriptedServers::start(1);
    let (client, events) = ZkClient::connect(config(&servers, &[PASSWORD, DIGEST])).unwrap();
    servers.zookeeper.drop_connections();
    assert_resumes(&events);
    assert_eq!(
        [Login, Digest, WhoAmI].map(|it| servers.arrivals(it).len()),
        [3, 3, 1]
    );
    servers
        .zookeeper
        .expire_session(client.session_id().unwrap());
    await_new_session(&events);
    let operations = servers.operations();
    let last_link = operations.rsplit(|it| *it == NewSession).next().unwrap();
    assert!(last_link.contains(&Login) && last_link.contains(&Digest));
}

#[test]
fn another_identity_does_not_hide_an_ignored_login() {
    for (identities, is_accepted) in [
        (&b"\0\0\0\x01\0\0\0\x06digest\0\0\0\x03bob"[..], false),
        (b"\0\0\0\x01\0\0\0\x04sasl\0\0\0\x05alice", true),
    ] {
        let servers = ScriptedServers::start(1);
        servers.always(&[(WhoAmI, Respond(identities))]);
        let error = ZkClient::connect(config(&servers, &[PASSWORD, DIGEST])).err();
        assert_eq!(error.is_none(), is_accepted, "{error:?}");
    }
}

#[test]
fn an_identity_protects_all_nodes_of_its_group() {
    for (properties, protects) in [
        (&[][..], false),
        (&[PASSWORD], true),
        (&[DIGEST], true),
        (&[PASSWORD, ("zookeeper.set.acl", "false")], false),
    ] {
        println!("{properties:?}");
        let servers = ScriptedServers::start(1);
        let (client, events) = ZkClient::connect(config(&servers, properties)).unwrap();
        servers.zookeeper.drop_connections();
        assert_resumes(&events);
        let shell = ZooKeeperShell::connect(&servers.zookeeper.connect_string());
        let is_protected = |path: &str| shell.acl(path).unwrap() != ["world:anyone:31"];
        for folder in ["owners", "offsets", "ids"] {
            let path = format!("/consumers/g/{folder}/a");
            client.create_with_parents(&path, b"", Persistent).unwrap();
            for path in [&path, &format!("/consumers/g/{folder}"), "/consumers/g"] {
                assert_eq!(is_protected(path), protects, "{path}");
            }
        }
        assert!(!is_protected("/consumers"));
        assert!(
            !is_protected("/"),
            "the check of the login has changed the root"
        );
    }
}

fn config(servers: &ScriptedServers, properties: &[(&str, &str)]) -> ZkConfig {
    let member = ConsumerConfig::builder()
        .zookeeper_connect(servers.connect_string())
        .group_id("g")
        .properties(properties.iter().copied());
    ZkConfig {
        security: member.build().unwrap().security().clone(),
        ..servers.config()
    }
}
