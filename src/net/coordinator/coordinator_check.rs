//! Confirms a coordinator with another broker.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Instant;

use crate::cluster::Broker;
use crate::error::Error;
use crate::net::broker_directory::BrokerDirectory;
use crate::net::broker_order::BrokerOrder;
use crate::net::canceller::CallEnd;
use crate::net::coordinator::coordinator_channel::{CoordinatorChannel, CoordinatorOptions};
use crate::net::protocol_version::ProtocolVersion;
use crate::protocol::{MetadataRequest, Request};
use crate::sync;

/// One check. It has its own connections, so that it works while a JoinGroup waits.
pub(super) struct CoordinatorCheck<'a> {
    channel: CoordinatorChannel,
    coordinator: &'a Broker,
}

/// The coordinator according to the rest of the cluster.
pub(super) struct NamedCoordinator {
    pub(super) coordinator: Broker,
    /// The id of the broker that has named it.
    by: i32,
    /// The time before the request.
    pub(super) as_of: Instant,
}

impl<'a> CoordinatorCheck<'a> {
    pub(super) fn run(
        directory: &Arc<dyn BrokerDirectory>,
        options: CoordinatorOptions,
        coordinator: &'a Broker,
        end: &CallEnd,
    ) -> Result<NamedCoordinator, Error> {
        let known = directory.brokers(&end.stop)?.brokers;
        let channel = CoordinatorChannel::new(Arc::clone(directory), options);
        channel.observe(end);
        let check = Self {
            channel,
            coordinator,
        };
        let first = match check.request_from_others(&known) {
            Ok(Some(named)) if named.coordinator == *coordinator => return Ok(named),
            first => first,
        };
        // The other broker may itself be cut off, or dead. The coordinator does not list it then.
        let as_of = sync::now();
        let listed = check.listed_by_coordinator();
        // Otherwise each check would first wait for a broker that has left the cluster.
        listed.iter().for_each(|listed| directory.update(listed));
        let named = match (listed, first) {
            (Some(listed), Ok(Some(named))) if listed.iter().any(|it| it.id == named.by) => {
                Ok(Some(named))
            }
            (Some(listed), _) => check.request_from_others(&listed),
            (None, first) => first,
        };
        Ok(named?.unwrap_or_else(|| NamedCoordinator {
            coordinator: coordinator.clone(),
            by: coordinator.id,
            as_of,
        }))
    }

    /// Returns the first response that names a coordinator. `None` if no other of `brokers` runs.
    fn request_from_others(&self, brokers: &[Broker]) -> Result<Option<NamedCoordinator>, Error> {
        // Without a memory of failures. A former coordinator may be the only broker that knows of the next one.
        let order = BrokerOrder::default();
        let mut failure = None;
        // An address in `bootstrap.servers`, which has a negative id, can lead to the coordinator itself.
        let is_other = |it: &&Broker| it.id >= 0 && it.id != self.coordinator.id;
        for broker in order.sort(brokers).iter().filter(is_other) {
            let as_of = sync::now();
            let response = self
                .channel
                .request_from(&broker.address, ProtocolVersion::V0_10);
            match response.and_then(|named| named) {
                Ok(coordinator) => {
                    return Ok(Some(NamedCoordinator {
                        coordinator,
                        by: broker.id,
                        as_of,
                    }));
                }
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) if is_refused(&error) => {}
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(None), |error| Err(self.unconfirmed(error)))
    }

    fn listed_by_coordinator(&self) -> Option<Vec<Broker>> {
        let request = MetadataRequest {
            topics: Some(Vec::new()),
            allow_auto_topic_creation: false,
        };
        let address = &self.coordinator.address;
        let mut connection = self.channel.connection(address, ProtocolVersion::V0_10);
        let response = connection
            .common_version::<MetadataRequest>(MetadataRequest::VERSIONS)
            .and_then(|version| connection.call(&request, version))
            .inspect_err(|error| log::debug!("{}", error.chain()));
        // A starting broker does not know its cluster yet.
        Some(response.ok()?.brokers).filter(|it| it.iter().any(|it| it.id == self.coordinator.id))
    }

    fn unconfirmed(&self, error: Error) -> Error {
        if matches!(error, Error::Coordinator { .. }) {
            return error;
        }
        let reason = format!(
            "cannot confirm broker {} with another broker",
            self.coordinator
        );
        self.channel.not_found(reason, None, Some(Box::new(error)))
    }
}

/// Whether no process listens at the broker's address, so that it cannot be a coordinator.
fn is_refused(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::ConnectionRefused)
}
