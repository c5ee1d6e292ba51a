//! Opens connections to one broker.
//!
//! `connect` calls `try_addresses`, which calls `open` for each IP address of the broker's name. If the first of two
//! addresses is silent, it gets 3 s of a timeout of 30 s, and then we try the second.
//!
//! `open` runs the whole handshake, one request at a time, and only then does a `Connection` exist. Pipelining two
//! requests would save a round trip, but over TLS, Kafka 2.5 to 3.3 leave the second unread for 300 ms (KAFKA-13559).
//! If the broker's version is unknown, a *probe* comes first: a request that shows whether it is `V0_10`, which means
//! Kafka 0.10 or any later one.
//!
//! A distant broker can get further fetchers, which only add speed. Their connections are *optional*, and all others
//! are *necessary*. A broker can limit the connections of a client, so if a necessary one fails to open, we close the
//! optional ones and retry. Skip this at a first reading.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::cluster::{BrokerAddress, address_order, slow_lookups};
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
use crate::protocol::{ApiVersionsRequest, FetchRequest, MetadataRequest, Request, Response};
use crate::sync;

/// The first version of Metadata with the id of the cluster (0.10.1, KIP-78).
const FIRST_WITH_CLUSTER_ID: i16 = 2;

/// The time for the first byte if optional connections are involved. After a longer wait, `RequestStream` would warn.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause in which a broker can notice that optional connections are closed.
const YIELD_PAUSE: Duration = Duration::from_millis(50);

const LIMIT_HINT: &str =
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
    /// The optional connections of the whole client.
    pub(super) all_optional: OptionalConnections,
    /// Our entry in `all_optional`, if this dialer belongs to a further fetcher.
    pub(super) optional: Option<Arc<OptionalConnection>>,
    /// The address and the version of the last handshake. They save the next connection a probe.
    pub(super) probed: Option<(SocketAddr, ProtocolVersion)>,
}

impl Dialer {
    pub(super) fn new(
        address: BrokerAddress,
        options: SimpleConsumerOptions,
        canceller: Canceller,
    ) -> Self {
        Self {
            address,
            options,
            canceller,
            silence: SilenceTimer::default(),
            cluster: ClusterIdentity::default(),
            handshake_time: Duration::ZERO,
            probed: None,
            all_optional: OptionalConnections::default(),
            optional: None,
        }
    }

    /// Opens a necessary connection, for which the broker must send a byte within `timeout`.
    ///
    /// After a failure, as at `max.connections.per.ip`, closes the optional ones and retries.
    pub(super) fn connect(&mut self, timeout: Duration) -> Result<Connection, Error> {
        // A further fetcher gets one connection, from `connect_optionally`. If it reconnected here, it would compete
        // with the necessary connections.
        if self.optional.is_some() {
            return Err(Error::Closed);
        }
        // Fails during the pause that follows a rejected login.
        #[cfg(feature = "security")]
        self.options.security.pauses().admit(&self.address)?;
        let deadline = sync::now() + timeout;
        loop {
            let began = sync::now();
            // At `max.connections`, or at the limit of a proxy, a new connection can wait in silence. If our optional
            // connections may be the cause, end the attempt early, so that time remains for a retry without them.
            let has_optional = self.all_optional.leads_to(&self.address);
            let limit = if has_optional {
                OPTIONAL_TIMEOUT
            } else {
                timeout
            };
            let error = match self.try_addresses(limit.min(deadline - began)) {
                Ok(connection) => return Ok(connection),
                Err(error) => error,
            };
            if !self.make_room(&error, began, has_optional) || sync::now() >= deadline {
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
    ///
    /// `had_optional` is whether one of them led to this broker when the attempt `began`.
    fn make_room(&self, error: &Error, began: Instant, had_optional: bool) -> bool {
        if is_final(error) || !self.all_optional.existed_since(began) {
            return false;
        }
        if matches!(error, Error::Broker { source, .. } if is_unreachable(source.kind())) {
            // The broker may just be down, which is no reason to slow the fetchers of other brokers.
            self.all_optional.close(|it| *it == self.address);
            if !had_optional {
                return false;
            }
        } else {
            // A broker can have several names, and a proxy or this process can have one limit for all brokers.
            self.all_optional.close(|_| true);
        }
        self.canceller.pause(YIELD_PAUSE)
    }

    /// Tries the IP addresses of the broker's name, or of its replacement in `broker.address.map`.
    fn try_addresses(&mut self, timeout: Duration) -> Result<Connection, Error> {
        let began = sync::now();
        let reachable = self.options.address_map.reachable(&self.address);
        let name = reachable.unwrap_or(&self.address).clone();
        let targets = resolve(&name, timeout, &self.canceller);
        let targets = targets.map_err(|source| self.explain(self.not_connected(source)))?;
        let mut attempts = AddressAttempts::new(targets, began + timeout);
        while let Some(attempt) = attempts.next_attempt() {
            match self.open(attempt) {
                Ok(connection) => return Ok(connection),
                Err(error) => attempts.on_failure(attempt, self.explain(error)),
            }
        }
        slow_lookups::on_failure(&name, began);
        let no_address = || io::Error::new(ErrorKind::NotFound, "host has no address");
        Err(attempts
            .into_failure()
            .unwrap_or_else(|| self.not_connected(no_address())))
    }

    /// Connects to one address: TCP, TLS, the probe, the login or ApiVersions, and the check of the cluster.
    fn open(&mut self, attempt: AddressAttempt) -> Result<Connection, Error> {
        let target = attempt.target;
        let cluster = self.cluster.id();
        let began = sync::now();
        let (mut stream, version) = self.dial_and_probe(attempt)?;
        let (reported, renewal) = self.greet(&mut stream, version)?;
        // A login always requests the broker's versions. If the options demand older ones, those apply.
        let supported = NodeApiVersions::fixed(version).unwrap_or(reported);
        if cluster.is_some() {
            self.check_cluster(&mut stream, &supported)?;
        }
        let is_accepted = stream.has_responded || self.has_login();
        if !is_accepted && self.all_optional.existed_since(began) {
            self.check_accepted(&mut stream)?;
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

    /// Returns a stream that is ready for the login or ApiVersions, and the version to use on it.
    fn dial_and_probe(
        &mut self,
        attempt: AddressAttempt,
    ) -> Result<(RequestStream, ProtocolVersion), Error> {
        let target = attempt.target;
        let mut version = match self.probed.take() {
            Some((address, version)) if address == target => version,
            _ => self.configured_version(),
        };
        // The probe has a second use. Before 0.10, a handshake without a login has no request, so only the caller's
        // request would show that an address is dead. That request may not be safe to repeat at the next address.
        // An address that has worked gets no probe, so if it has died since, one request can still fail.
        let is_untested =
            !attempt.is_last && !self.has_login() && !address_order::has_worked(target);
        let needs_address_test = is_untested && version != V0_10;

        let mut stream = self.dial(target, attempt.timeout)?;
        if version != Probe && !needs_address_test {
            return Ok((stream, version));
        }
        let detected = self.probe(&mut stream)?;
        if self.options.broker_version == Probe {
            version = detected;
        }
        // Use a new socket if an old broker has misread the probe, or for a login, which must come first on its socket.
        if detected != V0_10 || self.has_login() {
            drop(stream);
            stream = self.dial(target, self.options.socket_timeout)?;
        }
        Ok((stream, version))
    }

    fn configured_version(&self) -> ProtocolVersion {
        match self.options.broker_version {
            // Kerberos is the only login before 0.10, so any other mechanism makes the probe needless.
            Probe if self.has_login() && !self.options.security.uses_kerberos() => V0_10,
            configured => configured,
        }
    }

    /// Connects, and runs the TLS handshake. `first_byte` limits only the wait for the first byte.
    ///
    /// The canceller watches one socket at a time, and from here on that is the new one.
    fn dial(&self, target: SocketAddr, first_byte: Duration) -> Result<RequestStream, Error> {
        let began = sync::now();
        let timeout = self.options.socket_timeout;
        let socket = connect(
            target,
            self.options.receive_buffer_bytes,
            first_byte,
            &self.canceller,
        );
        let round_trip = sync::now() - began;
        let socket = Arc::new(socket.map_err(|source| self.not_connected(source))?);
        let mut socket = DeadlineSocket::new(socket, began + first_byte);
        // Each byte shows that the broker is alive, and restarts the timeout.
        let handshake_deadline = began + timeout.max(self.handshake_time);
        socket.extend_after_each(1, timeout, Some(handshake_deadline));
        if !socket.pass_to(&self.canceller, &self.silence) {
            return Err(Error::Closed);
        }
        debug!("connected to {}", self.address);
        let address = self.address.clone();
        #[cfg(feature = "security")]
        if let Some(tls) = &self.options.security.credentials().tls {
            let transport = start_tls(socket, tls, &self.address, &self.options)?;
            return Ok(RequestStream::new(address, transport, round_trip));
        }
        let transport = Transport::Plain(socket);
        Ok(RequestStream::new(address, transport, round_trip))
    }

    fn probe(&self, stream: &mut RequestStream) -> Result<ProtocolVersion, Error> {
        #[cfg(feature = "security")]
        if let Some(login) = &self.options.security.credentials().login {
            return probe_login(stream.transport(), login, &self.address, &self.options);
        }
        probe(stream, &self.address, &self.options.client_id)
    }

    /// Logs in, or sends ApiVersions. Returns the broker's versions, and when to renew the login.
    ///
    /// Old brokers get no ApiVersions, because it makes 0.9 drop the requests of other clients.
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

    /// Fails if the broker belongs to another cluster, before any request could affect that cluster.
    fn check_cluster(
        &self,
        stream: &mut RequestStream,
        supported: &NodeApiVersions,
    ) -> Result<(), Error> {
        let ours = MetadataRequest::VERSIONS;
        let version = supported.common::<MetadataRequest>(ours, &self.address)?;
        if version < FIRST_WITH_CLUSTER_ID {
            return Ok(());
        }
        let request = MetadataRequest::NO_TOPICS;
        let id = self.call(stream, &request, version)?.cluster_id;
        self.cluster.check(&self.address, id.as_deref())
    }

    /// Fails if the broker has closed the new connection because of a limit.
    ///
    /// TCP connects even at that limit, so only a response shows that the broker has accepted us. `connect` must know
    /// that, to close the optional connections. A Fetch without partitions is harmless, and old brokers support it.
    fn check_accepted(&self, stream: &mut RequestStream) -> Result<(), Error> {
        let empty = FetchRequest {
            max_wait: Duration::ZERO,
            ..FetchRequest::default()
        };
        self.call(stream, &empty, 0).map(drop)
    }

    /// Sends a request of the handshake. The first one keeps the deadline that `dial` has set.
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
        // Brokers close idle connections. So a socket error on a connection that has worked is no failure of the
        // address, unless it is a timeout.
        let is_ordinary_loss = connection.used.is_some() && matches!(error, Error::Broker { .. });
        if !is_ordinary_loss || is_timeout(&error) {
            address_order::put_last(connection.target);
        }
        if !is_ordinary_loss {
            // The broker may have restarted with another version.
            self.probed = None;
        }
        if connection.stream.has_responded || self.optional.is_some() {
            return error;
        }
        // No request has had a response, so this counts as a failure to connect.
        self.give_up(self.explain(error))
    }

    /// Creates the error for a response that contains only `code`.
    pub(super) fn refused(&self, api: &'static str, code: ErrorCode) -> Error {
        let address = self.address.clone();
        Error::Refused { address, api, code }
    }

    fn has_login(&self) -> bool {
        self.options.security.protocol().has_login()
    }

    /// Adds the likely cause to a failure before the first response.
    fn explain(&self, mut error: Error) -> Error {
        if self.canceller.is_cancelled() {
            return Error::Closed;
        }
        if let Error::Broker { source, .. } = &mut error
            && is_closed(source)
        {
            *source = io::Error::new(source.kind(), format!("{source}; {LIMIT_HINT}"));
        }
        #[cfg(feature = "security")]
        if let Some(tls) = &self.options.security.credentials().tls {
            return or_tls_failure(error, tls, true);
        }
        error
    }

    /// Returns `error`, and pauses further connections if the TLS handshake or the login has failed.
    fn give_up(&self, error: Error) -> Error {
        #[cfg(feature = "security")]
        self.options.security.on_failure(&self.address, &error);
        error
    }

    fn not_connected(&self, source: io::Error) -> Error {
        let kind = source.kind();
        let source = match self.options.address_map.reachable(&self.address) {
            Some(reachable) if is_unreachable(kind) => {
                let hint = "check the broker, and its entry in broker.address.map";
                io::Error::new(kind, format!("at {reachable}: {source}; {hint}"))
            }
            Some(reachable) => io::Error::new(kind, format!("at {reachable}: {source}")),
            None if is_unreachable(kind) => {
                let hint = "check the address; if this host reaches the broker at another one, set broker.address.map";
                io::Error::new(kind, format!("{source}; {hint}"))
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

#[cfg(test)]
#[cfg(feature = "embedded")]
mod tests;
