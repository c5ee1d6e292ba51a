//! Carries the connection of zookeeper-client over this crate's TLS.
//!
//! ```text
//!  zookeeper-client --- TLS on loopback, one-time key ---> TlsTunnel --- TLS of TlsSettings ---> server
//! ```
//!
//! zookeeper-client accepts neither a socket nor a configuration of rustls. Its own TLS rejects old certificates,
//! cannot select among keys, and hides the cause of a failure.
//! A Kerberos login needs the tunnel too, even if the connection to the server has no TLS.

use std::error::Error;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_executor::{Executor, Task};
use async_net::{TcpListener, TcpStream};
use futures_lite::io::split;
use futures_lite::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, future};
use futures_rustls::{TlsAcceptor, TlsConnector};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, ServerConfig, SignatureScheme};
use zookeeper_client::TlsOptions;

use crate::cluster::BrokerAddress;
use crate::security::{Exchange, Secret, TlsSettings, provider, server_name, to_pem};
use crate::zk::error::OpenError;
use crate::zk::login::sasl::{self, FailedLogin};

/// The most data in one TLS record.
const BUFFER_SIZE: usize = 16 << 10;

/// A connection to a server, and a local port that accepts one connection for it.
pub(super) struct TlsTunnel {
    pub(super) address: SocketAddr,
    /// The only key that the port accepts, so that other processes cannot use the client's identity.
    pub(super) options: TlsOptions,
    /// Ends when either side closes its connection. Dropping it closes both.
    pub(super) task: Task<io::Result<()>>,
    /// `None` without TLS to the server.
    keys: Option<Arc<WatchedKeys>>,
}

impl TlsTunnel {
    /// Connects to an address of `server`. The `login` runs when the client has opened its session.
    pub(super) async fn open(
        server: &BrokerAddress,
        address: SocketAddr,
        tls: Option<&TlsSettings>,
        login: Option<Box<dyn Exchange + Send>>,
        executor: &Executor<'static>,
    ) -> Result<Self, OpenError> {
        let socket = TcpStream::connect(address)
            .await
            .and_then(|socket| socket.set_nodelay(true).map(|()| socket))
            .map_err(|error| OpenError::Diagnosed(error.to_string()))?;
        let Some(tls) = tls else {
            return Self::serve(socket, None, login, executor).await;
        };
        let name = server_name(&server.host).map_err(OpenError::Rejected)?;
        let peer = socket.peer_addr();
        let peer = peer.map_err(|error| OpenError::Diagnosed(error.to_string()))?;
        let mut config = tls.zookeeper_config(&server.host, peer.ip());
        let keys = Arc::new(WatchedKeys {
            inner: config.client_auth_cert_resolver,
            was_requested: AtomicBool::new(false),
        });
        config.client_auth_cert_resolver = keys.clone();
        // A resumed session would not show whether the server knows the certificate.
        config.resumption = Resumption::disabled();
        let remote = TlsConnector::from(Arc::new(config))
            .connect(name, socket)
            .await
            .map_err(|error| keys.explain(tls, &error, keys.was_requested()))?;
        Self::serve(remote, Some(keys), login, executor).await
    }

    async fn serve(
        remote: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        keys: Option<Arc<WatchedKeys>>,
        login: Option<Box<dyn Exchange + Send>>,
        executor: &Executor<'static>,
    ) -> Result<Self, OpenError> {
        let (listener, address, acceptor, options) = listen().await.map_err(|error| {
            OpenError::Diagnosed(format!("cannot open a loopback port for TLS: {error}"))
        })?;
        Ok(Self {
            address,
            options,
            task: executor.spawn(forward(listener, acceptor, remote, login)),
            keys,
        })
    }

    /// Returns whether the server has requested and received a client certificate.
    pub(super) fn has_sent_certificate(&self) -> bool {
        self.keys
            .as_ref()
            .is_some_and(|keys| keys.was_requested() && keys.has_certs())
    }

    /// Returns why no session was opened. With TLS 1.3, an alert can replace the first response.
    pub(super) async fn failure(self, tls: Option<&TlsSettings>) -> OpenError {
        let error = match self.task.cancel().await {
            Some(Err(error)) => error,
            Some(Ok(())) => io::ErrorKind::UnexpectedEof.into(),
            None => return OpenError::Diagnosed("no response".into()),
        };
        match (error.downcast(), self.keys.zip(tls)) {
            (Ok(FailedLogin(reason)), _) => OpenError::Rejected(reason),
            (Err(error), Some((keys, tls))) => keys.explain(tls, &error, true),
            (Err(error), None) => OpenError::Failed(error.to_string()),
        }
    }
}

/// Records whether the server has requested a certificate.
#[derive(Debug)]
struct WatchedKeys {
    inner: Arc<dyn ResolvesClientCert>,
    was_requested: AtomicBool,
}

impl WatchedKeys {
    fn was_requested(&self) -> bool {
        self.was_requested.load(Ordering::Relaxed)
    }

    fn explain(&self, tls: &TlsSettings, error: &io::Error, is_negotiated: bool) -> OpenError {
        if let Some(error) = error.get_ref().and_then(|it| it.downcast_ref()) {
            return OpenError::Rejected(tls.explain(error, is_negotiated));
        }
        if self.was_requested() {
            return OpenError::Diagnosed(format!(
                "the server closed the connection: it has no quorum, or requires a certificate that it trusts; {}",
                tls.certificate_advice()
            ));
        }
        OpenError::Diagnosed(String::from(if is_negotiated {
            "the server closed the connection: it has no quorum, or is not ZooKeeper"
        } else {
            "connection closed during the TLS handshake; if this port does not use TLS, connect to the \
             secureClientPort, or remove zookeeper.ssl.client.enable; otherwise this host may have too many \
             connections (maxClientCnxns)"
        }))
    }
}

impl ResolvesClientCert for WatchedKeys {
    fn resolve(&self, names: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_requested.store(true, Ordering::Relaxed);
        self.inner.resolve(names, schemes)
    }

    fn has_certs(&self) -> bool {
        self.inner.has_certs()
    }
}

/// Opens the local port. Both of its ends use and trust only one new certificate.
async fn listen()
-> Result<(TcpListener, SocketAddr, TlsAcceptor, TlsOptions), Box<dyn Error + Send + Sync>> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    // zookeeper-client calls `ClientConfig::builder`, which installs a default too, but panics if rustls has two providers.
    let _ = CryptoProvider::clone(&provider()).install_default();
    let own = rcgen::generate_simple_self_signed([address.ip().to_string()])?;
    let (certificate, key) = (own.cert.der(), own.signing_key.serialize_der());
    let pem = to_pem("CERTIFICATE", certificate);
    let options = TlsOptions::new()
        .with_pem_ca(&pem)?
        .with_pem_identity(&pem, Secret::new(to_pem("PRIVATE KEY", &key)).expose())?;
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone())?;
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build()?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![certificate.clone()], PrivateKeyDer::Pkcs8(key.into()))?;
    Ok((listener, address, Arc::new(config).into(), options))
}

async fn forward(
    listener: TcpListener,
    acceptor: TlsAcceptor,
    mut remote: impl AsyncRead + AsyncWrite + Unpin,
    login: Option<Box<dyn Exchange + Send>>,
) -> io::Result<()> {
    let mut local = loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        // A connection of another process fails here.
        if let Ok(local) = acceptor.accept(socket).await {
            break local;
        }
    };
    drop(listener);
    if let Some(mut exchange) = login {
        sasl::log_in(&mut local, &mut remote, &mut *exchange).await?;
    }
    let ((requests, to_client), (responses, to_server)) = (split(local), split(remote));
    // Responses come first, because an alert explains more than the failed write after it.
    future::or(copy(responses, to_client), copy(requests, to_server)).await
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return Ok(());
        }
        to.write_all(buffer.get(..length).unwrap_or_default())
            .await?;
        to.flush().await?;
        // Endless data must not keep the timers of this thread from running.
        future::yield_now().await;
    }
}

#[cfg(test)]
mod tests;
