//! ZooKeeper with TLS, DIGEST-MD5 and ACLs.

use std::fs;
use std::time::Duration;

use kafka_zk_consumer::monitoring::Event;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, Error};

use crate::kit::*;
use crate::support::*;

const JAAS: &str = "zookeeper.sasl.jaas.config";
const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

#[test]
fn logins_and_acls_work_on_3_4_6() {
    let mut server = secure_zookeeper(ZooKeeperVersion::V3_4_6, "");
    let base = member(&server.connect_string());
    check_logins(
        &mut server,
        &base,
        "on ZooKeeper 3.4 this usually means a wrong user name or password",
    );
}

#[test]
fn tls_logins_and_acls_work_on_3_8() {
    check_tls(ZooKeeperVersion::V3_8);
}

#[test]
fn an_ignored_login_fails_on_3_4_6_and_3_8() {
    check_ignored_logins(ZooKeeperVersion::V3_4_6);
    check_ignored_logins(ZooKeeperVersion::V3_8);
}

#[test]
fn a_changed_password_is_reported_and_read_again() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, suffix| {
        let (path, text) = (
            folder.path().join(name),
            fs::read_to_string(security_fixture(name)).unwrap(),
        );
        fs::write(&path, text.replace("secret", suffix)).unwrap();
        path.display().to_string()
    };
    let mut server = start(
        ZooKeeperVersion::V3_4_6,
        &format!(
            "{PROVIDER}\n{JAAS_FILE}={}\n",
            write("zookeeper.jaas", "old")
        ),
    );
    let connector =
        connect(member(&server.connect_string()).set(JAAS_FILE, write("consumer.jaas", "old")));
    let (_stream, events) = (only_stream(&connector, TOPIC), connector.events());
    write("zookeeper.jaas", "new");
    write("consumer.jaas", "new");
    server.restart();
    wait_for_event(&events, "a failed login", |event| {
        matches!(event, Event::ZooKeeperLoginFailed { .. })
    });
    wait_for_event(&events, "a login", |event| {
        matches!(
            event,
            Event::ZooKeeperReconnected | Event::SessionEstablished { .. }
        )
    });
}

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn old_certificates_work_with_and_without_client_auth() {
    let store = |name: &str| security_fixture(&format!("stores/test-{name}"));
    for (client_auth, owner) in [("need", "x509:CN=client:31"), ("none", "world:anyone:31")] {
        let (port, keys, trusted) = (free_port(), store("server.pem"), store("ca.pem"));
        let lines = format!(
            "secureClientPortAddress=127.0.0.1\nsecureClientPort={port}\nssl.clientAuth={client_auth}\n\
             serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             ssl.keyStore.location={keys}\nssl.trustStore.location={trusted}\nssl.hostnameVerification=false\n"
        );
        let server = start(ZooKeeperVersion::V3_8, &lines);
        let shell = ZooKeeperShell::connect(&server.connect_string());
        let _broker = register_broker(&shell);
        let config = member(&format!("localhost:{port}"))
            .set("zookeeper.client.secure", "true")
            .set("zookeeper.ssl.trustStore.location", trusted)
            .set("zookeeper.ssl.keyStore.location", store("two-keys.jks"))
            .set("zookeeper.ssl.keyStore.password", "changeit");
        try_join(config.clone()).unwrap();
        let acl = shell.acl("/consumers/g/owners").unwrap();
        assert!(acl.contains(&owner.into()), "{acl:?}");
        let by_address = config
            .clone()
            .zookeeper_connect(format!("127.0.0.1:{port}"));
        assert_fails(by_address, "valid for localhost, not for 127.0.0.1");
        if client_auth == "none" {
            assert_fails(
                config.set("zookeeper.set.acl", "true"),
                "requests no client certificate",
            );
        } else {
            let stranger = security_fixture("test-client.p12");
            let config = config.set("zookeeper.ssl.keyStore.location", stranger);
            let error = try_join(config.zookeeper_connection_timeout(Duration::from_secs(5)));
            assert!(
                error
                    .unwrap_err()
                    .chain()
                    .contains("zookeeper.ssl.keystore.location")
            );
        }
    }
}

mod on_2_8_2 {
    use super::*;

    #[test]
    #[ignore = "for tests/run.sh --all-brokers"]
    fn tls_logins_and_acls_work_on_3_5_9() {
        check_tls(ZooKeeperVersion::BesideKafka(KafkaVersion::V2_8_2));
    }
}

fn check_tls(version: ZooKeeperVersion) {
    let (port, keys, trusted) = (
        free_port(),
        security_fixture("test-server.p12"),
        security_fixture("test-trust.jks"),
    );
    let lines = format!(
        "secureClientPortAddress=127.0.0.1\nsecureClientPort={port}\nssl.clientAuth=want\n\
         serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
         ssl.keyStore.location={keys}\nssl.keyStore.password=changeit\n\
         ssl.trustStore.location={trusted}\nssl.trustStore.password=changeit\n"
    );
    let mut server = secure_zookeeper(version, &lines);
    let clear = member(&format!("127.0.0.1:{port}"));
    let tls = clear
        .clone()
        .set("zookeeper.ssl.client.enable", "true")
        .set("zookeeper.ssl.truststore.location", trusted);
    check_logins(
        &mut server,
        &tls,
        "the server rejected the login of sasl:consumer",
    );

    let certified = tls
        .clone()
        .group_id("certified")
        .set(
            "zookeeper.ssl.keystore.location",
            security_fixture("test-client.p12"),
        )
        .set("zookeeper.ssl.keystore.password", "changeit");
    try_join(certified.clone()).unwrap();
    try_join(certified.set(JAAS, login("consumer", "consumer-secret"))).unwrap();
    assert_fails(
        tls.clone().group_id("certified"),
        "it belongs to x509:CN=consumer",
    );

    let stranger = tls.clone().set(
        "zookeeper.ssl.truststore.location",
        security_fixture("test-other-ca.pem"),
    );
    assert_fails(
        stranger,
        "test-other-ca.pem; set zookeeper.ssl.truststore.location",
    );
    for mismatch in [clear, tls.zookeeper_connect(server.connect_string())] {
        // The client retries these until its timeout, in which a busy server may not respond.
        let mismatch = mismatch.zookeeper_connection_timeout(Duration::from_secs(1));
        wait_until(LIMIT, "the key in the error", || {
            try_join(mismatch.clone())
                .unwrap_err()
                .chain()
                .contains("zookeeper.ssl.client.enable")
        });
    }
}

fn check_logins(server: &mut ZooKeeper, base: &ConsumerConfigBuilder, rejection: &str) {
    let shell = ZooKeeperShell::connect(&server.connect_string());
    let _broker = register_broker(&shell);
    let connector = connect(
        base.clone()
            .set(JAAS_FILE, security_fixture("consumer.jaas"))
            .consumer_id("ours"),
    );
    let mut stream = only_stream(&connector, TOPIC);
    take(&mut stream, 2);
    connector.commit_offsets().unwrap();
    assert_acls(&shell, "ours", "sasl:consumer");
    drop(shell);

    server.restart();
    wait_for_event(&connector.events(), "the same session", |event| {
        *event == Event::ZooKeeperReconnected
    });
    take(&mut stream, 1);
    connector.shutdown();
    let shell = ZooKeeperShell::connect(&server.connect_string());
    assert!(stored_offset(&shell, GROUP, TOPIC, 0) >= Some(2));

    let with = |key, value: &str| base.clone().set(key, value);
    assert_fails(with(JAAS, &login("consumer", "wrong")), rejection);
    for (config, state) in [
        (base.clone(), "not logged in"),
        (
            with(JAAS, &login("kafka", "kafka-secret")),
            "logged in as sasl:kafka",
        ),
        (
            with("zookeeper.digest.auth", "bob:secret"),
            "logged in as digest:bob",
        ),
    ] {
        assert_fails(
            config,
            &format!("it belongs to sasl:consumer, but this member is {state}"),
        );
    }
    let bob = with("zookeeper.digest.auth", "bob:secret");
    try_join(bob.clone().group_id("closed")).unwrap();
    assert_fails(with("group.id", "closed"), "it belongs to digest:bob, but");
    try_join(bob.group_id("open").set("zookeeper.set.acl", "false")).unwrap();
    try_join(with("group.id", "open")).unwrap();
}

/// Starts an embedded broker, and copies its nodes to the real server.
fn register_broker(shell: &ZooKeeperShell) -> impl Sized + use<> {
    let broker = cluster_with_orders(1, 3);
    for path in ["/brokers/ids/0", "/brokers/topics/orders"] {
        shell.put(path, &broker.shell().get(path).unwrap()).unwrap();
    }
    broker
}

/// One server has no section `Server`, and the other allows failed clients.
fn check_ignored_logins(version: ZooKeeperVersion) {
    for server in [
        start(version, ""),
        secure_zookeeper(version, "allowSaslFailedClients=true\n"),
    ] {
        let config = member(&server.connect_string()).set(JAAS, login("consumer", "wrong"));
        let text = "accepted the connection but not the login of consumer";
        assert_fails(config.clone(), text);
        if version != ZooKeeperVersion::V3_4_6 {
            assert_fails(config.set("zookeeper.digest.auth", "bob:secret"), text);
        }
    }
}

/// Starts a server with the users `kafka` and `consumer`.
pub(super) fn secure_zookeeper(version: ZooKeeperVersion, lines: &str) -> ZooKeeper {
    let jaas = security_fixture("zookeeper.jaas");
    start(version, &format!("{PROVIDER}\n{JAAS_FILE}={jaas}\n{lines}"))
}

fn start(version: ZooKeeperVersion, lines: &str) -> ZooKeeper {
    let mut server = ZooKeeper::launch(version, None, lines);
    server.wait_until_serving();
    server
}

pub(super) fn assert_acls(shell: &ZooKeeperShell, member: &str, identity: &str) {
    assert_eq!(shell.acl("/consumers").unwrap(), ["world:anyone:31"]);
    for path in ["/consumers/g", "/consumers/g/ids", &id_path(member)] {
        let acl = shell.acl(path).unwrap();
        assert_eq!(acl, [&format!("{identity}:31"), "world:anyone:1"], "{path}");
    }
    for folder in ["owners", "offsets"] {
        for below in ["", "/orders", "/orders/0"] {
            let path = format!("/consumers/g/{folder}{below}");
            let acl = wait_for(LIMIT, &path, || shell.acl(&path).ok());
            assert_eq!(acl, [&format!("{identity}:31"), "world:anyone:1"], "{path}");
        }
    }
}

/// Checks that joining fails with `text`, and not only after the timeout or all retries.
#[track_caller]
pub(super) fn assert_fails(config: ConsumerConfigBuilder, text: &str) {
    let error = try_join(config).unwrap_err().chain();
    assert!(error.contains(text), "{error}");
    assert!(
        !error.contains("within") && !error.contains("attempts"),
        "{error}"
    );
}

fn try_join(config: ConsumerConfigBuilder) -> Result<(), Error> {
    ConsumerConnector::connect(config.build()?)?
        .create_message_stream(TOPIC)
        .map(drop)
}

fn member(zookeeper: &str) -> ConsumerConfigBuilder {
    zookeeper_config(zookeeper, GROUP)
        .zookeeper_session_timeout(Duration::from_mins(1))
        .zookeeper_connection_timeout(LIMIT)
}

fn login(user: &str, password: &str) -> String {
    format!(
        "org.apache.zookeeper.server.auth.DigestLoginModule required username={user} password={password};"
    )
}
