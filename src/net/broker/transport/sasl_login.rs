//! Logs in to a broker: ApiVersions, SaslHandshake, and then the tokens of the mechanism.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use zeroize::Zeroizing;

use crate::cluster::BrokerAddress;
use crate::error::{Error, ErrorCode};
use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{REQUIRES_TLS, ReceiveError, Transport, is_closed, open_frame};
use crate::protocol::sasl::{
    MAX_LOGIN_FRAME, SaslAuthenticateRequest, SaslHandshakeRequest, token_frame,
};
use crate::protocol::{ApiVersionsRequest, Reader, Request, Response, request_frame};
use crate::security::{
    Exchange, KerberosLogin, Login, Mechanism, OauthLogin, Rejection, SaslToken, SharedToken,
    TicketRequest, TokenFailure, printable,
};
use crate::sync;

/// Returns the broker's versions, and when to replace the connection. Only Kerberos depends on `version`.
pub(in crate::net) fn log_in(
    transport: &mut Transport,
    login: &Login,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
    version: ProtocolVersion,
) -> Result<(NodeApiVersions, Option<Instant>), Error> {
    let mut sasl = SaslLogin::new(transport, login, address, options);
    let supported = match (login, version) {
        // Kafka 0.9 expects a ticket as the first frame. Later brokers up to 3.9 accept that too.
        (Login::Kerberos(_), ProtocolVersion::V0_8 | ProtocolVersion::V0_9) => {
            NodeApiVersions::v0_9()
        }
        _ => {
            let supported = sasl.request_versions()?;
            sasl.select_mechanism(&supported)?;
            supported
        }
    };
    sasl.pipe_note
        .clone_from(&options.security.credentials().pipe_note);
    match login {
        Login::Password(login) => {
            let mut exchange = login.start().map_err(|reason| sasl.rejected(reason))?;
            sasl.run(&mut *exchange)?;
        }
        Login::Oauth(login) => sasl.present_token(login, options.security.token())?,
        Login::Kerberos(login) => sasl.present_ticket(login)?,
    }
    Ok((supported, sasl.renewal))
}

/// Finds out whether a SASL listener is that of Kafka 0.9, which closes the connection at SaslHandshake.
pub(in crate::net) fn probe_login(
    transport: &mut Transport,
    login: &Login,
    address: &BrokerAddress,
    options: &SimpleConsumerOptions,
) -> Result<ProtocolVersion, Error> {
    let mechanism = login.mechanism().name().to_owned();
    match SaslLogin::new(transport, login, address, options)
        .call(&SaslHandshakeRequest { mechanism }, 0)
    {
        Err(Error::Broker { source, .. }) if is_closed(&source) => Ok(ProtocolVersion::V0_9),
        response => response.map(|_| ProtocolVersion::V0_10),
    }
}

struct SaslLogin<'a> {
    transport: &'a mut Transport,
    login: &'a Login,
    address: &'a BrokerAddress,
    client_id: &'a str,
    correlation_id: i32,
    /// The version of SaslAuthenticate. `None` for frames without a header.
    version: Option<i16>,
    renewal: Option<Instant>,
    /// Ends the text of a rejection. Set after the handshake, whose failures do not depend on the password.
    pipe_note: Option<String>,
}

impl<'a> SaslLogin<'a> {
    fn new(
        transport: &'a mut Transport,
        login: &'a Login,
        address: &'a BrokerAddress,
        options: &'a SimpleConsumerOptions,
    ) -> Self {
        Self {
            transport,
            login,
            address,
            client_id: &options.client_id,
            correlation_id: 0,
            version: None,
            renewal: None,
            pipe_note: None,
        }
    }

    /// Brokers from 1.0 on close the connection at a second ApiVersions before the login.
    fn request_versions(&mut self) -> Result<NodeApiVersions, Error> {
        match self.call(&ApiVersionsRequest, 0) {
            Err(Error::Broker { source: error, .. })
                if is_closed(&error) && self.login.mechanism() != Mechanism::Gssapi =>
            {
                let reason =
                    format!("{error}; PLAIN needs brokers from 0.10 on, and SCRAM from 0.10.2 on");
                Err(self.lost(io::Error::new(error.kind(), reason)))
            }
            response => Ok(NodeApiVersions::from_response(&response?)),
        }
    }

    fn select_mechanism(&mut self, supported: &NodeApiVersions) -> Result<(), Error> {
        let version = self.common_version::<SaslHandshakeRequest>(supported)?;
        if version > 0 {
            self.version = Some(self.common_version::<SaslAuthenticateRequest>(supported)?);
        }
        let name = self.login.mechanism().name();
        let response = self.call(
            &SaslHandshakeRequest {
                mechanism: name.to_owned(),
            },
            version,
        )?;
        let (usable, others): (Vec<_>, Vec<_>) = response
            .mechanisms
            .into_iter()
            .partition(|name| Mechanism::named(name).is_some_and(|it| it != Mechanism::Gssapi));
        Err(self.rejected(match response.error {
            None => return Ok(()),
            Some(ErrorCode::UnsupportedSaslMechanism) if usable.is_empty() => {
                let others = printable(&others.join(", "));
                format!("broker only supports {others}; add {name} to its sasl.enabled.mechanisms")
            }
            Some(ErrorCode::UnsupportedSaslMechanism) => {
                let usable = printable(&usable.join(" or "));
                format!("broker does not support {name}; set sasl.mechanism to {usable}")
            }
            Some(ErrorCode::IllegalSaslState) => {
                "this listener does not support SASL; set security.protocol to SSL or PLAINTEXT"
                    .into()
            }
            Some(code) => format!("broker rejected {name}: {code}"),
        }))
    }

    fn run(&mut self, exchange: &mut dyn Exchange) -> Result<(), Error> {
        let mut received = Bytes::new();
        while let Some(token) = exchange
            .step(&received)
            .map_err(|reason| self.rejected(reason))?
        {
            received = self.exchange(token, exchange)?;
        }
        Ok(())
    }

    fn present_ticket(&mut self, login: &KerberosLogin) -> Result<(), Error> {
        let (deadline, canceller) = self.transport.socket().limits();
        let (_, mut exchange) = TicketRequest::start(login, &self.address.host)
            .wait(deadline, || canceller.is_cancelled())
            .map_err(|failure| self.lacks_token(failure))?;
        self.run(&mut *exchange)
    }

    /// Logs in with OAUTHBEARER, whose first rejection has the error code 0 and a non-empty token (RFC 7628).
    fn present_token(
        &mut self,
        login: &Arc<OauthLogin>,
        shared: &Arc<SharedToken>,
    ) -> Result<(), Error> {
        let too_old = || self.rejected("OAUTHBEARER needs brokers from 2.0 on".into());
        let version = self.version.ok_or_else(too_old)?;
        let (deadline, canceller) = self.transport.socket().limits();
        let token = shared.get(login, deadline, || canceller.is_cancelled());
        let token = token.map_err(|failure| self.lacks_token(failure))?;
        let request = |message| SaslAuthenticateRequest {
            token: Bytes::from_owner(SaslToken::new(message)),
        };
        let sent = sync::now();
        let response = self.call(&request(token.message()), version)?;
        let rejection = match response.error {
            Some(code) => response.message.unwrap_or_else(|| code.to_string()),
            None if response.token.is_empty() => {
                self.renewal = renewal(sent, response.session_lifetime_ms);
                return Ok(());
            }
            None => {
                // The broker only records the failure after this acknowledgement. No response can undo it.
                drop(self.call(&request(vec![1]), version));
                String::from_utf8_lossy(&response.token).into_owned()
            }
        };
        shared.refused(&token);
        let (rejection, advice) = (printable(&token.hide_in(&rejection)), token.advice());
        Err(self.rejected(format!("broker rejected the token: {rejection}; {advice}")))
    }

    /// Sends a token, and returns the broker's.
    fn exchange(&mut self, token: SaslToken, exchange: &dyn Exchange) -> Result<Bytes, Error> {
        let token = Bytes::from_owner(token);
        let login = format!(
            "the login of {} ({})",
            self.login.user(),
            self.login.mechanism().name()
        );
        let probable_cause = exchange.probable_cause();
        let Some(version) = self.version else {
            return self
                .exchange_raw(&token, exchange.awaits_response())
                .map_err(|error| match error {
                    ReceiveError::Socket(error) if is_closed(&error) => self.rejected(format!(
                        "connection closed during {login}; {probable_cause}"
                    )),
                    error => self.failed("SASL", error),
                });
        };
        let sent = sync::now();
        let response = self.call(&SaslAuthenticateRequest { token }, version)?;
        if let Some(code) = response.error {
            let message = response.message.unwrap_or_else(|| code.to_string());
            let mut reason = format!("broker rejected {login}: {}", printable(&message));
            // Brokers report every failure of Kerberos as "invalid credentials".
            if self.login.mechanism() == Mechanism::Gssapi {
                reason = format!("{reason}; {probable_cause}");
            }
            return Err(self.rejected(reason));
        }
        self.renewal = renewal(sent, response.session_lifetime_ms);
        Ok(response.token)
    }

    fn exchange_raw(&mut self, token: &[u8], awaits_response: bool) -> Result<Bytes, ReceiveError> {
        self.send(token_frame(token))?;
        if !awaits_response {
            return Ok(Bytes::new());
        }
        let mut frame = Reader::next_frame(&mut *self.transport, 0, MAX_LOGIN_FRAME)?;
        let mut token = Vec::new();
        frame.fill("token", frame.remaining(), &mut token)?;
        Ok(token.into())
    }

    fn call<Q: Request>(&mut self, request: &Q, version: i16) -> Result<Q::Response, Error> {
        self.correlation_id += 1;
        let id = self.correlation_id;
        let frame = request_frame(request, version, id, Some(self.client_id), Vec::new()).map_err(
            |source| Error::Request {
                api: Q::API,
                source: source.into(),
            },
        )?;
        self.send(frame)
            .and_then(|()| {
                let mut body = open_frame(&mut *self.transport, id, MAX_LOGIN_FRAME)?;
                let response = Q::Response::decode(version, &mut body)?;
                // The next request fails if the connection has.
                let _ = body.skip_rest();
                Ok(response)
            })
            .map_err(|error| self.failed(Q::API, error))
    }

    fn send(&mut self, frame: Vec<u8>) -> Result<(), ReceiveError> {
        self.transport
            .write_all(&Zeroizing::new(frame))
            .map_err(ReceiveError::Socket)
    }

    fn common_version<Q: Request>(&self, supported: &NodeApiVersions) -> Result<i16, Error> {
        supported.common::<Q>(Q::VERSIONS, self.address)
    }

    fn lacks_token(&self, failure: TokenFailure) -> Error {
        match failure {
            TokenFailure::Temporary(reason) | TokenFailure::Busy(reason) => {
                self.lost(io::Error::other(reason))
            }
            TokenFailure::Permanent(reason) => self.rejected(reason),
        }
    }

    fn lost(&self, source: io::Error) -> Error {
        Error::Broker {
            address: self.address.clone(),
            doing: "logging in",
            source,
        }
    }

    fn rejected(&self, reason: String) -> Error {
        let reason = reason + self.pipe_note.as_deref().unwrap_or_default();
        Rejection::Login(self.login.mechanism(), reason).error(self.address)
    }

    fn failed(&self, api: &'static str, error: ReceiveError) -> Error {
        match error {
            ReceiveError::Socket(error) => self.lost(error),
            ReceiveError::TlsAlert => Rejection::Tls(REQUIRES_TLS.into()).error(self.address),
            ReceiveError::Invalid(source) => Error::Response {
                address: self.address.clone(),
                api,
                source,
            },
        }
    }
}

/// Selects 85 to 95 % of the lifetime, so that connections do not all reconnect together.
///
/// A broker closes the connection if it reads a request after the end, so a short session ends up to 1 s earlier.
fn renewal(start: Instant, lifetime_ms: i64) -> Option<Instant> {
    let lifetime = u64::try_from(lifetime_ms)
        .ok()
        .filter(|millis| *millis > 0)?;
    let percent = 85 + sync::random() % 11;
    let latest = lifetime - (lifetime / 4).min(1000);
    let millis = latest.min(lifetime.checked_mul(percent)? / 100);
    start.checked_add(Duration::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_session_leaves_time_for_its_last_request() {
        let start = Instant::now();
        for (lifetime, expected) in [
            (2000, 1500..=1500),
            (4000, 3000..=3000),
            (100_000, 85_000..=95_000),
        ] {
            let millis = (renewal(start, lifetime).unwrap() - start).as_millis();
            assert!(expected.contains(&millis), "{lifetime}: {millis}");
        }
    }
}
