//! Keeps connections open between requests for metadata, coordinators and offsets.
//!
//! A cancelled request would close the reserved connection, so a shutdown leaves a heartbeat or a commit half a second
//! for its response.
//!
//! Commits and LeaveGroup use a connection that is open already, so they also work while the broker closes new ones, as
//! at `connection_creation_rate`. Only a shutdown during a join can need a new one, because the broker still holds the
//! JoinGroup.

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

/// The longest idle time of a connection that is handed over. A fetcher would notice late that it has gone silent.
const LONGEST_SPARE: Duration = Duration::from_secs(10);

/// The pause between two checks for a connection that another call has borrowed.
const RETURN_CHECK: Duration = Duration::from_millis(5);

/// How long a call waits for such a connection before it opens another one.
const SHORT_LOAN: Duration = Duration::from_millis(50);
const _: () = assert!(RETURN_CHECK.as_millis() < SHORT_LOAN.as_millis());

/// The time for the response of a working coordinator. Waiting for it can save the reserved connection.
pub(crate) const COORDINATOR_RESPONSE: Duration = Duration::from_millis(500);

/// The idle connections of one client to one cluster. Clones share them.
///
/// A call has its connection to itself. Another call soon opens a second one, and waits for longer only if that fails.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool {
    pub(crate) cluster: ClusterIdentity,
    /// Knows the brokers that have not responded to a request for metadata or offsets.
    pub(crate) order: Arc<BrokerOrder>,
    /// `connections.max.idle.ms`.
    pub(super) max_idle: Option<Duration>,
    /// `socket.timeout.ms`. The shorter timeout of a call is meant for silent brokers, not for distant ones.
    pub(super) handshake_time: Duration,
    pub(super) optional: OptionalConnections,
    /// No connection may be used or dropped under this lock, because that takes locks that come earlier in the order.
    state: Arc<Mutex<PoolState>>,
}

#[derive(Default)]
struct PoolState {
    /// The reserved one is first, and then the latest.
    idle: Vec<IdleConnection>,
    /// The brokers of the connections that will return.
    loans: Vec<Weak<Broker>>,
    /// The distance of each broker, over all connections.
    distances: BTreeMap<i32, Distance>,
    is_closed: bool,
}

struct IdleConnection {
    broker: Broker,
    options: SimpleConsumerOptions,
    connection: Connection,
    /// See [`Tenure::Reserved`].
    is_reserved: bool,
}

/// How long a channel has a connection of the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tenure {
    /// Until the end of its call.
    Borrowed,
    /// As `Borrowed`, but never the reserved connection, which a timeout or a stop would close before the last commit.
    Spare,
    /// Until the end of its call, and then the pool reserves it for the heartbeats and commits of the member.
    ///
    /// The last commit has no time to wait for a new one, which a broker can refuse (`connection_creation_rate`).
    /// So no fetcher takes this connection, and a lookup borrows it only if it cannot open another one.
    Reserved,
    /// Forever, because the broker holds its requests.
    Kept,
}

/// The access of one channel to the pool.
pub(super) struct PoolUser {
    pub(super) pool: ConnectionPool,
    pub(super) tenure: Tenure,
    broker: Broker,
    loan: Option<Arc<Broker>>,
    /// Whether the borrowed connection is the reserved one.
    has_reserved: bool,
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
        channel.use_pool(self, broker, Tenure::Borrowed);
        channel
    }

    /// Returns whether a lookup finds an idle connection to `broker`.
    pub(crate) fn has(&self, broker: &Broker) -> bool {
        self.state
            .lock()
            .idle
            .iter()
            .any(|it| it.leads_to(broker, false))
    }

    /// Closes the idle connections, and the others when their calls end.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.remove(usize::MAX, |_| true);
    }

    /// Removes the first `count` idle connections that are meant.
    fn remove(
        &self,
        count: usize,
        mut is_meant: impl FnMut(&IdleConnection) -> bool,
    ) -> Vec<IdleConnection> {
        let idle = &mut self.state.lock().idle;
        idle.extract_if(.., |it| is_meant(it)).take(count).collect()
    }
}

impl PoolUser {
    pub(super) fn new(pool: &ConnectionPool, broker: &Broker, tenure: Tenure) -> Self {
        Self {
            pool: pool.clone(),
            tenure,
            broker: broker.clone(),
            loan: None,
            has_reserved: false,
        }
    }

    /// Returns an idle connection or a new one. If that fails, as at `max.connections.per.ip`, awaits a borrowed one.
    pub(super) fn acquire(&mut self, dialer: &mut Dialer) -> Result<Connection, Error> {
        let (timeout, is_kept) = (dialer.options.socket_timeout, self.tenure == Tenure::Kept);
        let is_reserved = self.tenure == Tenure::Reserved;
        let patience = if is_reserved {
            COORDINATOR_RESPONSE
        } else {
            SHORT_LOAN
        };
        if (!is_kept || self.has_spare(&dialer.options))
            && let Some(idle) = self.await_return(dialer, sync::now() + patience, is_reserved)?
        {
            return Ok(idle);
        }
        let deadline = sync::now() + timeout;
        self.begin_loan();
        match dialer.connect(timeout) {
            Err(error) if !(is_timeout(&error) || is_kept && error.is_rejection()) => {
                let takes_reserved = is_reserved || self.tenure == Tenure::Borrowed;
                self.await_return(dialer, deadline, takes_reserved)?
                    .ok_or(error)
            }
            result => result,
        }
    }

    /// Takes an idle connection. Waits for one until `deadline`, while another call has borrowed any.
    fn await_return(
        &mut self,
        dialer: &Dialer,
        deadline: Instant,
        takes_reserved: bool,
    ) -> Result<Option<Connection>, Error> {
        self.loan = None;
        loop {
            let (is_lent, idle) = (self.is_lent(), self.take(dialer, takes_reserved));
            if idle.is_some() || !is_lent || deadline <= sync::now() {
                return Ok(idle);
            }
            if !dialer.canceller.pause(RETURN_CHECK) {
                return Err(Error::Closed);
            }
        }
    }

    /// Removes the first usable connection. Closes the unusable ones before it, and all that have expired.
    pub(super) fn take(&mut self, dialer: &Dialer, takes_reserved: bool) -> Option<Connection> {
        let (ours, max_idle) = (&dialer.options, self.pool.max_idle);
        self.pool
            .remove(usize::MAX, |it| it.connection.has_expired(max_idle));
        // First, or another call could find the connection neither idle nor lent.
        self.begin_loan();
        let fits = |it: &IdleConnection| it.leads_to(&self.broker, takes_reserved);
        while let Some(idle) = self.pool.remove(1, fits).pop() {
            let (theirs, mut connection) = (idle.options, idle.connection);
            if connection.cluster == self.pool.cluster.id()
                && (&theirs.client_id, &theirs.security) == (&ours.client_id, &ours.security)
                && [theirs.broker_version, connection.version].contains(&ours.broker_version)
                && !connection.stream.is_stale()
            {
                let socket = connection.stream.socket();
                socket.pass_to(&dialer.canceller, &dialer.silence);
                self.has_reserved = idle.is_reserved;
                return Some(connection);
            }
        }
        self.loan = None;
        None
    }

    /// Ends the loan, and keeps `connection` within the limits of the pool.
    pub(super) fn give_back(&mut self, connection: Option<Connection>, dialer: &Dialer) {
        let is_reserved = mem::take(&mut self.has_reserved) || self.tenure == Tenure::Reserved;
        // A bootstrap server can be a load balancer, whose next connection may reach a broker that is not cut off.
        if let Some(mut connection) = connection.filter(|_| !self.broker.is_bootstrap()) {
            // The caller's canceller can hold the owner of this pool, and neither would ever be freed.
            let socket = connection.stream.socket();
            socket.pass_to(&Canceller::new(), &dialer.silence);
            connection.used.get_or_insert_with(sync::now);
            let idle = IdleConnection {
                broker: self.broker.clone(),
                options: dialer.options.clone(),
                connection,
                is_reserved,
            };
            let surplus = self.pool.state.lock().add(idle);
            drop(surplus);
        }
        self.loan = None;
    }

    pub(super) fn record_distance(&self, distance: Distance) {
        let known = &mut self.pool.state.lock().distances;
        known
            .entry(self.broker.id)
            .or_insert(distance)
            .merge(distance);
    }

    pub(super) fn is_near(&self) -> bool {
        let known = &self.pool.state.lock().distances;
        known.get(&self.broker.id).is_some_and(|it| it.is_near())
    }

    pub(super) fn close_idle(&self) {
        let is_reserved = self.tenure == Tenure::Reserved;
        self.pool
            .remove(usize::MAX, |it| it.leads_to(&self.broker, is_reserved));
    }

    /// Whether an idle connection can be handed over.
    fn has_spare(&self, options: &SimpleConsumerOptions) -> bool {
        let state = self.pool.state.lock();
        let mut idle = state
            .idle
            .iter()
            .filter(|it| it.leads_to(&self.broker, false));
        // The size of the buffer must be set before a socket connects.
        options.receive_buffer_bytes == 0
            && idle.next().is_some_and(|it| it.connection.idle_time() < LONGEST_SPARE)
            // After a change of the password, commits and checks of the coordinator could not open another one.
            && (idle.next().is_some() || !options.security.protocol().has_login())
    }

    fn begin_loan(&mut self) {
        self.loan = (self.tenure != Tenure::Kept).then(|| Arc::new(self.broker.clone()));
        let loans = &mut self.pool.state.lock().loans;
        loans.retain(|it| it.strong_count() > 0);
        loans.extend(self.loan.as_ref().map(Arc::downgrade));
    }

    fn is_lent(&self) -> bool {
        let state = self.pool.state.lock();
        let mut loans = state.loans.iter().filter_map(Weak::upgrade);
        loans.any(|it| *it == self.broker)
    }
}

impl IdleConnection {
    fn leads_to(&self, broker: &Broker, may_be_reserved: bool) -> bool {
        self.broker == *broker && (may_be_reserved || !self.is_reserved)
    }
}

impl PoolState {
    /// Returns the connection that must be closed to keep the limits.
    fn add(&mut self, connection: IdleConnection) -> Option<IdleConnection> {
        let of_broker = self
            .idle
            .iter()
            .filter(|it| it.leads_to(&connection.broker, false));
        if self.is_closed || (!connection.is_reserved && of_broker.count() >= MAX_PER_BROKER) {
            return Some(connection);
        }
        if let Some(first) = self.idle.first_mut() {
            first.is_reserved &= !connection.is_reserved;
        }
        let place = usize::from(self.idle.first().is_some_and(|it| it.is_reserved));
        self.idle.insert(place, connection);
        self.idle.split_off(self.idle.len().min(MAX_IDLE)).pop()
    }
}

#[cfg(test)]
mod tests;
