//! TLS over real sockets, with records that the client has not requested.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use socket2::Socket;

use super::script::Certificate::Valid;
use super::script::server_config;
use super::sessions::trusting_client;
use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::SimpleConsumerOptions;
use crate::net::broker::transport::{DeadlineSocket, Transport, start_tls};
use crate::security::Security;
use crate::support::{LIMIT, wait_for, wait_until};

type TlsBroker = StreamOwned<ServerConnection, TcpStream>;

/// After a reset, the broker could lose a request that needs no response.
#[test]
fn unread_tickets_do_not_reset_a_dropped_connection() {
    let (client, mut broker) = with_unread_tickets();
    drop(client);
    assert_eq!(broker.sock.read(&mut [0]).unwrap(), 0);
}

#[test]
fn tickets_are_not_stale_after_the_last_deadline() {
    let (mut client, _broker) = with_unread_tickets();
    client.socket().set_deadline(Instant::now());
    assert!(!client.is_stale());
}

#[test]
fn data_after_a_response_makes_a_connection_stale() {
    for records in [&["response!"][..], &["response", "!"]] {
        println!("{records:?}");
        let (mut client, mut broker) = with_unread_tickets();
        for record in records {
            broker.conn.writer().write_all(record.as_bytes()).unwrap();
        }
        broker.flush().unwrap();
        client.read_exact(&mut [0; 8]).unwrap();
        wait_until(LIMIT, "a stale connection", || client.is_stale());
    }
}

#[test]
fn a_large_request_and_its_response_arrive_whole() {
    let (mut client, mut broker) = with_unread_tickets();
    let request = Vec::from_iter(0..251).repeat(2_000);
    let mut received = vec![0; request.len()];
    let echo = thread::spawn(move || {
        broker.read_exact(&mut received)?;
        broker.write_all(&received)
    });
    client.write_all(&request).unwrap();
    let mut response = vec![0; request.len()];
    client.read_exact(&mut response).unwrap();
    echo.join().unwrap().unwrap();
    assert!(response == request);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "a reset can discard the alert")]
fn a_failed_write_reports_the_alert_of_the_broker() {
    let (security, _file) = trusting_client();
    let (client, _) = handshake(
        &security,
        server_config(Valid, &TLS13, true),
        |mut broker| broker.flush().unwrap_err(),
    );
    let mut client = client.unwrap();
    let error = wait_for(LIMIT, "a failed write", || {
        client.write_all(b"request").err()
    });
    assert!(error.to_string().contains("CertificateRequired"), "{error}");
}

/// Old brokers reject an expired client certificate in this way, and its file may have been renewed.
#[test]
fn a_close_after_the_hello_reloads_the_files() {
    let (security, _file) = trusting_client();
    let loaded = security.credentials();
    let (client, ()) = handshake(
        &security,
        server_config(Valid, &TLS12, true),
        |mut broker| {
            while !broker.conn.wants_write() {
                broker.conn.read_tls(&mut broker.sock).unwrap();
                broker.conn.process_new_packets().unwrap();
            }
            broker.conn.write_tls(&mut broker.sock).unwrap();
        },
    );
    let error = client.err().unwrap();
    assert!(!error.is_rejection());
    assert!(
        error.chain().contains("requires a client certificate"),
        "{error:?}"
    );
    assert!(!Arc::ptr_eq(&loaded, &security.credentials()));
}

fn with_unread_tickets() -> (Transport, TlsBroker) {
    let (security, _file) = trusting_client();
    let (client, broker) = handshake(
        &security,
        server_config(Valid, &TLS13, false),
        |mut broker| {
            broker.flush().unwrap();
            broker
        },
    );
    let mut client = client.unwrap();
    wait_until(LIMIT, "the tickets", || client.socket().is_stale());
    (client, broker)
}

/// Runs the client's handshake, and `serve` on the broker's end. A `flush` completes the handshake there.
fn handshake<T: Send + 'static>(
    security: &Security,
    server: ServerConfig,
    serve: fn(TlsBroker) -> T,
) -> (Result<Transport, Error>, T) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Socket::from(TcpStream::connect(listener.local_addr().unwrap()).unwrap());
    let (accepted, _) = listener.accept().unwrap();
    accepted.set_nodelay(true).unwrap();
    accepted.set_read_timeout(Some(LIMIT)).unwrap();
    let connection = ServerConnection::new(Arc::new(server)).unwrap();
    let broker = thread::spawn(move || serve(StreamOwned::new(connection, accepted)));

    let socket = DeadlineSocket::new(Arc::new(client.into()), Instant::now() + LIMIT);
    let options = SimpleConsumerOptions {
        security: security.clone(),
        ..SimpleConsumerOptions::default()
    };
    let credentials = security.credentials();
    let tls = credentials.tls.as_ref().unwrap();
    let client = start_tls(socket, tls, &BrokerAddress::new("kafka", 1), &options);
    (client, broker.join().unwrap())
}
