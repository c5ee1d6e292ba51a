//! Sends requests to one broker over one connection, one at a time and without retries.

mod throttle;

use std::io::{BufRead, BufReader, ErrorKind};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, mem};

use crate::cluster::{BrokerAddress, address_order};
use crate::error::{Error, ErrorCode};
use crate::net::broker::address_turns::{AddressTurn, AddressTurns, CONNECTING};
use crate::net::broker::canceller::Canceller;
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::broker::connect::{connect, resolve};
use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::probe::probe;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_channel::throttle::Throttle;
use crate::net::broker::silence_timer::SilenceTimer;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{
    DeadlineSocket, REQUIRES_TLS, ReceiveError, Transport, is_closed, read_frame,
};
#[cfg(feature = "security")]
use crate::net::broker::transport::{HandshakeError, handshake, probe_listener, tls_rejection};
use crate::protocol::{
    ApiVersionsRequest, DecodeError, FullMetadataRequest, MetadataRequest, MetadataResponse,
    Reader, Request, Response, request_frame,
};
#[cfg(feature = "security")]
use crate::security::Rejection;
use crate::sync;

/// The largest response to any request except Fetch. Metadata needs about 100 bytes per partition of the cluster.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;

/// The size of the read buffer. Larger reads bypass it.
const READ_BUFFER_BYTES: usize = 8 * 1024;

/// How long the first response on a connection may take before a warning.
const WARN_AFTER: Duration = Duration::from_secs(3);

/// How often a wait for a quota checks whether the broker has closed the connection.
const QUOTA_CHECK: Duration = Duration::from_millis(250);

/// The first version of Metadata with the id of the cluster (0.10.1, KIP-78).
pub(crate) const FIRST_WITH_CLUSTER_ID: i16 = 2;

/// The operation in the error for a lost response.
pub(crate) const RECEIVING: &str = "waiting for the response";

const MAY_REQUIRE_LOGIN: &str = "connection closed without a response; if this listener requires a login, \
                                 set security.protocol to SASL_PLAINTEXT or SASL_SSL";

/// The body of one response, after the correlation id.
pub(crate) type ResponseBody<'a> = Reader<&'a mut BufReader<Transport>>;

/// The correlation id of a request, and the deadline of its response.
type SentRequest = (i32, Instant);

/// Returns a connected channel that suits the options, if there is one.
type SpareSource = Box<dyn FnOnce(&SimpleConsumerOptions) -> Option<RequestChannel> + Send>;

/// A connection to one broker, opened on demand.
///
/// Any failure closes it, because the start of the next response is unknown then. Another thread can end a call with
/// the [`Canceller`], which closes the channel permanently.
///
/// The throttle time of a quota does not count towards the socket timeout of the next request.
pub(crate) struct RequestChannel {
    address: BrokerAddress,
    options: SimpleConsumerOptions,
    canceller: Canceller,
    /// The cluster to which each new connection must lead.
    cluster: Option<ClusterIdentity>,
    /// Can provide the first connection.
    spares: Option<SpareSource>,
    silence: SilenceTimer,
    throttle: Throttle,
    connection: Option<BufReader<Transport>>,
    /// The address of the latest connection. A name can have several.
    target: Option<SocketAddr>,
    /// The last failed handshake. It pauses other connections only if no other address works.
    #[cfg(feature = "security")]
    rejection: Option<Rejection>,
    /// The number of connections so far.
    connections: u64,
    /// Whether a response has arrived over this connection.
    has_responded: bool,
    /// Whether the broker has served a request over this connection that needs a login on SASL listeners.
    is_admitted: bool,
    /// When to replace the connection, before its login expires.
    ///
    /// Requests run one at a time, so this needs no re-authentication (KIP-368).
    renewal: Option<Instant>,
    next_correlation_id: i32,
    /// The result of the last [probe](ProtocolVersion::Probe) of `target`, until a failure makes it doubtful.
    probed: Option<ProtocolVersion>,
    /// The versions that the broker supports. Renewed with each connection, since the broker may have been upgraded.
    supported: Option<NodeApiVersions>,
    /// The last request's frame, kept for its memory.
    frame: Vec<u8>,
}

impl RequestChannel {
    /// Creates an unconnected channel.
    pub(crate) fn new(
        address: BrokerAddress,
        options: SimpleConsumerOptions,
        canceller: Canceller,
    ) -> Self {
        Self {
            address,
            options,
            canceller,
            cluster: None,
            spares: None,
            silence: SilenceTimer::default(),
            throttle: Throttle::None,
            connection: None,
            target: None,
            #[cfg(feature = "security")]
            rejection: None,
            connections: 0,
            has_responded: false,
            is_admitted: false,
            renewal: None,
            next_correlation_id: 0,
            probed: None,
            supported: None,
            frame: Vec::new(),
        }
    }

    /// Restarts `silence` at each received byte.
    pub(crate) fn timed_by(mut self, silence: SilenceTimer) -> Self {
        self.silence = silence;
        self
    }

    /// Makes each new connection fail if it leads to another cluster, before any request that could affect that.
    pub(crate) fn restrict_to(&mut self, cluster: ClusterIdentity) {
        self.cluster = Some(cluster);
    }

    /// Makes the first request try a connection from `spares` before it opens one.
    pub(crate) fn start_with(&mut self, spares: SpareSource) {
        self.spares = Some(spares);
    }

    pub(crate) fn canceller(&self) -> &Canceller {
        &self.canceller
    }

    /// Whether the connection equals one that was opened with `options`.
    pub(crate) fn suits(&self, options: &SimpleConsumerOptions) -> bool {
        let mut ours = self.options.clone();
        ours.socket_timeout = options.socket_timeout;
        if self.version_without_probe() == Some(options.broker_version) {
            ours.broker_version = options.broker_version;
        }
        ours == *options
    }

    /// Replaces the options. An open connection must [suit](Self::suits) them.
    pub(crate) fn set_options(&mut self, options: SimpleConsumerOptions) {
        self.options = options;
    }

    /// Whether it is connected, and no quota delays the next request for long.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_connected() && self.throttle.wait() <= QUOTA_CHECK
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Whether the broker has closed the connection, as it does with idle ones.
    pub(crate) fn is_stale(&mut self) -> bool {
        self.connection.as_mut().is_some_and(|connection| {
            !connection.buffer().is_empty() || connection.get_mut().is_stale()
        })
    }

    /// The number of the current connection, from 1. 0 before the first.
    pub(crate) fn connection(&self) -> u64 {
        self.connections
    }

    /// Closes the connection. The next request opens another one.
    pub(crate) fn disconnect(&mut self) {
        if self.connection.take().is_some() {
            self.canceller.release();
            log::debug!("disconnected from {}", self.address);
        }
    }

    /// Returns the highest version of `Q` in `ours` that the broker supports.
    ///
    /// Connects only to request the broker's versions.
    pub(crate) fn common_version<Q: Request>(
        &mut self,
        ours: RangeInclusive<i16>,
    ) -> Result<i16, Error> {
        let supported = match self.supported.take().filter(|_| self.is_connected()) {
            Some(supported) => supported,
            None => self.negotiate()?,
        };
        let common = supported.common::<Q>(ours, &self.address);
        self.supported = Some(supported);
        common
    }

    /// Returns the version of Metadata in which the broker sends the id of its cluster. `None` before 0.10.1.
    pub(crate) fn version_with_cluster_id(&self) -> Option<i16> {
        let (supported, ours) = (self.supported()?, FullMetadataRequest::VERSIONS);
        let common = supported.common::<FullMetadataRequest>(ours, &self.address);
        common.ok().filter(|it| *it >= FIRST_WITH_CLUSTER_ID)
    }

    /// Returns the versions that the broker has last reported.
    pub(crate) fn supported(&self) -> Option<&NodeApiVersions> {
        self.supported.as_ref()
    }

    /// Creates the error for a response that contains only `code`.
    pub(crate) fn refused(&self, api: &'static str, code: ErrorCode) -> Error {
        let address = self.address.clone();
        Error::Refused { address, api, code }
    }

    fn negotiate(&mut self) -> Result<NodeApiVersions, Error> {
        use ProtocolVersion::{V0_8, V0_9, V0_10};
        if !matches!(self.version_without_probe(), Some(V0_8 | V0_9)) {
            // This can reach another broker than the last probe.
            self.connect()?;
        }
        match self.version_without_probe() {
            Some(V0_10) => self.request_versions(),
            Some(V0_9) => Ok(NodeApiVersions::v0_9()),
            _ => Ok(NodeApiVersions::v0_8()),
        }
    }

    /// Sends ApiVersions, unless this connection has done so already.
    fn request_versions(&mut self) -> Result<NodeApiVersions, Error> {
        if let Some(supported) = self.supported.take() {
            return Ok(supported);
        }
        let sent = self.send(&ApiVersionsRequest, 0)?;
        self.receive_versions(sent)
    }

    fn receive_versions(&mut self, sent: SentRequest) -> Result<NodeApiVersions, Error> {
        let response = self.receive::<ApiVersionsRequest>(sent, 0)?;
        match response.error {
            None => Ok(NodeApiVersions::from_response(&response)),
            Some(code) => {
                self.disconnect();
                Err(self.refused(ApiVersionsRequest::API, code))
            }
        }
    }

    fn version_without_probe(&self) -> Option<ProtocolVersion> {
        let security = &self.options.security;
        match self.options.broker_version {
            // Older brokers support none of the other mechanisms.
            ProtocolVersion::Probe
                if security.protocol().has_login() && !security.uses_kerberos() =>
            {
                Some(ProtocolVersion::V0_10)
            }
            ProtocolVersion::Probe => self.probed,
            configured => Some(configured),
        }
    }

    /// Sends `request` and returns its response. Connects if necessary.
    pub(crate) fn call<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
    ) -> Result<Q::Response, Error> {
        let sent = self.send(request, version)?;
        self.receive::<Q>(sent, version)
    }

    fn receive<Q: Request>(
        &mut self,
        sent: SentRequest,
        version: i16,
    ) -> Result<Q::Response, Error> {
        self.read_response::<Q, _>(sent, MAX_RESPONSE_BYTES, |body| {
            Q::Response::decode(version, body)
        })
    }

    /// Like [`call`](Self::call), but with another socket timeout.
    pub(crate) fn call_within<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
        timeout: Duration,
    ) -> Result<Q::Response, Error> {
        let usual = mem::replace(&mut self.options.socket_timeout, timeout);
        let response = self.call(request, version);
        self.options.socket_timeout = usual;
        response
    }

    /// Like [`call`](Self::call), but with a size limit and with `decode`, which reads the response while it arrives.
    pub(crate) fn exchange<Q: Request, T>(
        &mut self,
        request: &Q,
        version: i16,
        max_response_bytes: usize,
        decode: impl FnOnce(&mut ResponseBody<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        let sent = self.send(request, version)?;
        self.read_response::<Q, T>(sent, max_response_bytes, decode)
    }

    fn read_response<Q: Request, T>(
        &mut self,
        (id, deadline): SentRequest,
        max_response_bytes: usize,
        decode: impl FnOnce(&mut ResponseBody<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        // Other requests can make the broker delay the response.
        if !self.has_responded && matches!(Q::API, MetadataRequest::API | ApiVersionsRequest::API) {
            let first_byte = self.await_first_byte(deadline);
            first_byte.map_err(|source| self.lost_response(source))?;
        }
        let connection = self.connection.as_mut().ok_or(Error::Closed)?;
        connection.get_mut().set_deadline(deadline);
        let decode = |body: &mut ResponseBody<'_>| Ok((decode(body)?, body.throttle_time()));
        match read_frame(connection, id, max_response_bytes, decode) {
            Ok(((response, throttle_time), has_more)) => {
                self.record_throttle(throttle_time);
                if !self.has_responded {
                    self.target.into_iter().for_each(address_order::put_first);
                    #[cfg(feature = "security")]
                    self.options.security.pauses().reset(&self.address);
                }
                self.has_responded = true;
                self.is_admitted |= Q::KEY != ApiVersionsRequest::KEY;
                if has_more {
                    self.disconnect();
                }
                Ok(response)
            }
            Err(ReceiveError::Socket(source)) => Err(self.lost_response(source)),
            Err(ReceiveError::TlsAlert) => {
                self.disconnect();
                self.target.into_iter().for_each(address_order::put_last);
                Err(Error::Tls {
                    address: self.address.clone(),
                    reason: REQUIRES_TLS.into(),
                })
            }
            Err(ReceiveError::Invalid(source)) => {
                self.disconnect();
                // The broker may have another version now.
                self.probed = None;
                self.target.into_iter().for_each(address_order::put_last);
                Err(Error::Response {
                    address: self.address.clone(),
                    api: Q::API,
                    source,
                })
            }
        }
    }

    /// Sends `request` without waiting for a response.
    pub(crate) fn send<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
    ) -> Result<SentRequest, Error> {
        let id = self.next_correlation_id;
        self.next_correlation_id = id.checked_add(1).unwrap_or(0);
        let buffer = mem::take(&mut self.frame);
        let client_id = Some(self.options.client_id.as_str());
        let frame = request_frame(request, version, id, client_id, buffer);
        let frame = frame.map_err(|source| Error::Request {
            api: Q::API,
            source: Box::new(source),
        })?;
        self.await_quota();
        self.connect()?;
        // Not earlier, because a new connection can send other requests first.
        self.frame = frame;
        self.silence.postpone(self.throttle.delay());
        let deadline = sync::now() + self.throttle.delay() + self.options.socket_timeout;
        let connection = self.connection.as_mut().ok_or(Error::Closed)?;
        connection.get_mut().set_deadline(deadline);
        let written = connection.get_mut().write_all(&self.frame);
        written.map_err(|source| self.lost("sending", source))?;
        Ok((id, deadline))
    }

    /// Waits until the broker reads from the connection again. Ends early if it is closed or the call is cancelled.
    pub(crate) fn await_quota(&mut self) {
        loop {
            let pause = self.throttle.wait().min(QUOTA_CHECK);
            if pause.is_zero() || !self.is_connected() || self.is_stale() {
                return;
            }
            self.silence.postpone(pause);
            if !self.canceller.pause(pause) {
                return;
            }
        }
    }

    fn record_throttle(&mut self, time: Duration) {
        let mutes = self
            .supported()
            .is_some_and(NodeApiVersions::mutes_over_quota);
        self.throttle = Throttle::new(time, mutes);
        if !time.is_zero() {
            log::debug!("broker {} throttles this client for {time:?}", self.address);
            self.silence.record_throttle(time);
        }
    }

    /// Opens the connection unless it is open.
    fn connect(&mut self) -> Result<(), Error> {
        if self.canceller.is_cancelled() {
            self.disconnect();
            return Err(Error::Closed);
        }
        if let Some(spare) = self.spares.take().and_then(|it| it(&self.options)) {
            self.take_over(spare);
        }
        if self.renewal.is_some_and(|time| time <= sync::now()) {
            self.disconnect();
        }
        if self.is_connected() {
            return Ok(());
        }
        #[cfg(feature = "security")]
        self.options.security.pauses().admit(&self.address)?;
        let usual = self.options.socket_timeout;
        let connected = self.connect_to_any();
        self.options.socket_timeout = usual;
        #[cfg(feature = "security")]
        if let Some(rejection) = self.rejection.take()
            && connected.as_ref().is_err_and(Error::is_rejection)
        {
            return Err(self.options.security.rejected(&self.address, rejection));
        }
        connected
    }

    /// Continues with the connection of `spare`, unless this channel is cancelled.
    fn take_over(&mut self, mut spare: Self) {
        let Some(mut connection) = spare.connection.take() else {
            return;
        };
        if connection.get_mut().pass_to(&self.canceller, &self.silence) {
            (self.connection, self.connections) = (Some(connection), self.connections + 1);
            (self.target, self.probed, self.renewal) = (spare.target, spare.probed, spare.renewal);
            (self.has_responded, self.is_admitted) = (spare.has_responded, spare.is_admitted);
            self.supported = spare.supported.take();
            mem::swap(&mut self.throttle, &mut spare.throttle);
        }
    }

    /// Tries the addresses of the advertised name, or of its replacement in `broker.address.map`.
    fn connect_to_any(&mut self) -> Result<(), Error> {
        let timeout = self.options.socket_timeout;
        let deadline = sync::now() + timeout;
        let reachable = self.options.address_map.reachable(&self.address);
        let targets = resolve(reachable.unwrap_or(&self.address), timeout, &self.canceller);
        let targets = targets.map_err(|source| self.not_connected(source))?;
        let mut turns = AddressTurns::new(targets, deadline);
        while let Some(turn) = turns.next_turn() {
            self.options.socket_timeout = turn.timeout;
            match self.connect_to(turn) {
                Ok(()) => return Ok(()),
                Err(error) => turns.on_failure(turn, error),
            }
        }
        Err(turns.into_failure().unwrap_or_else(|| {
            self.not_connected(io::Error::new(ErrorKind::NotFound, "host has no address"))
        }))
    }

    /// Connects to one address. If others follow, a broker must respond there, because the caller's request may not
    /// be repeatable.
    fn connect_to(&mut self, turn: AddressTurn) -> Result<(), Error> {
        if self.target.replace(turn.target) != Some(turn.target) {
            self.probed = None;
        }
        let needs_probe = match self.version_without_probe() {
            None => true,
            Some(ProtocolVersion::V0_10) => false,
            Some(_) => !turn.is_last && !address_order::has_worked(turn.target),
        };
        // A login gets a response, too, and has its own probe.
        if needs_probe && !self.options.security.protocol().has_login() {
            self.open(turn.target)?;
            let address = self.address.clone();
            let version = probe(self, &address);
            // An older broker has not understood the request.
            if !matches!(version, Ok(ProtocolVersion::V0_10)) {
                self.disconnect();
            }
            let version = self.probed.insert(version?);
            log::debug!("probed broker {address}: {version:?}");
        }
        if !self.is_connected() {
            self.open(turn.target)?;
        }
        // Taken, so that the requests of the check start no further one.
        let cluster = self.cluster.take();
        let checked = cluster.as_ref().map_or(Ok(()), |it| self.check_cluster(it));
        self.cluster = cluster;
        checked.inspect_err(|_| self.disconnect())?;
        if !turn.is_last && self.version_without_probe() == Some(ProtocolVersion::V0_10) {
            self.supported = Some(self.request_versions()?);
        }
        Ok(())
    }

    fn open(&mut self, target: SocketAddr) -> Result<(), Error> {
        self.has_responded = false;
        self.is_admitted = false;
        self.supported = None;
        let transport = self.open_transport(target)?;
        self.connection = Some(BufReader::with_capacity(READ_BUFFER_BYTES, transport));
        self.connections = self.connections.wrapping_add(1);
        Ok(())
    }

    /// Requests the broker's cluster id, and fails if it is another one. Sends nothing if `cluster` has no id.
    fn check_cluster(&mut self, cluster: &ClusterIdentity) -> Result<(), Error> {
        if cluster.id().is_none() {
            return Ok(());
        }
        let response = self.identify(cluster.version_at(&self.address));
        // After a failure, the broker may have another version.
        let version = self.version_with_cluster_id().filter(|_| response.is_ok());
        cluster.set_version_at(&self.address, version);
        let Some(response) = response? else {
            return Ok(());
        };
        cluster.check(&self.address, response.cluster_id.as_deref())?;
        self.require_connection()
    }

    /// Requests the brokers and the id of their cluster. Returns `None` before 0.10.1.
    ///
    /// If the broker supports the `expected` version of Metadata, ApiVersions shares the round trip.
    pub(crate) fn identify(
        &mut self,
        expected: Option<i16>,
    ) -> Result<Option<MetadataResponse>, Error> {
        let request = FullMetadataRequest(MetadataRequest::NO_TOPICS);
        self.connect()?;
        let mut early = None;
        if let Some((version, target)) = expected.zip(self.target)
            && self.supported.is_none()
            && self.version_without_probe() == Some(ProtocolVersion::V0_10)
        {
            early = self.send_with_versions(&request, version, target)?;
        }
        let version = self.common_version::<FullMetadataRequest>(FullMetadataRequest::VERSIONS)?;
        let response = match early {
            Some((sent, version)) => self.receive::<FullMetadataRequest>(sent, version)?,
            None if version >= FIRST_WITH_CLUSTER_ID => self.call(&request, version)?,
            None => return Ok(None),
        };
        Ok(Some(response.basic))
    }

    /// Sends ApiVersions and `request` in one round trip, and receives the versions.
    ///
    /// If they lack `version`, opens another connection to `target` and returns `None`.
    fn send_with_versions<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
        target: SocketAddr,
    ) -> Result<Option<(SentRequest, i16)>, Error> {
        let first = self.send(&ApiVersionsRequest, 0)?;
        let second = self.send(request, version)?;
        self.supported = Some(self.receive_versions(first)?);
        self.require_connection()?;
        if self.common_version::<Q>(version..=version).is_ok() {
            return Ok(Some((second, version)));
        }
        self.disconnect();
        self.open(target).map(|()| None)
    }

    /// Fails if a response with surplus bytes has closed the connection. The next one would be unchecked.
    fn require_connection(&mut self) -> Result<(), Error> {
        if self.is_connected() {
            return Ok(());
        }
        Err(self.lost(RECEIVING, ErrorKind::InvalidData.into()))
    }

    fn open_transport(&mut self, target: SocketAddr) -> Result<Transport, Error> {
        #[cfg(feature = "security")]
        let transport = self.open_securely(target)?;
        #[cfg(not(feature = "security"))]
        let transport = Transport::Plain(self.open_socket(target)?);
        Ok(transport)
    }

    /// Connects, and runs the TLS handshake and the login if `security.protocol` has them.
    #[cfg(feature = "security")]
    fn open_securely(&mut self, target: SocketAddr) -> Result<Transport, Error> {
        if self.options.security.uses_kerberos() && self.version_without_probe().is_none() {
            let probed = probe_listener(self.open_socket(target)?, &self.address, &self.options);
            self.canceller.release();
            self.probed = Some(probed.map_err(|error| self.not_secured(error))?);
        }
        let version = self.version_without_probe().unwrap_or_default();
        let socket = self.open_socket(target)?;
        let (transport, session) = handshake(socket, &self.address, &self.options, version)
            .map_err(|error| self.not_secured(error))?;
        if let Some(session) = session {
            self.renewal = session.renewal;
            self.supported = (version == ProtocolVersion::V0_10).then_some(session.supported);
        }
        Ok(transport)
    }

    #[cfg(feature = "security")]
    fn not_secured(&mut self, error: HandshakeError) -> Error {
        self.canceller.release();
        // The broker may have another version now.
        self.probed = None;
        match error {
            _ if self.canceller.is_cancelled() => Error::Closed,
            HandshakeError::Lost(doing, source) => self.lost(doing, source),
            HandshakeError::Rejected(rejection) => {
                self.rejection.insert(rejection).error(&self.address)
            }
            HandshakeError::Other(error) => error,
        }
    }

    /// Returns a new socket whose deadline is one socket timeout from now.
    fn open_socket(&mut self, target: SocketAddr) -> Result<DeadlineSocket, Error> {
        let (timeout, buffer) = (
            self.options.socket_timeout,
            self.options.receive_buffer_bytes,
        );
        let deadline = sync::now() + timeout;
        let socket = connect(target, buffer, timeout, &self.canceller);
        let socket = Arc::new(socket.map_err(|source| self.not_connected(source))?);
        if !self.canceller.adopt(&socket) {
            return Err(Error::Closed);
        }
        log::debug!("connected to {}", self.address);
        let (canceller, silence) = (self.canceller.clone(), self.silence.clone());
        Ok(DeadlineSocket::new(socket, canceller, silence, deadline))
    }

    fn not_connected(&mut self, source: io::Error) -> Error {
        let reason = match self.options.address_map.reachable(&self.address) {
            Some(reachable) => format!("at {reachable}: {source}"),
            None if is_unreachable(source.kind()) => format!(
                "{source}; if this host reaches the broker at another address, set broker.address.map"
            ),
            None => return self.lost(CONNECTING, source),
        };
        self.lost(CONNECTING, io::Error::new(source.kind(), reason))
    }

    /// Waits for a response, and warns if it is late. A suspended broker or another service may never send one.
    fn await_first_byte(&mut self, deadline: Instant) -> io::Result<()> {
        let warning = sync::now() + WARN_AFTER;
        let Some(connection) = self.connection.as_mut().filter(|_| warning < deadline) else {
            return Ok(());
        };
        connection.get_mut().set_deadline(warning);
        match connection.fill_buf() {
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                let (address, seconds) = (&self.address, WARN_AFTER.as_secs());
                log::warn!(
                    "{address} accepts connections but has not responded for {seconds} s; \
                     if this persists, check that a Kafka broker runs there and is not suspended or overloaded"
                );
                Ok(())
            }
            result => result.map(drop),
        }
    }

    fn lost_response(&mut self, source: io::Error) -> Error {
        if !self.has_responded {
            // The broker may have another version now.
            self.probed = None;
        }
        if is_closed(&source) && !self.is_admitted && !self.options.security.protocol().has_login()
        {
            return self.lost(RECEIVING, io::Error::new(source.kind(), MAY_REQUIRE_LOGIN));
        }
        self.lost(RECEIVING, source)
    }

    /// Disconnects after `source`. The error is [`Error::Closed`] if the call was cancelled.
    fn lost(&mut self, doing: &'static str, source: io::Error) -> Error {
        self.disconnect();
        if self.canceller.is_cancelled() {
            return Error::Closed;
        }
        // Brokers close idle connections, so that is no failure of the address.
        if !self.is_admitted || source.kind() == ErrorKind::TimedOut {
            self.target.into_iter().for_each(address_order::put_last);
        }
        #[cfg(feature = "security")]
        if !self.has_responded
            && let Some(tls) = &self.options.security.credentials().tls
            && let Some(rejection) = tls_rejection(tls, &source, true)
        {
            return self.options.security.rejected(&self.address, rejection);
        }
        Error::Broker {
            address: self.address.clone(),
            doing,
            source,
        }
    }
}

impl Drop for RequestChannel {
    fn drop(&mut self) {
        self.disconnect();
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
mod tests;
