//! Confirms a coordinator with another broker.
//!
//! A coordinator that is cut off from its cluster still responds to heartbeats, while its successor gives our
//! partitions to other members. So if broker 1 is our coordinator, we send FindCoordinator to another one, such as 2.
//! Usually it names broker 1, which ends the check.
//!
//! If broker 2 names broker 3, either 1 or 2 is outdated, so we request the list of live brokers from broker 1. If that
//! list lacks broker 2, we try the listed brokers instead. Otherwise we believe broker 2.
//!
//! The check misses a replaced coordinator if the other brokers refuse connections, or are cut off with it. Messages
//! can then repeat, so members should be able to reach all brokers.

use std::sync::Arc;
use std::time::Instant;

use crate::cluster::Broker;
use crate::error::Error;
use crate::net::broker::canceller::CallEnd;
use crate::net::broker::protocol_version::ProtocolVersion::V0_10;
use crate::net::broker::transport::is_connection_refused;
use crate::net::cluster::broker_directory::BrokerDirectory;
use crate::net::cluster::broker_order::BrokerOrder;
use crate::net::coordinator::coordinator_channel::{CoordinatorChannel, CoordinatorOptions};
use crate::protocol::MetadataRequest;
use crate::sync;

/// Runs the checks of a member, over connections of the pool, so that it works while a JoinGroup waits.
///
/// It prefers open connections, because brokers check a password only at the login, and it can change at any time.
pub(super) struct CoordinatorCheck {
    channel: CoordinatorChannel,
}

/// The coordinator according to the rest of the cluster.
pub(super) struct NamedCoordinator {
    pub(super) coordinator: Broker,
    /// The id of the broker that has named it.
    named_by: i32,
    /// The time before the request.
    pub(super) as_of: Instant,
}

impl CoordinatorCheck {
    pub(super) fn new(directory: Arc<dyn BrokerDirectory>, options: CoordinatorOptions) -> Self {
        let channel = CoordinatorChannel::new(directory, options);
        Self { channel }
    }

    /// Returns the coordinator that another broker names, or `coordinator` itself if no other broker runs.
    ///
    /// Fails if other brokers may be running, but none of them names a coordinator.
    pub(super) fn run(
        &self,
        coordinator: &Broker,
        end: &CallEnd,
    ) -> Result<NamedCoordinator, Error> {
        let known = self.channel.directory.brokers(&end.stop)?.brokers;
        let first = match self.request_from_others(&known, coordinator, end) {
            Ok(Some(named)) if named.coordinator == *coordinator => return Ok(named),
            first => first,
        };
        // The other broker may itself be cut off, or dead. The coordinator does not list it then.
        let as_of = sync::now();
        let named = if let Some(listed) = self.listed_by(coordinator, end) {
            // Without this update, each check would first wait for a broker that has left the cluster.
            self.channel.directory.update(&listed);
            let is_listed = |id| listed.iter().any(|it| it.id == id);
            match first {
                Ok(Some(named)) if is_listed(named.named_by) => Some(named),
                _ => self.request_from_others(&listed, coordinator, end)?,
            }
        } else {
            first?
        };
        // If no other broker runs, none can have replaced the coordinator, so it counts as confirmed.
        Ok(named.unwrap_or_else(|| NamedCoordinator {
            coordinator: coordinator.clone(),
            named_by: coordinator.id,
            as_of,
        }))
    }

    /// Returns the first response that names a coordinator. `None` if no other of `brokers` runs.
    fn request_from_others(
        &self,
        brokers: &[Broker],
        coordinator: &Broker,
        end: &CallEnd,
    ) -> Result<Option<NamedCoordinator>, Error> {
        // Use a random order that ignores earlier failures, because a former coordinator may be the only broker
        // that knows of the next one.
        let mut others = BrokerOrder::default().sort(brokers);
        // An address in `bootstrap.servers`, which has a negative id, can lead to the coordinator itself.
        others.retain(|it| !it.is_bootstrap() && it.id != coordinator.id);
        // Prefer brokers with an open connection. But the first choice stays random, because a connected broker may
        // be cut off together with the coordinator.
        if let Some((_, rest)) = others.split_first_mut() {
            rest.sort_by_cached_key(|it| !self.channel.pool.has_idle(it));
        }
        let mut failure = None;
        for broker in &others {
            let as_of = sync::now();
            let response = self.channel.request_from(broker, V0_10, end);
            match response.and_then(|named| named) {
                Ok(coordinator) => {
                    return Ok(Some(NamedCoordinator {
                        coordinator,
                        named_by: broker.id,
                        as_of,
                    }));
                }
                Err(Error::Closed) => return Err(Error::Closed),
                // This broker is down. After any other error, such as a timeout, it may be running.
                Err(error) if is_connection_refused(&error) => {}
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(None), |error| Err(self.unconfirmed(coordinator, error)))
    }

    /// Returns the brokers that `coordinator` counts as alive. `None` if it gives no usable response.
    fn listed_by(&self, coordinator: &Broker, end: &CallEnd) -> Option<Vec<Broker>> {
        let request = MetadataRequest::NO_TOPICS;
        let response = self.channel.look_up(coordinator, V0_10, &request, end);
        let response = response.inspect_err(|error| debug!("{}", error.chain()));
        let brokers = response.ok()?.brokers;
        // A starting broker does not know its cluster yet, and does not even list itself.
        let lists_itself = brokers.iter().any(|it| it.id == coordinator.id);
        lists_itself.then_some(brokers)
    }

    fn unconfirmed(&self, coordinator: &Broker, error: Error) -> Error {
        if matches!(error, Error::Coordinator { .. }) {
            return error;
        }
        let reason = format!("cannot confirm broker {coordinator} with another broker");
        self.channel.not_found(reason, None, Some(Box::new(error)))
    }
}
