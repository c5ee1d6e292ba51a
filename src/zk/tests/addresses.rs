//! One name has the addresses of several servers.

use std::net::TcpListener;
use std::time::Duration;

use crate::cluster::BrokerAddress;
use crate::cluster::address_order::tests::name_of;
use crate::support::free_port;
use crate::zk::tests::connect_to;
use crate::zk::tests::servers::ServerKind;
use crate::zk::{ZkClient, ZkConfig};

fn local(port: u16) -> BrokerAddress {
    BrokerAddress::new("127.0.0.1", port)
}

/// Returns a port that closes each connection, as a server without a quorum does.
fn closing_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    port
}

#[test]
fn continues_after_any_failure_and_remembers_the_address() {
    let server = ServerKind::Embedded.start();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_port = silent.local_addr().unwrap().port();
    let name = name_of(&[silent_port, closing_port(), free_port(), server.port()].map(local));
    for _ in 0..2 {
        let (client, _events) = connect_to(&name.to_string(), 6_000);
        client.exists("/").unwrap();
    }
    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

#[test]
fn the_error_has_the_failure_of_each_address() {
    let addresses = [closing_port(), free_port()].map(local);
    let config = ZkConfig {
        connect: name_of(&addresses).to_string(),
        session_timeout: Duration::from_secs(6),
        connection_timeout: Duration::from_secs(1),
        security: Default::default(),
    };
    let text = ZkClient::connect(config).err().unwrap().chain();
    assert!(text.contains("maxClientCnxns"), "{text}");
    for address in addresses {
        assert!(text.contains(&format!("at {address}: ")), "{text}");
    }
}
