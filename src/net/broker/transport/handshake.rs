//! Runs the TLS handshake, and explains its failure.

use std::io;

use crate::cluster::BrokerAddress;
use crate::error::Error;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::gathering::Gathering;
use crate::net::broker::transport::tls_session::TlsSession;
use crate::net::broker::transport::tls_socket::TlsSocket;
use crate::net::broker::transport::{DeadlineSocket, Transport, is_closed};
use crate::security::TlsSettings;

/// Runs the handshake within the deadline of `socket`. `address` is the advertised one.
pub(in crate::net) fn start_tls(
    socket: DeadlineSocket,
    tls: &TlsSettings,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
) -> Result<Transport, Error> {
    let address = address.clone();
    let session = match tls.unbuffered_connection(&address.host) {
        Ok(connection) => TlsSession::new(connection),
        Err(reason) => return Err(Error::Tls { address, reason }),
    };
    let mut socket = Box::new(TlsSocket {
        socket,
        session,
        gathering: (options.receive_buffer_bytes == 0).then(Gathering::default),
    });
    let Err(mut source) = socket.handshake() else {
        return Ok(Transport::Tls(socket));
    };
    let is_negotiated = socket.session.is_negotiated();
    // A load balancer closes connections too, so the client retries without the pause that follows a rejection.
    if is_closed(&source) {
        let advice = if is_negotiated {
            // Old brokers reject an expired certificate in this way.
            options.security.reload();
            format!(
                "if this listener requires a client certificate, {}",
                tls.certificate_advice()
            )
        } else {
            "if this listener does not use TLS, set security.protocol to PLAINTEXT or SASL_PLAINTEXT".to_owned()
        };
        let reason = format!("connection closed during the TLS handshake; {advice}");
        source = io::Error::new(source.kind(), reason);
    }
    let error = Error::Broker {
        address,
        doing: "negotiating TLS",
        source,
    };
    Err(or_tls_failure(error, tls, is_negotiated))
}

/// Replaces a lost connection by the TLS error that has caused it. With TLS 1.3, that can follow the handshake.
pub(in crate::net) fn or_tls_failure(
    error: Error,
    tls: &TlsSettings,
    is_negotiated: bool,
) -> Error {
    if let Error::Broker {
        address, source, ..
    } = &error
        && let Some(cause) = source.get_ref().and_then(|it| it.downcast_ref())
    {
        let (address, reason) = (address.clone(), tls.explain(cause, is_negotiated));
        return Error::Tls { address, reason };
    }
    error
}
