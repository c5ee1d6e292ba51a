//! Sessions with an embedded server that has a port for TLS.

use std::thread;
use std::time::Duration;

use async_channel::{Sender, bounded};

use super::*;
use crate::embedded::EmbeddedZooKeeper;
use crate::support::{LIMIT, ZooKeeperShell, wait_until};
use crate::zk::NodeLifetime::Persistent;
use crate::zk::SessionEvent::{Disconnected, Reconnected};
use crate::zk::{ZkClient, ZkConfig, ZkEvent};

const OWNERS: &str = "/consumers/g/owners";

/// A resumed TLS session would hide the server's request for the certificate.
#[test]
fn a_requested_certificate_protects_nodes_on_each_link() {
    for is_requested in [true, false] {
        println!("requested: {is_requested}");
        let server = SecureServer::start(is_requested);
        let (client, events) = ZkClient::connect(settings(server.member())).unwrap();
        server.zookeeper.drop_connections();
        for expected in [Disconnected, Reconnected] {
            // Later, the limit on silence would end the link too.
            let event = events.recv_timeout(client.session_timeout() / 3);
            assert_eq!(event, Ok(ZkEvent::Session(expected)));
        }
        client.create_with_parents(OWNERS, b"", Persistent).unwrap();
        let shell = ZooKeeperShell::connect(&server.zookeeper.connect_string());
        assert_eq!(
            shell.acl(OWNERS).unwrap() != ["world:anyone:31"],
            is_requested
        );
    }
}

#[test]
fn a_large_node_and_the_close_pass_the_tunnel() {
    let server = SecureServer::start(false);
    let (client, _events) = ZkClient::connect(settings(server.member())).unwrap();
    let data = Vec::from_iter(0..251).repeat(2_000);
    client.create("/a", &data, Persistent).unwrap();
    assert!(client.get("/a").unwrap().unwrap().data == data);
    let limit = client.session_timeout() / 2;
    client.close();
    wait_until(limit, "the session to end", || {
        server.zookeeper.sessions().is_empty()
    });
}

#[test]
fn unsuitable_certificates_fail_without_retries() {
    let server = SecureServer::start(false);
    let other_ca = security_fixture("test-other-ca.pem");
    let address = format!("127.0.0.1:{}", server.port);
    for (key, value, expected) in [
        (
            "zookeeper.set.acl",
            "true",
            "requests no client certificate",
        ),
        ("zookeeper.ssl.trustStore.location", &other_ca, "not signed"),
        ("zookeeper.connect", &address, "not for 127.0.0.1"),
    ] {
        let config = settings(server.member().set(key, value));
        let error = ZkClient::connect(config).err().unwrap().chain();
        assert!(
            error.contains(expected) && !error.contains("within"),
            "{key}: {error}"
        );
    }
}

/// A server closes the connection without a quorum, but also at an expired certificate whose file may be renewed.
#[test]
fn a_closed_connection_is_retried_and_reloads_the_files() {
    let server = SecureServer::start(true);
    server.zookeeper.stop();
    let config = settings(server.member());
    let security = config.security.clone();
    let loaded = security.credentials();
    let connecting = thread::spawn(|| ZkClient::connect(config));
    wait_until(LIMIT, "a reload", || {
        !Arc::ptr_eq(&loaded, &security.credentials())
    });
    server.zookeeper.restart().unwrap();
    connecting.join().unwrap().unwrap();
}

/// A server would respond to the probe with an alert, and the error would then advise to enable TLS.
#[test]
fn a_silent_server_gets_no_probe_in_clear_text() {
    let server = SecureServer::start(false);
    server.zookeeper.silence(true);
    let mut config = settings(server.member());
    // With three hosts, our limit ends an attempt before that of zookeeper-client does.
    config.connect = [config.connect.as_str(); 3].join(",");
    config.session_timeout = Duration::from_secs(2);
    config.connection_timeout = Duration::from_millis(900);
    let error = ZkClient::connect(config).err().unwrap().chain();
    assert!(!error.contains("requires TLS"), "{error}");
}

fn settings(member: ConsumerConfigBuilder) -> ZkConfig {
    let member = member
        .zookeeper_session_timeout(LIMIT)
        .zookeeper_connection_timeout(LIMIT);
    ZkConfig::of(&member.build().unwrap())
}

struct SecureServer {
    zookeeper: EmbeddedZooKeeper,
    port: u16,
    /// Dropping it closes the port and its connections.
    _running: Sender<()>,
}

impl SecureServer {
    fn start(requests_certificate: bool) -> Self {
        let zookeeper = EmbeddedZooKeeper::start(Default::default()).unwrap();
        let listener = future::block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).unwrap();
        let port = listener.local_addr().unwrap().port();
        let acceptor = acceptor(requests_certificate);
        let clear_port = zookeeper.port();
        let (running, stopped) = bounded(1);
        thread::spawn(move || {
            let executor = Executor::new();
            let accept = async {
                while let Ok((socket, _)) = listener.accept().await {
                    executor
                        .spawn(serve(socket, acceptor.clone(), clear_port))
                        .detach();
                }
            };
            future::block_on(executor.run(future::or(accept, async { _ = stopped.recv().await })));
        });
        Self {
            zookeeper,
            port,
            _running: running,
        }
    }

    fn member(&self) -> ConsumerConfigBuilder {
        member().zookeeper_connect(format!("localhost:{}", self.port))
    }
}

async fn serve(socket: TcpStream, acceptor: TlsAcceptor, clear_port: u16) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let (requests, to_client) = split(acceptor.accept(socket).await?);
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, clear_port)).await?;
    server.set_nodelay(true)?;
    future::or(copy(server.clone(), to_client), copy(requests, server)).await
}
