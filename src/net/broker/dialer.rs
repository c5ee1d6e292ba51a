//! Opens connections to one broker.
//!
//! `Dialer::open` runs the whole handshake, one request at a time, and only then does a `Connection` exist. Pipelining
//! two requests would save a round trip, but over TLS, Kafka 2.5 to 3.3 leave the second unread for 300 ms
//! (KAFKA-13559).

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::{BrokerAddress, address_order};
use crate::error::{Error, ErrorCode};
use crate::net::broker::address_attempts::{AddressAttempt, AddressAttempts, CONNECTING, is_final};
use crate::net::broker::canceller::Canceller;
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::broker::connect::{connect, resolve};
use crate::net::broker::connection::{Connection, Throttle};
use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::optional_connections::{OptionalConnection, OptionalConnections};
use crate::net::broker::probe::probe;
use crate::net::broker::protocol_version::ProtocolVersion::{self, Probe, V0_10};
use crate::net::broker::request_stream::{MAX_RESPONSE_BYTES, RequestStream, encode};
use crate::net::broker::silence_timer::SilenceTimer;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{DeadlineSocket, Transport, is_closed, is_timeout};
#[cfg(feature = "security")]
use crate::net::broker::transport::{log_in, or_tls_failure, probe_login, start_tls};
use crate::protocol::{
    ApiVersionsRequest, FetchRequest, FullMetadataRequest, MetadataRequest, Request, Response,
};
use crate::sync;
use crate::thread::guarded_log;

/// The first version of Metadata with the id of the cluster (0.10.1, KIP-78).
const FIRST_WITH_CLUSTER_ID: i16 = 2;

/// The time for the first byte of an optional connection. A longer wait would log a warning.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause in which a broker can notice that optional connections are closed.
const YIELD_PAUSE: Duration = Duration::from_millis(50);

const AT_LIMIT: &str =
    "also check the broker's max.connections.per.ip and connection_creation_rate";

/// A broker's address, with everything that a new connection to it needs.
pub(super) struct Dialer {
    pub(super) address: BrokerAddress,
    pub(super) options: SimpleConsumerOptions,
    pub(super) canceller: Canceller,
    pub(super) silence: SilenceTimer,
    /// The cluster to which each connection must lead, if it has an id.
    pub(super) cluster: ClusterIdentity,
    /// The time for TLS and the login together, if it exceeds the socket timeout. That still limits each wait.
    pub(super) handshake_time: Duration,
    /// The result of the last [probe](ProtocolVersion::Probe), until a failure makes it doubtful.
    pub(super) probed: Option<(SocketAddr, ProtocolVersion)>,
    pub(super) all_optional: OptionalConnections,
    /// Set if the only connection of this dialer is one of those.
    pub(super) optional: Option<Arc<OptionalConnection>>,
}

impl Dialer {
    /// Opens a necessary connection, for which the broker must send a byte within `timeout`.
    ///
    /// After a failure, as at `max.connections.per.ip`, closes the optional ones and retries.
    pub(super) fn connect(&mut self, timeout: Duration) -> Result<Connection, Error> {
        if self.optional.is_some() {
            return Err(Error::Closed);
        }
        #[cfg(feature = "security")]
        self.options.security.pauses().admit(&self.address)?;
        let deadline = sync::now() + timeout;
        loop {
            let began = sync::now();
            // At `max.connections`, or at the limit of a proxy, a connection waits or is refused.
            let has_rivals = self.all_optional.leads_to(&self.address);
            let most = if has_rivals {
                OPTIONAL_TIMEOUT
            } else {
                timeout
            };
            let error = match self.try_addresses(most.min(deadline - began)) {
                Ok(connection) => return Ok(connection),
                Err(error) => error,
            };
            if !self.make_room(&error, began, has_rivals) || sync::now() >= deadline {
                return Err(self.give_up(error));
            }
        }
    }

    /// Opens an optional connection. Its failure does not pause the necessary ones.
    pub(super) fn connect_optionally(&mut self) -> Result<Connection, Error> {
        #[cfg(feature = "security")]
        self.options.security.pauses().admit(&self.address)?;
        self.optional = Some(self.all_optional.add(&self.address, &self.canceller));
        self.try_addresses(self.options.socket_timeout.min(OPTIONAL_TIMEOUT))
    }

    /// Closes the optional connections that can explain the failure of an attempt. Returns whether to retry.
    fn make_room(&self, error: &Error, began: Instant, has_rivals: bool) -> bool {
        if is_final(error) || !self.all_optional.existed_since(began) {
            return false;
        }
        let is_down =
            matches!(error, Error::Broker { source, .. } if is_unreachable(source.kind()));
        // A broker can have several names, and a proxy or this process can have one limit for all brokers.
        self.all_optional
            .close(|it| !is_down || *it == self.address);
        (has_rivals || !is_down) && self.canceller.pause(YIELD_PAUSE)
    }

    /// Tries the addresses of the broker's name, or of its replacement.
    fn try_addresses(&mut self, timeout: Duration) -> Result<Connection, Error> {
        let deadline = sync::now() + timeout;
        let reachable = self.options.address_map.reachable(&self.address);
        let targets = resolve(reachable.unwrap_or(&self.address), timeout, &self.canceller);
        let targets = targets.map_err(|source| self.explain(self.not_connected(source)))?;
        let mut attempts = AddressAttempts::new(targets, deadline);
        while let Some(attempt) = attempts.next_attempt() {
            match self.open(attempt) {
                Ok(connection) => return Ok(connection),
                Err(error) => attempts.on_failure(attempt, self.explain(error)),
            }
        }
        let no_address = || io::Error::new(ErrorKind::NotFound, "host has no address");
        Err(attempts
            .into_failure()
            .unwrap_or_else(|| self.not_connected(no_address())))
    }

    /// Connects to one address: TCP, TLS, the probe, the login or ApiVersions, and the check of the cluster.
    fn open(&mut self, attempt: AddressAttempt) -> Result<Connection, Error> {
        let (target, cluster, began) = (attempt.target, self.cluster.id(), sync::now());
        let probed = self.probed.take().filter(|it| it.0 == target);
        let mut version = probed.map_or(self.configured_version(), |it| it.1);
        let has_login = self.options.security.protocol().has_login();
        // An old broker has no handshake. The caller's request may not be repeatable at the next address.
        let needs_response = !attempt.is_last && !has_login && !address_order::has_worked(target);
        let mut stream = self.dial(target, attempt.timeout)?;
        if version == Probe || version != V0_10 && needs_response {
            let found = self.probe(&mut stream)?;
            if self.options.broker_version == Probe {
                version = found;
            }
            // An old broker has not understood the probe, and a login must come first.
            if found != V0_10 || has_login {
                drop(stream);
                stream = self.dial(target, self.options.socket_timeout)?;
            }
        }
        let (supported, renewal) = self.greet(&mut stream, version)?;
        // A login requests the versions even if the options demand older ones.
        let supported = NodeApiVersions::fixed(version).unwrap_or(supported);
        if cluster.is_some() {
            self.check_cluster(&mut stream, &supported)?;
        }
        // Without a handshake, only a response shows that the broker's limit has allowed the connection.
        if !stream.has_responded && !has_login && self.all_optional.existed_since(began) {
            let empty = FetchRequest {
                max_wait: Duration::ZERO,
                ..FetchRequest::default()
            };
            self.call(&mut stream, &empty, 0)?;
        }
        self.probed = Some((target, version));
        Ok(Connection {
            stream,
            target,
            version,
            supported,
            cluster,
            renewal,
            used: None,
            latency: Duration::ZERO,
            throttle: Throttle::None,
        })
    }

    /// Records that a new connection has served its first request.
    pub(super) fn on_success(&self, target: SocketAddr) {
        address_order::put_first(target);
        #[cfg(feature = "security")]
        self.options.security.pauses().reset(&self.address);
    }

    /// Closes a connection whose request has failed, and returns the error for the caller.
    pub(super) fn on_failure(&mut self, connection: Connection, error: Error) -> Error {
        if self.canceller.is_cancelled() {
            return Error::Closed;
        }
        // Brokers close idle connections, so that is no failure of the address.
        let is_suspect = connection.used.is_none() || !matches!(error, Error::Broker { .. });
        if is_suspect || is_timeout(&error) {
            address_order::put_last(connection.target);
        }
        // The broker may have another version now.
        self.probed.take_if(|_| is_suspect);
        if connection.stream.has_responded || self.optional.is_some() {
            return error;
        }
        self.give_up(self.explain(error))
    }

    /// Creates the error for a response that contains only `code`.
    pub(super) fn refused(&self, api: &'static str, code: ErrorCode) -> Error {
        let address = self.address.clone();
        Error::Refused { address, api, code }
    }

    fn configured_version(&self) -> ProtocolVersion {
        let security = &self.options.security;
        match self.options.broker_version {
            // Older brokers support none of the other mechanisms.
            Probe if security.protocol().has_login() && !security.uses_kerberos() => V0_10,
            configured => configured,
        }
    }

    /// Connects, and runs the TLS handshake. `first_byte` limits only the wait for the first byte.
    fn dial(&self, target: SocketAddr, first_byte: Duration) -> Result<RequestStream, Error> {
        let (began, timeout) = (sync::now(), self.options.socket_timeout);
        let socket = connect(
            target,
            self.options.receive_buffer_bytes,
            first_byte,
            &self.canceller,
        );
        let handshake = sync::now() - began;
        let socket = Arc::new(socket.map_err(|source| self.not_connected(source))?);
        let mut socket = DeadlineSocket::new(socket, began + first_byte);
        socket.extend_after_each(1, timeout, Some(began + timeout.max(self.handshake_time)));
        if !socket.pass_to(&self.canceller, &self.silence) {
            return Err(Error::Closed);
        }
        guarded_log(|| log::debug!("connected to {}", self.address));
        #[cfg(feature = "security")]
        if let Some(tls) = &self.options.security.credentials().tls {
            let transport = start_tls(socket, tls, &self.address, &self.options)?;
            return Ok(RequestStream::new(
                self.address.clone(),
                transport,
                handshake,
            ));
        }
        Ok(RequestStream::new(
            self.address.clone(),
            Transport::Plain(socket),
            handshake,
        ))
    }

    fn probe(&self, stream: &mut RequestStream) -> Result<ProtocolVersion, Error> {
        #[cfg(feature = "security")]
        if let Some(login) = &self.options.security.credentials().login {
            return probe_login(stream.transport(), login, &self.address, &self.options);
        }
        probe(stream, &self.address, &self.options.client_id)
    }

    /// Returns the broker's versions, and when to renew the login. Old brokers get no ApiVersions, which harms 0.9.
    fn greet(
        &self,
        stream: &mut RequestStream,
        version: ProtocolVersion,
    ) -> Result<(NodeApiVersions, Option<Instant>), Error> {
        #[cfg(feature = "security")]
        if let Some(login) = &self.options.security.credentials().login {
            stream.is_admitted = true;
            return log_in(
                stream.transport(),
                login,
                &self.address,
                &self.options,
                version,
            );
        }
        if let Some(supported) = NodeApiVersions::fixed(version) {
            return Ok((supported, None));
        }
        let response = self.call(stream, &ApiVersionsRequest, 0)?;
        match response.error {
            None => Ok((NodeApiVersions::from_response(&response), None)),
            Some(code) => Err(self.refused(ApiVersionsRequest::API, code)),
        }
    }

    /// Fails if the broker belongs to another cluster, before any request could affect that.
    fn check_cluster(
        &self,
        stream: &mut RequestStream,
        supported: &NodeApiVersions,
    ) -> Result<(), Error> {
        let ours = FullMetadataRequest::VERSIONS;
        let version = supported.common::<FullMetadataRequest>(ours, &self.address)?;
        if version < FIRST_WITH_CLUSTER_ID {
            return Ok(());
        }
        let request = FullMetadataRequest(MetadataRequest::NO_TOPICS);
        let id = self.call(stream, &request, version)?.basic.cluster_id;
        self.cluster.check(&self.address, id.as_deref())
    }

    fn call<Q: Request>(
        &self,
        stream: &mut RequestStream,
        request: &Q,
        version: i16,
    ) -> Result<Q::Response, Error> {
        if stream.has_responded || stream.is_admitted {
            let deadline = sync::now() + self.options.socket_timeout;
            stream.socket().set_deadline(deadline);
        }
        let mut frame = encode(request, version, &self.options.client_id, Vec::new())?;
        stream.send(&mut frame)?;
        stream.receive::<Q, _>(MAX_RESPONSE_BYTES, |it| Q::Response::decode(version, it))
    }

    /// Finds the cause of a failure before the first response.
    fn explain(&self, mut error: Error) -> Error {
        if self.canceller.is_cancelled() {
            return Error::Closed;
        }
        if let Error::Broker { source, .. } = &mut error
            && is_closed(source)
        {
            *source = io::Error::new(source.kind(), format!("{source}; {AT_LIMIT}"));
        }
        #[cfg(feature = "security")]
        if let Some(tls) = &self.options.security.credentials().tls {
            return or_tls_failure(error, tls, true);
        }
        error
    }

    /// Pauses further connections if `error` is a rejection.
    fn give_up(&self, error: Error) -> Error {
        #[cfg(feature = "security")]
        self.options.security.on_failure(&self.address, &error);
        error
    }

    fn not_connected(&self, source: io::Error) -> Error {
        let kind = source.kind();
        let source = match self.options.address_map.reachable(&self.address) {
            Some(reachable) => io::Error::new(kind, format!("at {reachable}: {source}")),
            None if is_unreachable(kind) => {
                let cure = "check the address; if this host reaches the broker at another one, set broker.address.map";
                io::Error::new(kind, format!("{source}; {cure}"))
            }
            None => source,
        };
        Error::Broker {
            address: self.address.clone(),
            doing: CONNECTING,
            source,
        }
    }
}

/// Whether the address may be wrong for this host. An advertised `localhost` refuses the connection.
fn is_unreachable(kind: ErrorKind) -> bool {
    use ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, NotFound, TimedOut};
    matches!(
        kind,
        ConnectionRefused | HostUnreachable | NetworkUnreachable | NotFound | TimedOut
    )
}
