//! The local port, the copying of bytes, and sessions through the tunnel.

#[cfg(feature = "embedded")]
mod sessions;

use super::*;
use crate::config::{ConsumerConfig, ConsumerConfigBuilder};
use crate::support::security_fixture;
use futures_lite::io::{BufWriter, Cursor};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::SingleCertAndKey;

/// The server has a certificate of version 1, and requests none.
#[test]
fn the_port_only_forwards_for_the_holder_of_its_key() {
    let credentials = member().build().unwrap().security().credentials();
    let (tls, executor) = (credentials.zookeeper.tls.as_ref().unwrap(), Executor::new());
    future::block_on(executor.run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = BrokerAddress::new("localhost", address.port());
        let accept = async {
            acceptor(false)
                .accept(listener.accept().await.unwrap().0)
                .await
        };
        let (tunnel, server) = future::zip(
            TlsTunnel::open(&server, address, Some(tls), None, &executor),
            accept,
        )
        .await;
        let (tunnel, mut server) = (tunnel.ok().unwrap(), server.unwrap());
        assert!(!tunnel.has_sent_certificate());

        let address = format!("tcp+tls://{}", tunnel.address);
        let connect = |options, millis| {
            zookeeper_client::Client::connector()
                .with_tls(options)
                .with_session_timeout(std::time::Duration::from_millis(millis))
                .with_fail_eagerly()
                .connect(&address)
        };
        // This client trusts the port, but has another key.
        let pem = std::fs::read_to_string(security_fixture("test-client.pem")).unwrap();
        let stranger = tunnel
            .options
            .clone()
            .with_pem_identity(&pem, &pem)
            .unwrap();
        assert!(connect(stranger, 111_000).await.is_err());

        let receive = async move {
            let mut request = [0; 20];
            server.read_exact(&mut request).await.unwrap();
            request
        };
        let (_, request) = future::zip(connect(tunnel.options.clone(), 222_000), receive).await;
        assert_eq!(request[16..], 222_000_i32.to_be_bytes());
    }));
}

/// TLS buffers its records, so the end of a request would otherwise wait for the next request.
#[test]
fn copied_bytes_are_flushed() {
    let mut to = BufWriter::new(Vec::new());
    future::block_on(copy(&b"request"[..], &mut to)).unwrap();
    assert_eq!(to.get_ref(), b"request");
}

#[test]
fn a_partial_write_is_no_success() {
    let mut room = [0; 4];
    future::block_on(copy(&b"request"[..], Cursor::new(&mut room[..]))).unwrap_err();
}

/// The heartbeat and the limit of a shutdown run on the same thread.
#[test]
fn a_long_copy_lets_other_tasks_run() {
    let data = vec![0; 64 * BUFFER_SIZE];
    let copying = copy(&data[..], Vec::new());
    assert!(future::block_on(future::poll_once(copying)).is_none());
}

/// Only a rejection makes the client pause, so that it does not lock the account.
#[test]
fn a_failed_login_in_the_tunnel_is_a_rejection() {
    for (error, is_rejection) in [
        (io::Error::other(FailedLogin("wrong key".into())), true),
        (io::ErrorKind::ConnectionReset.into(), false),
    ] {
        println!("{error}");
        let executor = Executor::new();
        let tunnel = TlsTunnel {
            address: (Ipv4Addr::LOCALHOST, 0).into(),
            options: TlsOptions::new(),
            task: executor.spawn(async { Err(error) }),
            keys: None,
        };
        assert!(executor.try_tick());
        let failure = future::block_on(tunnel.failure(None));
        assert_eq!(matches!(failure, OpenError::Rejected(_)), is_rejection);
    }
}

fn member() -> ConsumerConfigBuilder {
    ConsumerConfig::builder()
        .zookeeper_connect("unused")
        .group_id("g")
        .set("zookeeper.client.secure", "true")
        .set(
            "zookeeper.ssl.trustStore.location",
            security_fixture("stores/test-ca.pem"),
        )
        .set(
            "zookeeper.ssl.keyStore.location",
            security_fixture("test-client.pem"),
        )
}

fn acceptor(requests_certificate: bool) -> TlsAcceptor {
    let verifier = if requests_certificate {
        let authority = CertificateDer::from_pem_file(security_fixture("test-ca.pem")).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(authority).unwrap();
        WebPkiClientVerifier::builder_with_provider(roots.into(), provider())
            .build()
            .unwrap()
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    let file = security_fixture("stores/test-server.pem");
    let key = PrivateKeyDer::from_pem_file(&file).unwrap();
    let certified = CertifiedKey::new(
        vec![CertificateDer::from_pem_file(&file).unwrap()],
        provider().key_provider.load_private_key(key).unwrap(),
    );
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    Arc::new(config).into()
}
