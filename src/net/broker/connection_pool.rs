//! Keeps connections open between requests for metadata, coordinators and offsets of logs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::cluster::Broker;
use crate::error::Error;
use crate::net::broker::canceller::{CallEnd, Canceller};
use crate::net::broker::cluster_identity::ClusterIdentity;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::is_closed;
use crate::protocol::{MetadataRequest, Request};
use crate::sync;

/// The most idle connections. Otherwise each member would keep one to each broker of a large cluster.
const MOST_IDLE: usize = 16;

/// The most idle connections to one broker. The second exists only if two threads have needed one at the same time.
const MOST_PER_BROKER: usize = 2;

/// Load balancers drop connections without notice after four idle minutes. A request would then wait for its timeout.
const LONGEST_IDLE: Duration = Duration::from_secs(200);

/// The longest idle time of a connection that is handed over. A fetcher would notice late that it has gone silent.
const LONGEST_SPARE: Duration = Duration::from_secs(10);

/// The idle connections of one client to one cluster. Clones share them.
///
/// A call has its connection to itself. Another call opens a second one instead of waiting.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool {
    pub(crate) cluster: ClusterIdentity,
    /// No method of a channel may run under this lock, because those take locks that come earlier in the order.
    state: Arc<Mutex<PoolState>>,
}

#[derive(Default)]
struct PoolState {
    /// The latest one is first.
    idle: Vec<IdleConnection>,
    is_closed: bool,
}

struct IdleConnection {
    broker: Broker,
    channel: RequestChannel,
    /// The id of the cluster with which the connection was checked.
    cluster: Option<String>,
    since: Instant,
}

impl ConnectionPool {
    /// Returns an empty pool for the same cluster.
    pub(crate) fn separate(&self) -> Self {
        Self {
            cluster: self.cluster.clone(),
            state: Arc::default(),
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
        self.lend(broker, options, end, |mut channel| {
            let was_idle = channel.is_connected();
            let result = match request(&mut channel) {
                Err(Error::Broker { source, .. }) if was_idle && is_closed(&source) => {
                    request(&mut channel)
                }
                result => result,
            };
            (channel, result)
        })
    }

    /// Passes a channel to `borrower`, which returns it with a result. The channel may be unconnected.
    pub(crate) fn lend<T>(
        &self,
        broker: &Broker,
        options: SimpleConsumerOptions,
        end: &CallEnd,
        borrower: impl FnOnce(RequestChannel) -> (RequestChannel, T),
    ) -> T {
        // Before the call, because the client can learn the id or follow another cluster during it.
        let cluster = self.cluster.id();
        let channel = self.prepare(self.take(broker, &options), broker, options, end);
        let was_idle = channel.is_connected();
        let (channel, result) = borrower(channel);
        // After a silent connection, each further one would take another timeout.
        let has_failed = was_idle && !channel.is_connected() && !end.is_reached();
        while has_failed && self.remove(broker).is_some() {}
        self.keep(broker.clone(), channel, cluster);
        result
    }

    /// Restricts `channel` to the cluster. It can take over a recent connection to `broker`.
    pub(crate) fn supply(&self, channel: &mut RequestChannel, broker: &Broker) {
        let (pool, broker) = (self.clone(), broker.clone());
        channel.restrict_to(self.cluster.clone());
        channel.start_with(Box::new(move |options| {
            // The size of the buffer must be set before a socket connects.
            let is_usable = options.receive_buffer_bytes == 0
                && pool.idle_time(&broker).is_some_and(|it| it < LONGEST_SPARE);
            is_usable.then(|| pool.take(&broker, options)).flatten()
        }));
    }

    /// Adds a new connection to `broker`, for a later request.
    pub(crate) fn open(&self, broker: &Broker, options: SimpleConsumerOptions, end: &CallEnd) {
        let cluster = self.cluster.id();
        let mut channel = self.prepare(None, broker, options, end);
        if let Err(error) = channel.common_version::<MetadataRequest>(MetadataRequest::VERSIONS) {
            log::debug!("cannot open a spare connection: {}", error.chain());
        }
        self.keep(broker.clone(), channel, cluster);
    }

    /// Returns the `idle` channel or a new one, with the options and the end of a call.
    fn prepare(
        &self,
        idle: Option<RequestChannel>,
        broker: &Broker,
        options: SimpleConsumerOptions,
        end: &CallEnd,
    ) -> RequestChannel {
        let mut channel = idle.unwrap_or_else(|| {
            let canceller = Canceller::with_reason(|| false);
            RequestChannel::new(broker.address.clone(), options.clone(), canceller)
        });
        channel.set_options(options);
        channel.restrict_to(self.cluster.clone());
        let reason = end.clone();
        channel
            .canceller()
            .replace_reason(move || reason.is_reached());
        channel
    }

    /// Adds a channel whose broker belongs to the `cluster` with that id. Closes it unless it can serve the next call.
    pub(crate) fn keep(&self, broker: Broker, channel: RequestChannel, cluster: Option<String>) {
        // A bootstrap server can be a load balancer, whose next connection may reach a broker that is not cut off.
        if broker.id < 0 || !channel.is_ready() {
            return;
        }
        // The reason can hold the owner of this pool, and neither would ever be freed.
        channel.canceller().replace_reason(|| false);
        let connection = IdleConnection {
            broker,
            channel,
            cluster,
            since: sync::now(),
        };
        let surplus = self.state.lock().add(connection);
        drop(surplus);
    }

    /// Returns whether a connection to `broker` is idle.
    pub(crate) fn has(&self, broker: &Broker) -> bool {
        self.idle_time(broker).is_some()
    }

    /// Returns how long the latest connection to `broker` has been idle.
    fn idle_time(&self, broker: &Broker) -> Option<Duration> {
        let idle = &self.state.lock().idle;
        Some(sync::now() - idle.iter().find(|it| it.broker == *broker)?.since)
    }

    /// Closes the idle connections, and the others when their calls end.
    pub(crate) fn close(&self) {
        let closed = PoolState {
            idle: Vec::new(),
            is_closed: true,
        };
        let before = std::mem::replace(&mut *self.state.lock(), closed);
        drop(before);
    }

    /// Removes the latest usable connection to `broker`. Closes the unusable ones before it.
    fn take(&self, broker: &Broker, options: &SimpleConsumerOptions) -> Option<RequestChannel> {
        loop {
            let mut idle = self.remove(broker)?;
            if idle.cluster == self.cluster.id()
                && sync::now() - idle.since < LONGEST_IDLE
                && idle.channel.suits(options)
                && !idle.channel.is_stale()
            {
                return Some(idle.channel);
            }
        }
    }

    fn remove(&self, broker: &Broker) -> Option<IdleConnection> {
        let idle = &mut self.state.lock().idle;
        let index = idle.iter().position(|it| it.broker == *broker)?;
        Some(idle.remove(index))
    }
}

impl PoolState {
    /// Returns the connection that must be closed to keep the limits.
    fn add(&mut self, connection: IdleConnection) -> Option<IdleConnection> {
        let of_broker = self.idle.iter().filter(|it| it.broker == connection.broker);
        if self.is_closed || of_broker.count() >= MOST_PER_BROKER {
            return Some(connection);
        }
        self.idle.insert(0, connection);
        self.idle.split_off(self.idle.len().min(MOST_IDLE)).pop()
    }
}

#[cfg(test)]
mod tests;
