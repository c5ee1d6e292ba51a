//! Keeps connections open between requests for metadata, coordinators and offsets.
//!
//! A call borrows an idle connection, has it to itself, and gives it back. Say that a lookup has borrowed the only
//! connection to broker 1, and a second lookup begins. The second waits 50 ms for that connection, and then opens its
//! own. If the broker refuses that, as at `max.connections.per.ip`, it waits for the first lookup after all.
//!
//! One idle connection can be *reserved*: it has carried the member's latest request to its coordinator. At
//! a shutdown, the last commit and LeaveGroup have no time to wait for a new connection, which a broker can refuse
//! (`connection_creation_rate`). [`CheckoutMode`] decides which channels may take the reserved one.
//!
//! While a leader is idle, the search for its successor takes up to three more connections than a member usually needs.
//!
//! Begin with [`ConnectionPool::call`] and [`PoolUser::acquire`].

use std::collections::BTreeMap;
use std::mem;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::Broker;
use crate::config::ConsumerConfig;
use crate::error::Error;
use crate::net::broker::canceller::{CallEnd, Canceller};
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::broker::connection::Connection;
use crate::net::broker::dialer::Dialer;
use crate::net::broker::distance::Distance;
use crate::net::broker::optional_connections::OptionalConnections;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::{is_closed, is_timeout};
use crate::net::cluster::broker_order::BrokerOrder;
use crate::sync;

/// The most idle connections. Otherwise each member would keep one to each broker of a large cluster.
const MAX_IDLE: usize = 16;

/// The most idle connections to one broker. The second exists only if two threads have needed one at the same time.
const MAX_PER_BROKER: usize = 2;

/// The longest idle time of a connection that a fetcher takes over. It would notice late that a NAT has dropped it.
const MAX_IDLE_AT_HANDOVER: Duration = Duration::from_secs(10);

/// The pause between two checks for a connection that another call has borrowed.
const RETURN_CHECK: Duration = Duration::from_millis(5);

/// How long a call waits for a borrowed connection before it opens another one.
const MAX_LOAN_WAIT: Duration = Duration::from_millis(50);
const _: () = assert!(RETURN_CHECK.as_millis() < MAX_LOAN_WAIT.as_millis());

/// The time in which a working coordinator responds, so that the reserved connection is free again.
pub(crate) const COORDINATOR_RESPONSE: Duration = Duration::from_millis(500);

/// The idle connections of one client to one cluster, and the settings for new ones. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool {
    pub(crate) cluster: ClusterIdentity,
    /// Knows the brokers that have not responded to a request for metadata or offsets.
    pub(crate) order: Arc<BrokerOrder>,
    /// `connections.max.idle.ms`.
    pub(super) max_idle: Option<Duration>,
    /// The time for TLS and the login together: `socket.timeout.ms`. A call can have a shorter timeout, to get past a
    /// silent broker, but the handshake with a distant broker would not fit into that.
    pub(super) handshake_time: Duration,
    /// The connections of further fetchers. They never enter the pool, but a dialer closes them to make room.
    pub(super) optional: OptionalConnections,
    /// Never use or drop a connection under this lock. That takes locks which precede it in the order of `sync.rs`.
    state: Arc<Mutex<PoolState>>,
}

/// Which connections a channel may take from the pool, and whether it gives them back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckoutMode {
    /// For lookups. Borrows a connection for one call, but the reserved one only if it cannot open another.
    Borrowed,
    /// For lookups that the member can do without. Never borrows the reserved connection, because a timeout or a stop
    /// would close it before the last commit.
    Background,
    /// For the requests of a member to its coordinator. Prefers the reserved connection. The connection that it gives
    /// back becomes the reserved one.
    Reserved,
    /// For fetchers, whose requests the broker holds. Keeps its connection, and never takes the reserved one.
    Owned,
}

impl CheckoutMode {
    /// The idle connections that the channel prefers to a new one.
    fn usual_scope(self) -> IdleScope {
        match self {
            Self::Reserved => IdleScope::All,
            Self::Borrowed | Self::Background | Self::Owned => IdleScope::Unreserved,
        }
    }

    /// The idle connections that the channel may take after it has failed to open a new one.
    fn fallback_scope(self) -> IdleScope {
        match self {
            Self::Reserved | Self::Borrowed => IdleScope::All,
            Self::Background | Self::Owned => IdleScope::Unreserved,
        }
    }
}

impl ConnectionPool {
    pub(crate) fn new(config: &ConsumerConfig) -> Self {
        let millis = u64::try_from(config.connections_max_idle_ms()).ok();
        Self {
            max_idle: millis.filter(|it| *it > 0).map(Duration::from_millis),
            handshake_time: config.socket_timeout(),
            ..Self::default()
        }
    }

    /// Runs `request` over a connection to `broker`. Repeats it if the broker has just closed an idle connection.
    pub(crate) fn call<T>(
        &self,
        broker: &Broker,
        options: SimpleConsumerOptions,
        end: &CallEnd,
        mut request: impl FnMut(&mut RequestChannel) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut channel = self.lend(broker, options, end);
        let was_idle = channel.reuse();
        match request(&mut channel) {
            Err(Error::Broker { source, .. }) if was_idle && is_closed(&source) => {
                request(&mut channel)
            }
            result => result,
        }
    }

    /// Returns a channel that borrows its connection until it is dropped.
    pub(crate) fn lend(
        &self,
        broker: &Broker,
        options: SimpleConsumerOptions,
        end: &CallEnd,
    ) -> RequestChannel {
        let end = end.clone();
        let canceller = Canceller::with_reason(move || end.is_reached());
        let mut channel = RequestChannel::new(broker.address.clone(), options, canceller);
        channel.use_pool(self, broker, CheckoutMode::Borrowed);
        channel
    }

    /// Returns whether a lookup finds an idle connection to `broker`.
    pub(crate) fn has_idle(&self, broker: &Broker) -> bool {
        self.state.lock().unreserved(broker).next().is_some()
    }

    /// Closes the idle connections, and the others when their calls end.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.close_idle_if(|_| true);
    }

    fn close_idle_if(&self, should_close: impl Fn(&IdleConnection) -> bool) {
        let removed = Vec::from_iter(self.state.lock().idle.extract_if(.., |it| should_close(it)));
        drop(removed); // Outside the lock.
    }

    fn take_first(&self, broker: &Broker, scope: IdleScope) -> Option<IdleConnection> {
        let idle = &mut self.state.lock().idle;
        let index = idle.iter().position(|it| it.matches(broker, scope))?;
        Some(idle.remove(index))
    }
}

/// The access of one channel to the pool's connections to one broker.
pub(super) struct PoolUser {
    pub(super) pool: ConnectionPool,
    pub(super) checkout: CheckoutMode,
    broker: Broker,
    /// Set while the channel has or opens a connection that it will give back, so that other calls can wait for it.
    /// The pool holds a weak reference, so dropping this value ends the loan.
    loan: Option<Arc<Broker>>,
    /// Whether the borrowed connection is the reserved one. It stays reserved, even if a lookup gives it back.
    has_reserved: bool,
}

impl PoolUser {
    pub(super) fn new(pool: &ConnectionPool, broker: &Broker, checkout: CheckoutMode) -> Self {
        Self {
            pool: pool.clone(),
            checkout,
            broker: broker.clone(),
            loan: None,
            has_reserved: false,
        }
    }

    /// Whether the channel gives its connection back after each call.
    pub(super) fn is_borrower(&self) -> bool {
        self.checkout != CheckoutMode::Owned
    }

    /// Returns an idle connection, or else a new one, or else one that another call gives back.
    pub(super) fn acquire(&mut self, dialer: &mut Dialer) -> Result<Connection, Error> {
        if self.is_borrower() || self.may_take_over(&dialer.options) {
            let deadline = match self.checkout {
                CheckoutMode::Reserved => sync::now() + COORDINATOR_RESPONSE,
                _ => sync::now() + MAX_LOAN_WAIT,
            };
            if let Some(idle) = self.await_idle(dialer, deadline, self.checkout.usual_scope())? {
                return Ok(idle);
            }
        }

        let timeout = dialer.options.socket_timeout;
        let deadline = sync::now() + timeout;
        self.begin_loan();
        let error = match dialer.connect(timeout) {
            Ok(new) => return Ok(new),
            Err(error) => error,
        };
        if is_timeout(&error) {
            return Err(error);
        }
        // While the broker rejects logins, the pool could not replace a connection that a fetcher keeps.
        if !self.is_borrower() && error.is_rejection() {
            return Err(error);
        }

        // The broker may be at a limit on connections, and still serve the open ones.
        let idle = self.await_idle(dialer, deadline, self.checkout.fallback_scope())?;
        idle.ok_or(error)
    }

    /// Takes an idle connection, without waiting or dialing.
    pub(super) fn try_acquire(&mut self, dialer: &Dialer) -> Option<Connection> {
        self.take_idle(dialer, self.checkout.usual_scope())
    }

    /// Ends the loan, and offers `connection` to the pool. It is `None` if a failure has closed it.
    pub(super) fn give_back(&mut self, connection: Option<Connection>, dialer: &Dialer) {
        let was_reserved = mem::take(&mut self.has_reserved);
        if self.broker.is_bootstrap() {
            // A bootstrap server can be a load balancer. If it has led us to a broker that is cut off from the
            // cluster, only a new connection can reach another one.
            drop(connection);
        } else if let Some(mut connection) = connection {
            // The caller's canceller can hold the owner of this pool. If the idle socket kept that canceller, the
            // references would form a cycle, and never be freed.
            let socket = connection.stream.socket();
            socket.pass_to(&Canceller::new(), &dialer.silence);
            // A connection that has only had its handshake can be dropped while idle too, so it must count as reused.
            connection.used.get_or_insert_with(sync::now);
            let idle = IdleConnection {
                broker: self.broker.clone(),
                options: dialer.options.clone(),
                connection,
                is_reserved: was_reserved || self.checkout == CheckoutMode::Reserved,
            };
            let surplus = self.pool.state.lock().add(idle);
            drop(surplus); // Outside the lock.
        }
        self.loan = None;
    }

    pub(super) fn record_distance(&self, distance: Distance) {
        let mut state = self.pool.state.lock();
        let known = state.distances.entry(self.broker.id).or_insert(distance);
        known.merge(distance);
    }

    pub(super) fn is_near(&self) -> bool {
        let known = &self.pool.state.lock().distances;
        known.get(&self.broker.id).is_some_and(|it| it.is_near())
    }

    /// Closes the idle connections that this channel would take next.
    pub(super) fn close_idle(&self) {
        let scope = self.checkout.usual_scope();
        self.pool
            .close_idle_if(|it| it.matches(&self.broker, scope));
    }

    /// Takes an idle connection. Waits for one until `deadline`, but only while another call has one to give back.
    fn await_idle(
        &mut self,
        dialer: &Dialer,
        deadline: Instant,
        scope: IdleScope,
    ) -> Result<Option<Connection>, Error> {
        // Otherwise we would wait for our own loan.
        self.loan = None;
        loop {
            // Read this first. In the other order, we would miss a connection that returns between the two steps.
            let is_lent = self.pool.state.lock().is_lent(&self.broker);
            if let Some(idle) = self.take_idle(dialer, scope) {
                return Ok(Some(idle));
            }
            if !is_lent || deadline <= sync::now() {
                return Ok(None);
            }
            if !dialer.canceller.pause(RETURN_CHECK) {
                return Err(Error::Closed);
            }
        }
    }

    /// Takes the first usable connection. Closes the unusable ones before it, and all that have expired.
    fn take_idle(&mut self, dialer: &Dialer, scope: IdleScope) -> Option<Connection> {
        let max_idle = self.pool.max_idle;
        self.pool
            .close_idle_if(|it| it.connection.has_expired(max_idle));
        // The loan begins before we take the connection, or another call could find it neither idle nor lent.
        self.begin_loan();
        while let Some(mut idle) = self.pool.take_first(&self.broker, scope) {
            if idle.connection.cluster == self.pool.cluster.id()
                && idle.suits(&dialer.options)
                && !idle.connection.stream.is_stale()
            {
                let socket = idle.connection.stream.socket();
                socket.pass_to(&dialer.canceller, &dialer.silence);
                self.has_reserved = idle.is_reserved;
                return Some(idle.connection);
            }
        }
        self.loan = None;
        None
    }

    /// Whether a fetcher with `options` may keep an idle connection, instead of opening its own.
    fn may_take_over(&self, options: &SimpleConsumerOptions) -> bool {
        let state = self.pool.state.lock();
        // The size of the buffer must be set before a socket connects.
        if options.receive_buffer_bytes != 0 {
            return false;
        }
        let mut idle = state.unreserved(&self.broker);
        let Some(newest) = idle.next() else {
            return false;
        };
        let is_recent = newest.connection.idle_time() < MAX_IDLE_AT_HANDOVER;
        // After a change of the password, commits and checks of the coordinator could not log in again.
        let is_last_login = idle.next().is_none() && options.security.protocol().has_login();
        is_recent && !is_last_login
    }

    fn begin_loan(&mut self) {
        self.loan = self.is_borrower().then(|| Arc::new(self.broker.clone()));
        let loans = &mut self.pool.state.lock().loans;
        loans.retain(|it| it.strong_count() > 0);
        loans.extend(self.loan.as_ref().map(Arc::downgrade));
    }
}

#[derive(Default)]
struct PoolState {
    /// The reserved connection is first, if it is idle. The others follow from the newest to the oldest.
    idle: Vec<IdleConnection>,
    /// The broker of each connection that a call will give back. A dead reference is a loan that has ended.
    loans: Vec<Weak<Broker>>,
    /// The shortest round trips to each broker, over all connections.
    distances: BTreeMap<i32, Distance>,
    is_closed: bool,
}

struct IdleConnection {
    broker: Broker,
    /// The options of the last borrower.
    options: SimpleConsumerOptions,
    connection: Connection,
    /// Whether the pool keeps it for the heartbeats and commits of the member.
    is_reserved: bool,
}

/// Which idle connections to a broker a channel may take.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IdleScope {
    All,
    Unreserved,
}

impl PoolState {
    /// Adds a connection that a call has given back. Returns a connection that must be closed to keep the limits.
    fn add(&mut self, new: IdleConnection) -> Option<IdleConnection> {
        let has_enough = self.unreserved(&new.broker).count() >= MAX_PER_BROKER;
        if self.is_closed || (has_enough && !new.is_reserved) {
            return Some(new);
        }
        // Only one connection is reserved.
        if new.is_reserved
            && let Some(first) = self.idle.first_mut()
        {
            first.is_reserved = false;
        }
        let after_reserved = self.idle.iter().take_while(|it| it.is_reserved).count();
        self.idle.insert(after_reserved, new);
        if self.idle.len() > MAX_IDLE {
            return self.idle.pop();
        }
        None
    }

    /// Returns the idle connections to `broker` that any channel may take, the newest first.
    fn unreserved(&self, broker: &Broker) -> impl Iterator<Item = &IdleConnection> {
        self.idle
            .iter()
            .filter(move |it| it.matches(broker, IdleScope::Unreserved))
    }

    /// Whether a call will give back a connection to `broker`, unless it fails.
    fn is_lent(&self, broker: &Broker) -> bool {
        let mut loans = self.loans.iter().filter_map(Weak::upgrade);
        loans.any(|it| *it == *broker)
    }
}

impl IdleConnection {
    fn matches(&self, broker: &Broker, scope: IdleScope) -> bool {
        self.broker == *broker && (scope == IdleScope::All || !self.is_reserved)
    }

    /// Whether a channel with `options` would have opened the same kind of connection.
    fn suits(&self, options: &SimpleConsumerOptions) -> bool {
        // After a probe, the options have `Probe`, and the connection has the detected version. Either may match.
        let versions = [self.options.broker_version, self.connection.version];
        self.options.client_id == options.client_id
            && self.options.security == options.security
            && versions.contains(&options.broker_version)
    }
}

#[cfg(test)]
mod tests;
