//! Opens a connection with TLS and a login, and finds the failures that zookeeper-client hides.

use std::io;
use std::io::Write;
use std::sync::atomic::Ordering;
use std::time::Instant;

use async_net::TcpStream;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use zookeeper_client::{Acls, Client, Connector, Error, SaslOptions, TlsOptions};

use crate::cluster::BrokerAddress;
use crate::security::{Secret, TlsSettings, ZooKeeperCredentials, provider, to_pem};
use crate::zk::access::Access;
use crate::zk::error::OpenError;
use crate::zk::session::ZkSession;

/// A version that no ACL has, so that a request with it changes nothing.
const UNUSED_VERSION: i32 = i32::MAX - 1;

/// The only command that servers allow by default.
const STATUS_COMMAND: &[u8] = b"srvr";

const CHECK_LOGIN: &str = "check zookeeper.sasl.jaas.config or the JAAS file";

/// Connects to `server`, and verifies the login.
pub(super) async fn connect(
    connector: Connector,
    server: &BrokerAddress,
    session: &ZkSession,
) -> Result<(Client, Access), OpenError> {
    let security = &session.config.security;
    let credentials = &security.credentials().zookeeper;
    let client = log_in(connector, server, session, credentials).await;
    if matches!(
        client,
        Err(OpenError::Rejected(_) | OpenError::Diagnosed(_))
    ) {
        security.reload();
    }
    Ok((
        client?,
        Access {
            identity: credentials.identity(),
            sets_acl: credentials.sets_acl,
        },
    ))
}

pub(super) fn uses_tls(session: &ZkSession) -> bool {
    session
        .config
        .security
        .credentials()
        .zookeeper
        .tls
        .is_some()
}

async fn log_in(
    connector: Connector,
    server: &BrokerAddress,
    session: &ZkSession,
    credentials: &ZooKeeperCredentials,
) -> Result<Client, OpenError> {
    let client = connect_once(connector, server, session, credentials).await?;
    let Some((user, _)) = &credentials.login else {
        return Ok(client);
    };
    let is_logged_in = if !credentials.has_certificate() && credentials.digest.is_none() {
        has_identity(&client).await?
    } else if session.lacks_who_am_i.load(Ordering::Relaxed) {
        true
    } else if let Ok(users) = client.list_auth_users().await {
        users.iter().any(|user| user.scheme() == "sasl")
    } else {
        // Servers before 3.7 close the connection at this request.
        session.lacks_who_am_i.store(true, Ordering::Relaxed);
        return Err(OpenError::Interrupted);
    };
    is_logged_in.then_some(client).ok_or_else(|| {
        OpenError::Rejected(format!(
            "the server accepted the connection but not the login of {user}; {CHECK_LOGIN}, \
             and the section Server of the server's JAAS file"
        ))
    })
}

async fn connect_once(
    connector: Connector,
    server: &BrokerAddress,
    session: &ZkSession,
    credentials: &ZooKeeperCredentials,
) -> Result<Client, OpenError> {
    let connector = configure(connector, credentials)
        .map_err(|error| OpenError::Rejected(format!("{error}; check the zookeeper.ssl.* keys")))?;
    let scheme = if credentials.tls.is_some() {
        "tcp+tls://"
    } else {
        ""
    };
    // Checked first, because a server that is still starting closes connections too.
    let rejects_silently = credentials.login.is_some()
        && credentials.tls.is_none()
        && is_serving_3_4(server).await.unwrap_or(false);
    let start = Instant::now();
    let error = match connector
        .connect(&format!("{scheme}{server}{}", session.connect.chroot()))
        .await
    {
        Ok(client) => return Ok(client),
        Err(error) => error,
    };
    // The crate reports its own timeout as `NoHosts` too.
    let is_timeout = start.elapsed() >= session.timeout() / 3;
    Err(match (error, &credentials.tls) {
        (Error::AuthFailed, _) => OpenError::Rejected(match credentials.identity() {
            Some(identity) => format!("the server rejected the login of {identity}; {CHECK_LOGIN}"),
            None => "the server requires a login; set zookeeper.sasl.jaas.config".into(),
        }),
        (Error::NoHosts, None) if rejects_silently && !is_timeout => OpenError::Rejected(format!(
            "connection closed during the login; on ZooKeeper 3.4 this usually means a wrong user name or \
             password; {CHECK_LOGIN}"
        )),
        (Error::NoHosts, Some(tls)) => diagnose_tls(server, tls)
            .await
            .unwrap_or_else(|error| OpenError::Diagnosed(error.to_string())),
        (error, _) => error.into(),
    })
}

fn configure(
    mut connector: Connector,
    credentials: &ZooKeeperCredentials,
) -> Result<Connector, Error> {
    if let Some(tls) = &credentials.tls {
        // Without a default, the crate panics if rustls has two providers. Fails if there is a default.
        let _ = CryptoProvider::clone(&provider()).install_default();
        let pem = |all: &[CertificateDer<'_>]| {
            all.iter()
                .map(|der| to_pem("CERTIFICATE", der))
                .collect::<String>()
        };
        let mut options = TlsOptions::new().with_pem_ca(&pem(&tls.authorities))?;
        if let Some(identity) = &tls.identity {
            options = options
                .with_pem_identity(&pem(&identity.certified.cert), identity.key_pem.expose())?;
        }
        connector = connector.with_tls(options);
    }
    if let Some((user, password)) = &credentials.login {
        connector = connector.with_sasl(SaslOptions::digest_md5(
            user.clone(),
            password.expose().to_owned(),
        ));
    }
    if let Some((user, password)) = &credentials.digest {
        let auth = Secret::new([user, password.expose()].join(":"));
        connector = connector.with_auth("digest", auth.expose().as_bytes());
    }
    Ok(connector)
}

/// Servers can continue with an anonymous client after a failed login. They reject the creator's ACL then.
async fn has_identity(client: &Client) -> Result<bool, Error> {
    match client
        .set_acl("/", &Acls::creator_all(), Some(UNUSED_VERSION))
        .await
    {
        Err(Error::InvalidAcl) => Ok(false),
        Ok(_) | Err(Error::BadVersion | Error::NoAuth | Error::NoNode) => Ok(true),
        Err(error) => Err(error),
    }
}

async fn is_serving_3_4(server: &BrokerAddress) -> io::Result<bool> {
    let mut stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
    stream.write_all(STATUS_COMMAND).await?;
    let mut status = Vec::new();
    stream.take(1024).read_to_end(&mut status).await?;
    Ok(status.starts_with(b"Zookeeper version: 3.4."))
}

/// Repeats the handshake to get its error.
async fn diagnose_tls(server: &BrokerAddress, tls: &TlsSettings) -> io::Result<OpenError> {
    let mut connection = tls.connection(&server.host).map_err(io::Error::other)?;
    let mut stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
    // The server closes the connection after its response, which ends the loop.
    connection.writer().write_all(STATUS_COMMAND)?;
    // Endless data would keep this task from yielding to its timeout.
    let mut input = stream.clone().take(1 << 20);
    let mut buffer = [0; 1024];
    loop {
        let mut records = Vec::new();
        connection.write_tls(&mut records)?;
        // An alert can be readable after a failed write.
        let _ = stream.write_all(&records).await;
        let length = input.read(&mut buffer).await.unwrap_or(0);
        let mut received = buffer.get(..length).unwrap_or_default();
        while !received.is_empty() && connection.read_tls(&mut received)? > 0 {
            if let Err(error) = connection.process_new_packets() {
                let is_negotiated = connection.negotiated_cipher_suite().is_some();
                return Ok(OpenError::Rejected(tls.explain(&error, is_negotiated)));
            }
        }
        if length == 0 {
            break;
        }
    }
    Ok(OpenError::Diagnosed(String::from(
        match connection.negotiated_cipher_suite() {
            None => {
                "connection closed during the TLS handshake; if this port does not use TLS, connect to the \
                 secureClientPort, or remove zookeeper.ssl.client.enable"
            }
            Some(_) => {
                "the server closed the connection: it has no quorum, or requires a certificate in \
                    zookeeper.ssl.keystore.location"
            }
        },
    )))
}
