//! Finds the coordinator of a group, and sends requests to it.

use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::cluster::Broker;
use crate::config::ConsumerConfig;
use crate::error::{AFTER_KRAFT, Error, ErrorCode, NO_LISTENER, coordinator_cure};
use crate::net::broker::canceller::{CallEnd, Canceller};
use crate::net::broker::cluster_identity::ForeignBroker;
use crate::net::broker::connection_pool::{COORDINATOR_RESPONSE, CheckoutMode, ConnectionPool};
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::net::broker::request_channel::RequestChannel;
use crate::net::broker::simple_consumer_options::SimpleConsumerOptions;
use crate::net::broker::transport::is_timeout;
use crate::net::cluster::broker_directory::BrokerDirectory;
use crate::net::coordinator::coordinator_doubts::CoordinatorDoubts;
use crate::protocol::{FindCoordinatorRequest, Request};
use crate::sync::{self, Mutex};
use crate::thread::guarded_log;

/// The options of [`CoordinatorChannel`].
#[derive(Clone, Debug)]
pub(crate) struct CoordinatorOptions {
    /// `group.id`.
    pub(crate) group: String,
    /// The right on the group that the caller needs, for the error after a denial.
    pub(crate) right: &'static str,
    pub(crate) connection: SimpleConsumerOptions,
    /// `offsets.channel.backoff.ms`: between two rounds of the search for the coordinator.
    pub(crate) backoff: Duration,
    /// The number of rounds of a search, at least 1.
    pub(crate) rounds: u32,
    /// Shared with the other channels of the member.
    pub(crate) doubts: Arc<CoordinatorDoubts>,
    /// `Reserved` for the heartbeats and commits of a member, and `Borrowed` otherwise.
    pub(crate) checkout: CheckoutMode,
}

impl CoordinatorOptions {
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        Self {
            group: config.group_id().to_owned(),
            right: "READ",
            connection: SimpleConsumerOptions::of(config)
                .with_timeout(config.offsets_channel_socket_timeout()),
            backoff: config.offsets_channel_backoff(),
            rounds: config.commit_attempts(),
            doubts: Arc::default(),
            checkout: CheckoutMode::Borrowed,
        }
    }

    /// Shortens the time for connecting to one broker, and for its response.
    pub(crate) fn within(mut self, timeout: Duration) -> Self {
        self.connection.socket_timeout = self.connection.socket_timeout.min(timeout);
        self
    }
}

/// A client of the coordinator of one group, which any live broker can name.
///
/// Calls run one at a time, and the caller retries a failed one.
/// After a lost connection or a doubt about the coordinator, the next call searches for it again.
///
/// Each connection uses the versions of the coordinator's current registration, which a rolling upgrade changes.
///
/// Unlike Kafka 0.8.2.2, the search is limited.
pub(super) struct CoordinatorChannel {
    pub(super) directory: Arc<dyn BrokerDirectory>,
    pub(super) options: CoordinatorOptions,
    /// For lookups, and for the connection to the coordinator.
    pub(super) pool: ConnectionPool,
    canceller: Canceller,
    /// The result of the last search. Unlike `coordinator`, it can be read during a call.
    pub(super) found: Mutex<Option<Broker>>,
    /// Whether the coordinator of the last call reports a topic that an ACL hides as unknown.
    pub(super) hides_topics: AtomicBool,
    /// Held for a whole call.
    pub(super) coordinator: Mutex<Option<Coordinator>>,
}

pub(super) struct Coordinator {
    broker: Broker,
    /// The number of doubts before the search.
    doubts: u64,
    pub(super) channel: RequestChannel,
}

impl CoordinatorChannel {
    pub(super) fn new(directory: Arc<dyn BrokerDirectory>, options: CoordinatorOptions) -> Self {
        Self {
            pool: directory.connections(),
            directory,
            options,
            canceller: Canceller::with_reason(|| false),
            found: Mutex::new(None),
            hides_topics: AtomicBool::new(false),
            coordinator: Mutex::new(None),
        }
    }

    /// Makes the next call of each channel search for the coordinator, and send that request to the old one last.
    pub(super) fn forget(&self) {
        let forgotten = self.coordinator.lock().take();
        if let Some(coordinator) = forgotten {
            self.options.doubts.raise(coordinator.broker.id);
        }
    }

    /// Closes the connection, after the current call.
    pub(super) fn disconnect(&self) {
        *self.coordinator.lock() = None;
    }

    /// Makes `end` cancel the requests of this channel. Its stop signal does so only after `grace`.
    fn observe(&self, end: &CallEnd, grace: Duration) {
        let (end, due) = (end.clone(), sync::now() + grace);
        self.canceller.replace_reason(move || {
            !(end.is_entitled)() || (end.stop.is_stopped() && due <= sync::now())
        });
    }

    /// Searches for the coordinator, unless it is known.
    pub(super) fn locate(&self, end: &CallEnd) -> Result<(), Error> {
        let mut slot = self.coordinator.lock();
        *slot = Some(self.current(slot.take(), end)?);
        Ok(())
    }

    /// Returns the coordinator and its response. `timeout` replaces the socket timeout for this response.
    pub(super) fn call<Q: Request>(
        &self,
        request: &Q,
        versions: RangeInclusive<i16>,
        timeout: Option<Duration>,
        end: &CallEnd,
    ) -> Result<(Broker, Q::Response), Error> {
        let mut slot = self.coordinator.lock();
        if end.is_reached() {
            return Err(Error::Closed);
        }
        let mut coordinator = self.current(slot.take(), end)?;
        let (broker, channel) = (coordinator.broker.clone(), &mut coordinator.channel);
        // A cancelled request closes its connection, which the last commit and LeaveGroup need.
        if self.options.checkout == CheckoutMode::Reserved && timeout.is_none() {
            self.observe(end, COORDINATOR_RESPONSE);
        }
        let response = channel.common_version::<Q>(versions).and_then(|version| {
            self.hides_topics
                .store(channel.hides_topics(), Ordering::Relaxed);
            // A copy of a commit could arrive after the next one.
            if !Q::IS_PROMPT {
                channel.check_if_idle()?;
            }
            guarded_log(|| log::debug!("sending {} v{version} to coordinator {broker}", Q::API));
            let timeout = timeout.unwrap_or(self.options.connection.socket_timeout);
            channel.call_within(request, version, timeout)
        });
        channel.release();
        let doubts = &self.options.doubts;
        match &response {
            Err(error) if is_timeout(error) => doubts.raise(broker.id),
            // A response must not clear a doubt that another channel has raised during the call.
            _ if coordinator.doubts == doubts.count() => doubts.order.note(broker.id, &response),
            _ => {}
        }
        let response = response?;
        *slot = Some(coordinator);
        Ok((broker, response))
    }

    /// Returns `known` with a usable connection, or searches if there is a doubt about it.
    fn current(&self, known: Option<Coordinator>, end: &CallEnd) -> Result<Coordinator, Error> {
        self.observe(end, Duration::ZERO);
        let doubts = self.options.doubts.count();
        let broker = match &known {
            Some(known) if known.doubts == doubts => known.broker.clone(),
            _ => self
                .find_or_adopt(doubts, end)
                .inspect(|it| *self.found.lock() = Some(it.clone()))?,
        };
        // Also after a doubt, because another login could outlast the lease.
        if let Some(mut known) = known
            && known.broker == broker
            && known.channel.reuse()
        {
            return Ok(Coordinator { doubts, ..known });
        }
        let version = self.directory.version_of(broker.id, &end.stop)?;
        let options = self.connection_options(version);
        let mut channel =
            RequestChannel::new(broker.address.clone(), options, self.canceller.clone());
        channel.use_pool(&self.pool, &broker, self.options.checkout);
        Ok(Coordinator {
            channel,
            broker,
            doubts,
        })
    }

    /// Searches for the coordinator. The first call takes the result of another channel, unless a doubt has followed.
    fn find_or_adopt(&self, count: u64, end: &CallEnd) -> Result<Broker, Error> {
        let (doubts, is_first) = (&self.options.doubts, self.found.lock().is_none());
        match doubts.found_after(count).filter(|_| is_first) {
            Some(broker) => Ok(broker),
            None => self.find(end).inspect(|it| doubts.on_found(it, count)),
        }
    }

    /// Searches for the coordinator in rounds.
    fn find(&self, end: &CallEnd) -> Result<Broker, Error> {
        let mut remaining = self.options.rounds;
        loop {
            remaining = remaining.saturating_sub(1);
            let error = match self.request_from_any(end) {
                Ok(broker) => {
                    let group = &self.options.group;
                    guarded_log(|| {
                        log::info!("broker {broker} is the coordinator of group {group}")
                    });
                    return Ok(broker);
                }
                Err(error) => error,
            };
            if remaining == 0 || !error.is_retriable() {
                return Err(error);
            }
            guarded_log(|| log::debug!("{}", error.chain()));
            if !self.canceller.pause(self.options.backoff) {
                return Err(Error::Closed);
            }
        }
    }

    /// Sends the request to one broker after the other until one responds. An error code is a response, too.
    fn request_from_any(&self, end: &CallEnd) -> Result<Broker, Error> {
        let registered = self.directory.brokers(&end.stop)?;
        let may_be_old = registered.versions.values().all(|version| *version <= 1);
        let order = &self.options.doubts.order;
        let mut brokers = order.sort(&registered.brokers);
        brokers.sort_by_key(|it| order.is_last(it.id) || self.pool.order.is_last(it.id));
        let mut failures = Vec::new();
        for broker in &brokers {
            let registration = registered.versions.get(&broker.id).copied();
            let version = ProtocolVersion::of_registration(registration);
            let response = self.request_from(broker, version, end);
            order.note(broker.id, &response);
            match response {
                Ok(coordinator) => return coordinator,
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) => failures.push(error),
            }
        }
        // A member without partitions requests no metadata. Its next search then finds the new cluster.
        let foreign = ForeignBroker::among(failures.iter());
        self.directory.follow_successor(&foreign, &end.stop);
        let last = failures.pop();
        let reason = match &last {
            None if registered.lacks_listener() => NO_LISTENER,
            None => &format!("no usable broker is registered in ZooKeeper; {AFTER_KRAFT}"),
            Some(error) if may_be_old && is_hang_up(error) => {
                "no broker responded; brokers before Kafka 0.8.2 cannot store offsets, \
                 set offsets.storage=zookeeper for them"
            }
            Some(_) => "no broker responded",
        };
        Err(self.not_found(reason.into(), None, last.map(Box::new)))
    }

    /// Requests the coordinator from one broker. The inner error is the broker's.
    pub(super) fn request_from(
        &self,
        broker: &Broker,
        version: ProtocolVersion,
        end: &CallEnd,
    ) -> Result<Result<Broker, Error>, Error> {
        let request = FindCoordinatorRequest {
            group: self.options.group.clone(),
        };
        let response = self.look_up(broker, version, &request, end)?;
        let address = &broker.address;
        Ok(match (response.coordinator, response.error) {
            (Some(broker), None) => Ok(broker),
            (_, Some(code)) => {
                let cure = coordinator_cure(code, self.options.right);
                let reason = format!("broker {address} returned {code}{cure}");
                Err(self.not_found(reason, Some(code), None))
            }
            (None, None) => {
                let reason = format!("broker {address} returned one without a valid port");
                Err(self.not_found(reason, None, None))
            }
        })
    }

    /// Sends `request` to any broker, over a connection of the pool.
    pub(super) fn look_up<Q: Request>(
        &self,
        broker: &Broker,
        version: ProtocolVersion,
        request: &Q,
        end: &CallEnd,
    ) -> Result<Q::Response, Error> {
        let options = self.connection_options(version);
        self.pool.call(broker, options, end, |channel| {
            let version = channel.common_version::<Q>(Q::VERSIONS)?;
            channel.call(request, version)
        })
    }

    fn connection_options(&self, version: ProtocolVersion) -> SimpleConsumerOptions {
        let options = &self.options.connection;
        let protocol = options.security.protocol();
        options.with_version(version.without_needless_probe(&self.pool.cluster, protocol))
    }

    pub(super) fn not_found(
        &self,
        reason: String,
        code: Option<ErrorCode>,
        source: Option<Box<Error>>,
    ) -> Error {
        Error::Coordinator {
            group: self.options.group.clone(),
            reason,
            code,
            source,
        }
    }
}

/// Whether the broker may not be the coordinator. Commits time out at one that is cut off from its cluster.
pub(super) fn is_elsewhere(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator | ErrorCode::RequestTimedOut
    )
}

fn is_hang_up(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::UnexpectedEof)
}
