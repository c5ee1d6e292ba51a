//! Opens a connection with TLS and a login, and finds the failures that zookeeper-client hides.

pub(crate) mod sasl;
mod tls_tunnel;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use async_io::Timer;
use async_net::TcpStream;
use futures_lite::{AsyncReadExt, AsyncWriteExt, future};
use zookeeper_client::{Acls, Client, Connector, Error, SaslOptions};

use crate::cluster::BrokerAddress;
use crate::security::{Exchange, Secret, TicketRequest, TokenFailure, ZooKeeperCredentials};
use crate::zk::access::Access;
use crate::zk::error::OpenError;
use crate::zk::session::ZkSession;
use crate::zk::socket_link::Connected;
use tls_tunnel::TlsTunnel;

/// A version that no ACL has, so that a request with it changes nothing.
const UNUSED_VERSION: i32 = i32::MAX - 1;

/// The only command that servers allow by default.
const STATUS_COMMAND: &[u8] = b"srvr";

/// The least time for a step of `unless_silent`, even in a very short session.
const SHORTEST_STEP: Duration = Duration::from_secs(1);

const CHECK_LOGIN: &str = "check zookeeper.sasl.jaas.config or the JAAS file";

/// Connects to an address of `server`, and verifies the login. `deadline` only limits the wait for a Kerberos ticket.
pub(super) async fn connect(
    connector: Connector,
    server: &BrokerAddress,
    address: SocketAddr,
    session: &ZkSession,
    deadline: Instant,
) -> Result<Connected, OpenError> {
    let security = &session.config.security;
    let credentials = &security.credentials().zookeeper;
    let connected = log_in(connector, server, address, session, credentials, deadline).await;
    if matches!(
        connected,
        Err(OpenError::Rejected(_) | OpenError::Diagnosed(_))
    ) {
        security.reload();
    }
    connected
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
    address: SocketAddr,
    session: &ZkSession,
    credentials: &ZooKeeperCredentials,
    deadline: Instant,
) -> Result<Connected, OpenError> {
    let (principal, exchange) = match &credentials.kerberos {
        Some(login) => match TicketRequest::start(login, &server.host)
            .until(deadline)
            .await
        {
            Ok(ticket) => Some(ticket).unzip(),
            Err(TokenFailure::Temporary(reason) | TokenFailure::Busy(reason)) => {
                return Err(OpenError::NoTicket(reason));
            }
            Err(TokenFailure::Permanent(reason)) => return Err(OpenError::Rejected(reason)),
        },
        None => (None, None),
    };
    let (client, tunnel) =
        connect_once(connector, server, address, session, credentials, exchange).await?;
    let has_certificate = tunnel.as_ref().is_some_and(TlsTunnel::has_sent_certificate);
    let user = credentials.login.as_ref().map(|(user, _)| user);
    if let Some(user) = principal.as_ref().or(user) {
        let has_other_identity = has_certificate || credentials.digest.is_some();
        verify_login(&client, session, credentials, user, has_other_identity).await?;
    }
    let mut access = access(server, credentials, has_certificate)?;
    // The configuration can omit the principal or its realm.
    access.identity = principal.map(|it| format!("sasl:{it}")).or(access.identity);
    Ok(Connected {
        access,
        tunnel: tunnel.map(|tunnel| tunnel.task),
        client,
    })
}

/// A certificate is only an identity if the server has requested it.
fn access(
    server: &BrokerAddress,
    credentials: &ZooKeeperCredentials,
    has_certificate: bool,
) -> Result<Access, OpenError> {
    let is_known = has_certificate || credentials.has_login() || credentials.digest.is_some();
    if !is_known && credentials.has_certificate() {
        let advice = "set ssl.clientAuth on the server, or zookeeper.set.acl to false";
        match credentials.sets_acl {
            Some(true) => {
                return Err(OpenError::Rejected(format!(
                    "cannot protect nodes: the server requests no client certificate; {advice}"
                )));
            }
            None => warn!(
                "new nodes are not protected: {server} requests no client certificate; {advice}"
            ),
            Some(false) => {}
        }
    }
    Ok(Access {
        identity: credentials.identity().filter(|_| is_known),
        sets_acl: credentials.sets_acl.unwrap_or(is_known),
    })
}

async fn verify_login(
    client: &Client,
    session: &ZkSession,
    credentials: &ZooKeeperCredentials,
    user: &str,
    has_other_identity: bool,
) -> Result<(), OpenError> {
    let is_logged_in = if !has_other_identity {
        has_identity(client).await?
    } else if session.lacks_who_am_i.load(Ordering::Relaxed) {
        true
    } else if let Ok(users) = client.list_auth_users().await {
        users.iter().any(|user| user.scheme() == "sasl")
    } else {
        // Servers before 3.7 close the connection at this request.
        session.lacks_who_am_i.store(true, Ordering::Relaxed);
        return Err(OpenError::Interrupted);
    };
    let pipe_note = credentials.pipe_note.as_deref().unwrap_or_default();
    is_logged_in.then_some(()).ok_or_else(|| {
        OpenError::Rejected(format!(
            "the server accepted the connection but not the login of {user}; {CHECK_LOGIN}, \
             and the section Server of the server's JAAS file{pipe_note}"
        ))
    })
}

async fn connect_once(
    connector: Connector,
    server: &BrokerAddress,
    address: SocketAddr,
    session: &ZkSession,
    credentials: &ZooKeeperCredentials,
    exchange: Option<Box<dyn Exchange + Send>>,
) -> Result<(Client, Option<TlsTunnel>), OpenError> {
    let mut connector = configure(connector, credentials);
    let (mut endpoint, mut tunnel) = (address.to_string(), None);
    let tls = credentials.tls.as_ref();
    if tls.is_some() || exchange.is_some() {
        let opening = TlsTunnel::open(server, address, tls, exchange, &session.executor);
        let opened = tunnel.insert(unless_silent(session, Box::pin(opening)).await??);
        connector = connector.with_tls(opened.options.clone());
        endpoint = format!("tcp+tls://{}", opened.address);
    }
    // Checked first, because a server that is still starting closes connections too.
    let rejects_silently = credentials.login.is_some()
        && credentials.tls.is_none()
        && unless_silent(session, is_serving_3_4(address))
            .await?
            .unwrap_or(false);
    let start = Instant::now();
    let error = match connector
        .connect(&format!("{endpoint}{}", session.connect.chroot()))
        .await
    {
        Ok(client) => return Ok((client, tunnel)),
        Err(error) => error,
    };
    // The crate reports its own timeout as `NoHosts` too.
    let is_timeout = start.elapsed() >= session.timeout() / 3;
    let pipe_note = credentials.pipe_note.as_deref().unwrap_or_default();
    Err(match (error, tunnel) {
        (Error::AuthFailed, _) => OpenError::Rejected(match credentials.identity() {
            Some(identity) => {
                format!("the server rejected the login of {identity}; {CHECK_LOGIN}{pipe_note}")
            }
            None => "the server requires a login; set zookeeper.sasl.jaas.config".into(),
        }),
        (Error::NoHosts, None) if rejects_silently && !is_timeout => OpenError::Rejected(format!(
            "connection closed during the login; on ZooKeeper 3.4 this usually means a wrong user name or \
             password; {CHECK_LOGIN}{pipe_note}"
        )),
        (Error::NoHosts, Some(tunnel)) => tunnel.failure(tls).await,
        (error, _) => error.into(),
    })
}

/// Limits a `step` of up to three round trips to half the session timeout, which is the longest usual attempt.
///
/// zookeeper-client notices a silent server only in its own steps. In ours, that server would count as slow, and delay
/// the other hosts with ever longer attempts. Restarted servers wait only one session timeout for the client.
async fn unless_silent<T>(
    session: &ZkSession,
    step: impl Future<Output = T>,
) -> Result<T, OpenError> {
    let silent = async {
        Timer::after((session.timeout() / 2).max(SHORTEST_STEP)).await;
        Err(OpenError::Failed("no response".into()))
    };
    future::or(async { Ok(step.await) }, silent).await
}

fn configure(mut connector: Connector, credentials: &ZooKeeperCredentials) -> Connector {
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
    connector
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

async fn is_serving_3_4(address: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(STATUS_COMMAND).await?;
    let mut status = Vec::new();
    stream.take(1024).read_to_end(&mut status).await?;
    Ok(status.starts_with(b"Zookeeper version: 3.4."))
}
