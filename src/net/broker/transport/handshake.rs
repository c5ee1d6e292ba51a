//! Secures a new connection: first the TLS handshake, then the login.

use std::io;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::sasl_login::{SaslSession, log_in, probe_login};
use crate::net::broker::transport::tls_session::TlsSession;
use crate::net::broker::transport::tls_socket::TlsSocket;
use crate::net::broker::transport::{DeadlineSocket, Transport, is_closed};
use crate::security::{Rejection, TlsSettings};

/// Why a connection could not be secured.
pub(in crate::net) enum HandshakeError {
    /// The connection broke or timed out during this operation.
    Lost(&'static str, io::Error),
    /// The settings of client and broker do not match.
    Rejected(Rejection),
    Other(Error),
}

/// Runs the steps of `security.protocol` within the deadline of `socket`. `address` is the advertised one.
pub(in crate::net) fn handshake(
    socket: DeadlineSocket,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
    version: ProtocolVersion,
) -> Result<(Transport, Option<SaslSession>), HandshakeError> {
    let credentials = options.security.credentials();
    let mut transport = open_transport(socket, credentials.tls.as_ref(), address, options)?;
    let session = credentials
        .login
        .as_ref()
        .map(|login| log_in(&mut transport, login, address, options, version))
        .transpose()?;
    Ok((transport, session))
}

/// Finds the version of a broker with a SASL listener. Uses up the connection.
pub(in crate::net) fn probe_listener(
    socket: DeadlineSocket,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
) -> Result<ProtocolVersion, HandshakeError> {
    let credentials = options.security.credentials();
    let mut transport = open_transport(socket, credentials.tls.as_ref(), address, options)?;
    let login = credentials.login.as_ref();
    login.map_or(Ok(ProtocolVersion::Probe), |login| {
        probe_login(&mut transport, login, address, options)
    })
}

/// Returns the TLS error in `error`. With TLS 1.3 it can replace the first response.
pub(in crate::net) fn tls_rejection(
    tls: &TlsSettings,
    error: &io::Error,
    is_negotiated: bool,
) -> Option<Rejection> {
    Some(Rejection::Tls(
        tls.explain(error.get_ref()?.downcast_ref()?, is_negotiated),
    ))
}

fn open_transport(
    socket: DeadlineSocket,
    tls: Option<&TlsSettings>,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
) -> Result<Transport, HandshakeError> {
    let Some(tls) = tls else {
        return Ok(Transport::Plain(socket));
    };
    let rejected = |reason| HandshakeError::Rejected(Rejection::Tls(reason));
    let connection = tls.unbuffered_connection(&address.host);
    let session = TlsSession::new(connection.map_err(rejected)?);
    let mut socket = Box::new(TlsSocket {
        socket,
        session,
        gathers: options.receive_buffer_bytes == 0,
    });
    let Err(error) = socket.handshake() else {
        return Ok(Transport::Tls(socket));
    };
    let is_negotiated = socket.session.is_negotiated();
    if is_closed(&error) {
        let cure = if is_negotiated {
            "if this listener requires a client certificate, set ssl.keystore.location"
        } else {
            "if this listener does not use TLS, set security.protocol to PLAINTEXT or SASL_PLAINTEXT"
        };
        return Err(rejected(format!(
            "connection closed during the TLS handshake; {cure}"
        )));
    }
    Err(match tls_rejection(tls, &error, is_negotiated) {
        Some(rejection) => HandshakeError::Rejected(rejection),
        None => HandshakeError::Lost("negotiating TLS", error),
    })
}
