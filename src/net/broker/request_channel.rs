//! Sends requests to one broker, one at a time, over a connection that it opens on demand.
//!
//! When a heartbeat or a lookup gets no byte for a second after an idle time, the client repeats it on a new
//! connection. Before a commit or a join, the client tests an idle connection in the same way, from Kafka 0.10.0 on.
//!
//! A broker may hold a fetch or a join for long, so their silence proves nothing. A fetch on a dropped connection is
//! reported as `BrokerSilent`, and repeated after `socket.timeout.ms`. A JoinGroup that was under way is repeated after
//! `rebalance.timeout.ms`.

use std::mem;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use crate::cluster::{Broker, BrokerAddress};
use crate::error::Error;
use crate::net::broker::canceller::Canceller;
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::broker::connection::{Connection, Throttle};
use crate::net::broker::connection_pool::{CheckoutMode, ConnectionPool, PoolUser};
use crate::net::broker::dialer::Dialer;
use crate::net::broker::node_api_versions::NodeApiVersions;
use crate::net::broker::optional_connections::OptionalConnections;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_stream::{MAX_RESPONSE_BYTES, encode};
use crate::net::broker::silence_timer::SilenceTimer;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::is_timeout;
use crate::protocol::{ApiVersionsRequest, DecodeError, Reader, Request, Response};
use crate::sync::{self, Mutex, MutexGuard};
use crate::thread::guarded_log;

/// How often a wait for a quota checks whether the broker has closed the connection.
const QUOTA_CHECK: Duration = Duration::from_millis(250);

/// How long a reused connection may take for its first byte before a new one is tried.
///
/// A third of the socket timeout applies if that is shorter, but at least half of this time.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// The wait for a silent connection once its replacement is open.
const LAST_CHANCE: Duration = Duration::from_millis(1);

/// The bytes of a response that restart the socket timeout.
///
/// A thin link needs any time for a large response. But a response that trickles in must end.
const MIN_PROGRESS: usize = 4096;

/// The requests of one client to one broker.
///
/// Any failure closes the connection. Another thread can end a call with the [`Canceller`].
/// The throttle time of a quota does not count towards the socket timeout of the next request.
pub(crate) struct RequestChannel {
    pub(super) dialer: Dialer,
    pool_user: Option<PoolUser>,
    connection: Option<Connection>,
    /// The number of connections so far.
    pub(super) connections: u64,
    throttle: Throttle,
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
        let dialer = Dialer {
            address,
            options,
            canceller,
            silence: SilenceTimer::default(),
            cluster: ClusterIdentity::default(),
            handshake_time: Duration::ZERO,
            probed: None,
            all_optional: OptionalConnections::default(),
            optional: None,
        };
        Self {
            dialer,
            pool_user: None,
            connection: None,
            connections: 0,
            throttle: Throttle::None,
            frame: Vec::new(),
        }
    }

    /// Takes connections to `broker` from `pool`, and accepts only its cluster. An open connection must lead there.
    pub(crate) fn use_pool(
        &mut self,
        pool: &ConnectionPool,
        broker: &Broker,
        checkout: CheckoutMode,
    ) {
        self.dialer.cluster = pool.cluster.clone();
        self.dialer.handshake_time = pool.handshake_time;
        self.dialer.all_optional = pool.optional.clone();
        self.pool_user = Some(PoolUser::new(pool, broker, checkout));
        if let Some(connection) = &mut self.connection {
            connection.cluster = pool.cluster.id();
        }
    }

    /// Makes a lent channel fail at a limit on connections, instead of taking one that the member needs.
    ///
    /// It then neither borrows the reserved connection, nor closes those of further fetchers to make room.
    pub(crate) fn use_only_spare_connections(&mut self) {
        self.dialer.all_optional = OptionalConnections::default();
        if let Some(pool_user) = &mut self.pool_user {
            pool_user.checkout = CheckoutMode::Background;
        }
    }

    /// Returns whether the next request needs no new connection. Closes one that is stale or has expired.
    pub(crate) fn reuse(&mut self) -> bool {
        if self.is_stale() || self.has_expired() {
            self.disconnect();
        }
        if self.connection.is_none()
            && let Some(pool_user) = &mut self.pool_user
            && pool_user.is_borrower()
        {
            self.connection = pool_user.try_acquire(&self.dialer);
        }
        self.connection.is_some()
    }

    /// Whether the broker has closed the connection, as it does with idle ones.
    pub(crate) fn is_stale(&mut self) -> bool {
        self.connection
            .as_mut()
            .is_some_and(|it| it.stream.is_stale())
    }

    /// Closes the connection. The next request opens another one.
    pub(crate) fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Returns a borrowed connection to the pool.
    pub(crate) fn release(&mut self) {
        if let Some(pool_user) = &mut self.pool_user
            && pool_user.is_borrower()
        {
            pool_user.give_back(self.connection.take(), &self.dialer);
        }
    }

    /// Opens the connection unless it is open.
    pub(crate) fn connect(&mut self) -> Result<(), Error> {
        self.connection = Some(self.take_connection()?);
        Ok(())
    }

    /// Opens a connection that yields to necessary ones. The channel never uses another one.
    pub(super) fn connect_optionally(&mut self) -> Result<(), Error> {
        let connection = self.connection.insert(self.dialer.connect_optionally()?);
        if let Some(pool_user) = &self.pool_user {
            pool_user.record_distance(connection.stream.distance);
        }
        self.connections += 1;
        Ok(())
    }

    pub(super) fn is_near(&self) -> bool {
        self.pool_user.as_ref().is_some_and(PoolUser::is_near)
    }

    pub(super) fn is_throttled(&self) -> bool {
        !matches!(self.throttle, Throttle::None)
    }

    /// Returns how long a quota has delayed the last response, as brokers before 2.0 do.
    pub(super) fn quota_delay(&self) -> Duration {
        self.throttle.delay()
    }

    /// Replaces a connection that was dropped while it was idle. For requests that must not be sent twice.
    pub(crate) fn check_if_idle(&mut self) -> Result<(), Error> {
        let is_doubtful = |it: &Connection| {
            it.version == ProtocolVersion::V0_10 && it.idle_time() >= PATIENCE / 2
        };
        if self.connection.as_ref().is_some_and(is_doubtful) {
            self.call(&ApiVersionsRequest, 0)?;
        }
        Ok(())
    }

    /// Returns the highest version of `Q` in `ours` that the broker supports.
    ///
    /// Connects only to request the broker's versions.
    pub(crate) fn common_version<Q: Request>(
        &mut self,
        ours: RangeInclusive<i16>,
    ) -> Result<i16, Error> {
        if self.connection.is_none()
            && let Some(fixed) = NodeApiVersions::fixed(self.dialer.options.broker_version)
        {
            return fixed.common::<Q>(ours, &self.dialer.address);
        }
        let connection = self.take_connection()?;
        let supported = &self.connection.insert(connection).supported;
        supported.common::<Q>(ours, &self.dialer.address)
    }

    /// Whether the connected broker reports a topic that an ACL hides as unknown.
    pub(crate) fn hides_topics(&self) -> bool {
        let connection = self.connection.as_ref();
        connection.is_some_and(|it| it.supported.hides_topics())
    }

    pub(super) fn may_have_tiered_storage(&self) -> bool {
        let connection = self.connection.as_ref();
        connection.is_none_or(|it| it.supported.allows_tiered_storage())
    }

    /// Sends `request` and returns its response. Connects if necessary.
    pub(crate) fn call<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
    ) -> Result<Q::Response, Error> {
        let decode = |body: &mut Reader<'_>| Q::Response::decode(version, body);
        self.exchange(request, version, MAX_RESPONSE_BYTES, decode)
    }

    /// Like [`call`](Self::call), but with another socket timeout.
    pub(crate) fn call_within<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
        timeout: Duration,
    ) -> Result<Q::Response, Error> {
        let usual = mem::replace(&mut self.dialer.options.socket_timeout, timeout);
        let response = self.call(request, version);
        self.dialer.options.socket_timeout = usual;
        response
    }

    /// Like [`call`](Self::call), but with a size limit and with `decode`, which reads the response while it arrives.
    pub(super) fn exchange<Q: Request, T>(
        &mut self,
        request: &Q,
        version: i16,
        max_response_bytes: usize,
        decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        let mut body = self.begin_response(request, version, max_response_bytes)?;
        let response = self.read::<Q, _>(&mut body, decode)?;
        self.end_response::<Q>(&mut body);
        Ok(response)
    }

    /// Sends `request`, and waits for the start of its response. Returns the body, for [`read`](Self::read).
    pub(super) fn begin_response<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
        max_response_bytes: usize,
    ) -> Result<Reader<'static>, Error> {
        let mut deadline = self.send(request, version)?;
        let mut connection = self.connection.take().ok_or(Error::Closed)?;
        let mut begin = || {
            if Q::IS_PROMPT && connection.used.is_some() {
                deadline = self.replace_if_silent(&mut connection, deadline)?;
            }
            let timeout = self.dialer.options.socket_timeout + self.throttle.delay();
            let socket = connection.stream.socket();
            socket.set_deadline(deadline);
            socket.extend_after_each(MIN_PROGRESS, timeout, None);
            connection.stream.begin_response::<Q>(max_response_bytes)
        };
        let body = begin();
        self.connection = Some(connection);
        body.map_err(|error| self.lost(error))
    }

    /// Reads the next fields of `body` with `decode`.
    pub(super) fn read<Q: Request, T>(
        &mut self,
        body: &mut Reader<'static>,
        decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, Error> {
        let connection = self.connection.as_mut().ok_or(Error::Closed)?;
        let result = connection.stream.read::<Q, _>(body, decode);
        result.map_err(|error| self.lost(error))
    }

    /// Skips the rest of `body`, and records what the response has shown about the broker.
    pub(super) fn end_response<Q: Request>(&mut self, body: &mut Reader<'static>) {
        let Some(mut connection) = self.connection.take() else {
            return;
        };
        connection.stream.end_response::<Q>(body);
        let throttle_time = body.throttle_time();
        if connection.used.replace(sync::now()).is_none() {
            self.dialer.on_success(connection.target);
        }
        if Q::IS_PROMPT {
            connection.latency =
                (sync::now() - connection.stream.sent).max(connection.latency * 7 / 8);
        }
        if let Some(pool_user) = &self.pool_user {
            pool_user.record_distance(connection.stream.distance);
        }
        self.throttle = Throttle::new(throttle_time, connection.supported.mutes_over_quota());
        connection.throttle = self.throttle;
        if !throttle_time.is_zero() {
            let address = &self.dialer.address;
            log::debug!("broker {address} throttles this client for {throttle_time:?}");
            self.dialer.silence.record_throttle(throttle_time);
        }
        self.connection = Some(connection).filter(|it| !it.stream.has_surplus);
    }

    /// Sends `request` without waiting for a response. Returns the deadline for that.
    pub(super) fn send<Q: Request>(&mut self, request: &Q, version: i16) -> Result<Instant, Error> {
        let buffer = mem::take(&mut self.frame);
        self.frame = encode(request, version, &self.dialer.options.client_id, buffer)?;
        self.await_quota();
        let mut connection = self.take_connection()?;
        self.dialer.silence.postpone(self.throttle.delay());
        let deadline = self.deadline();
        connection.stream.socket().set_deadline(deadline);
        let sent = connection.stream.send(&mut self.frame);
        self.connection = Some(connection);
        sent.map(|()| deadline).map_err(|error| self.lost(error))
    }

    /// Waits until the broker reads from the connection again. Ends early if it is closed or the call is cancelled.
    pub(crate) fn await_quota(&mut self) {
        if let Some(reused) = self.connection.as_ref().filter(|it| it.used.is_some()) {
            self.throttle = reused.throttle;
        }
        loop {
            let pause = self.throttle.wait().min(QUOTA_CHECK);
            if pause.is_zero() || self.connection.is_none() || self.is_stale() {
                return;
            }
            self.dialer.silence.postpone(pause);
            if !self.dialer.canceller.pause(pause) {
                return;
            }
        }
    }

    /// Sends the last request again over a new connection, if the broker responds only there. Returns the deadline.
    ///
    /// A NAT drops connections in silence. But the broker may just be slow, and a new connection can fail, for example
    /// after a change of the password. So the `old` one stays open until then.
    fn replace_if_silent(
        &mut self,
        old: &mut Connection,
        deadline: Instant,
    ) -> Result<Instant, Error> {
        let patience = self.patience(old);
        let due = sync::now() + patience;
        if deadline <= due || old.stream.responds_by(due)? {
            return Ok(deadline);
        }
        // The rest of a short timeout would not suffice for a distant name with several addresses.
        let timeout = (deadline - due).min(3 * patience).max(PATIENCE);
        let new = self.dialer.connect(timeout);
        let has_responded = old.stream.responds_by(sync::now() + LAST_CHANCE);
        let is_silent = !matches!(has_responded, Ok(true));
        // The request is encoded for the versions of the old connection.
        if let Some(new) = new
            .ok()
            .filter(|it| is_silent && it.supported == old.supported)
        {
            *old = new;
            return self.send_again(old);
        }
        // The attempt has taken over the canceller.
        let socket = old.stream.socket();
        if !socket.pass_to(&self.dialer.canceller, &self.dialer.silence) {
            return Err(Error::Closed);
        }
        Ok(if has_responded? {
            self.deadline()
        } else {
            deadline
        })
    }

    /// Returns how long a reused connection may take for its first byte.
    fn patience(&self, connection: &Connection) -> Duration {
        let usual = (self.dialer.options.socket_timeout / 3).clamp(PATIENCE / 2, PATIENCE);
        usual.max(2 * connection.latency) + self.throttle.delay()
    }

    /// Sends the last request over the replacement of a silent connection. Returns the deadline.
    fn send_again(&mut self, new: &mut Connection) -> Result<Instant, Error> {
        log::debug!("replacing a silent connection to {}", self.dialer.address);
        self.pool_user.iter().for_each(PoolUser::close_idle);
        self.connections += 1;
        let deadline = self.deadline();
        new.stream.socket().set_deadline(deadline);
        new.stream.send(&mut self.frame).map(|()| deadline)
    }

    /// Returns the open connection, one from the pool, or a new one.
    fn take_connection(&mut self) -> Result<Connection, Error> {
        if self.dialer.canceller.is_cancelled() {
            return Err(Error::Closed);
        }
        let has_expired = self.has_expired();
        if let Some(open) = self.connection.take().filter(|_| !has_expired) {
            return Ok(open);
        }
        self.connections += 1;
        match &mut self.pool_user {
            Some(pool_user) if self.dialer.optional.is_none() => {
                pool_user.acquire(&mut self.dialer)
            }
            _ => self.dialer.connect(self.dialer.options.socket_timeout),
        }
    }

    fn has_expired(&self) -> bool {
        let max_idle = self.pool_user.as_ref().and_then(|it| it.pool.max_idle);
        self.connection
            .as_ref()
            .is_some_and(|it| it.has_expired(max_idle))
    }

    fn deadline(&self) -> Instant {
        sync::now() + self.throttle.delay() + self.dialer.options.socket_timeout
    }

    fn lost(&mut self, error: Error) -> Error {
        let Some(connection) = self.connection.take() else {
            return error;
        };
        let error = self.dialer.on_failure(connection, error);
        // After a silent connection, each further one would take another timeout.
        if is_timeout(&error) {
            self.pool_user.iter().for_each(PoolUser::close_idle);
        }
        error
    }
}

impl Drop for RequestChannel {
    fn drop(&mut self) {
        self.release();
    }
}

/// Keeps other threads from a channel, and measures the broker's silence. Its drop closes an unread response.
pub(super) struct Call<'a> {
    pub(super) channel: MutexGuard<'a, RequestChannel>,
}

impl<'a> Call<'a> {
    /// Starts a call whose response the broker may delay by `max_wait`.
    pub(super) fn start(channel: &'a Mutex<RequestChannel>, max_wait: Duration) -> Self {
        let channel = channel.lock();
        channel.dialer.silence.start(max_wait);
        Self { channel }
    }

    /// Runs `attempt`, and once more after a lost connection or an invalid response (KAFKA-1228), if it `may_repeat`.
    pub(super) fn with_retry<T>(
        &mut self,
        mut attempt: impl FnMut(&mut RequestChannel) -> Result<T, Error>,
        may_repeat: impl Fn() -> bool,
    ) -> Result<T, Error> {
        match attempt(&mut self.channel) {
            Err(error @ (Error::Broker { .. } | Error::Response { .. })) if may_repeat() => {
                guarded_log(|| log::debug!("retrying: {}", error.chain()));
                attempt(&mut self.channel)
            }
            result => result,
        }
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.channel.dialer.silence.stop();
        self.channel.connection.take_if(|it| it.stream.has_surplus);
    }
}

#[cfg(test)]
mod tests;
