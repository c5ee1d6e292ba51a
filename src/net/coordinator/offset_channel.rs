//! Commits and fetches the offsets of a group that Kafka stores.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress, TopicPartition};
use crate::config::BrokerAddressMap;
use crate::error::{Error, ErrorCode};
use crate::net::broker_directory::BrokerDirectory;
use crate::net::broker_order::BrokerOrder;
use crate::net::canceller::Canceller;
use crate::net::protocol_version::ProtocolVersion;
use crate::net::request_channel::RequestChannel;
use crate::net::simple_consumer::SimpleConsumerOptions;
use crate::protocol::{
    FindCoordinatorRequest, OffsetCommitPartition, OffsetCommitRequest, OffsetFetchRequest, Request,
};
use crate::thread::StopSignal;

/// Version 0 reads ZooKeeper. Version 2 adds an error code for the whole group.
const FETCH_VERSIONS: RangeInclusive<i16> = 1..=2;

/// Version 0 writes to ZooKeeper. Version 2 uses the broker's retention time.
const COMMIT_VERSIONS: RangeInclusive<i16> = 1..=2;

/// The only version that all brokers from 0.8.2 on support.
const FIND_VERSION: i16 = 0;

/// The options of [`OffsetChannel`].
#[derive(Clone, Debug)]
pub(crate) struct OffsetChannelOptions {
    /// `group.id`.
    pub(crate) group: String,
    /// `client.id`.
    pub(crate) client_id: String,
    /// `broker.address.map`.
    pub(crate) address_map: BrokerAddressMap,
    /// `offsets.channel.socket.timeout.ms`: for connecting to one broker, and again for its response.
    pub(crate) socket_timeout: Duration,
    /// `offsets.channel.backoff.ms`: between two rounds of the search for the coordinator.
    pub(crate) backoff: Duration,
    /// The number of rounds of a search, at least 1.
    pub(crate) rounds: u32,
}

/// The conditions that end a call early.
#[derive(Clone)]
pub(crate) struct CallEnd {
    /// Observed by every wait.
    pub(crate) stop: StopSignal,
    /// Whether the caller may still commit for the group.
    ///
    /// Called before each request and every 50 ms of a wait. Must not block.
    pub(crate) is_entitled: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl CallEnd {
    fn is_reached(&self) -> bool {
        self.stop.is_stopped() || !(self.is_entitled)()
    }
}

/// A client of the coordinator of one group, which any live broker can name.
///
/// Calls run one at a time over one connection, so commits keep their order. Each call sends its request once; the
/// caller retries. After a lost connection or a move of the coordinator, the next call searches for it again.
///
/// Each connection uses the versions of the coordinator's current registration, which a rolling upgrade changes.
///
/// Unlike Kafka 0.8.2.2, the search is limited, and commits do not use its connections.
pub(crate) struct OffsetChannel {
    directory: Arc<dyn BrokerDirectory>,
    options: OffsetChannelOptions,
    canceller: Canceller,
    order: BrokerOrder,
    /// Held for a whole call.
    coordinator: Mutex<Option<Coordinator>>,
}

struct Coordinator {
    broker: Broker,
    channel: RequestChannel,
}

impl OffsetChannel {
    pub(crate) fn new(directory: Arc<dyn BrokerDirectory>, options: OffsetChannelOptions) -> Self {
        Self {
            directory,
            options,
            canceller: Canceller::with_reason(|| false),
            order: BrokerOrder::default(),
            coordinator: Mutex::new(None),
        }
    }

    /// Commits offsets. Returns the result of each, in the order of `offsets`.
    ///
    /// # Errors
    ///
    /// [`Error::Coordinator`] if no coordinator was found, [`Error::Closed`] if `end` was reached. After
    /// [`Error::Broker`] and [`Error::Response`], the offsets may have been stored.
    pub(crate) fn commit(
        &self,
        offsets: &[(TopicPartition, i64)],
        end: &CallEnd,
    ) -> Result<Vec<Result<(), Error>>, Error> {
        let partitions = offsets
            .iter()
            .map(|(topic_partition, offset)| OffsetCommitPartition {
                topic_partition: topic_partition.clone(),
                offset: *offset,
                timestamp: None,
                metadata: Some(String::new()),
            });
        let request = OffsetCommitRequest {
            group: self.options.group.clone(),
            partitions: partitions.collect(),
            ..OffsetCommitRequest::default()
        };
        let (address, response) = self.call(&request, COMMIT_VERSIONS, end)?;
        let partitions = response.partitions.into_iter();
        let found = partitions.map(|it| (it.topic_partition, it.error.map_or(Ok(()), Err)));
        let wanted = offsets.iter().map(|(topic_partition, _)| topic_partition);
        Ok(self.results(&address, OffsetCommitRequest::API, wanted, found))
    }

    /// Fetches the stored offset of each partition, in the order of `partitions`. `None` if there is none.
    ///
    /// # Errors
    ///
    /// As [`commit`](Self::commit), and [`Error::Refused`] if the coordinator rejects the whole request.
    pub(crate) fn fetch(
        &self,
        partitions: &[TopicPartition],
        end: &CallEnd,
    ) -> Result<Vec<Result<Option<i64>, Error>>, Error> {
        let request = OffsetFetchRequest {
            group: self.options.group.clone(),
            partitions: Some(partitions.to_vec()),
        };
        let (address, response) = self.call(&request, FETCH_VERSIONS, end)?;
        if let Some(code) = response.error {
            if is_elsewhere(code) {
                self.forget();
            }
            return Err(Error::Refused {
                address,
                api: OffsetFetchRequest::API,
                code,
            });
        }
        let found = response.partitions.into_iter();
        let found = found.map(|it| (it.topic_partition, it.error.map_or(Ok(it.offset), Err)));
        Ok(self.results(&address, OffsetFetchRequest::API, partitions, found))
    }

    /// Makes the next call search for the coordinator.
    pub(crate) fn forget(&self) {
        *self.coordinator.lock() = None;
    }

    /// Returns the results in the order of `wanted`, which may contain a partition twice.
    ///
    /// Forgets the coordinator if an error code shows that it has moved.
    fn results<'a, T: Copy>(
        &self,
        address: &BrokerAddress,
        api: &'static str,
        wanted: impl IntoIterator<Item = &'a TopicPartition>,
        found: impl Iterator<Item = (TopicPartition, Result<T, ErrorCode>)>,
    ) -> Vec<Result<T, Error>> {
        let found: HashMap<TopicPartition, Result<T, ErrorCode>> = found.collect();
        let mut codes = found.values().filter_map(|result| result.err());
        if codes.any(is_elsewhere) {
            self.forget();
        }
        let results = wanted.into_iter().map(|topic_partition| {
            let address = address.clone();
            match found.get(topic_partition) {
                Some(Ok(value)) => Ok(*value),
                Some(Err(code)) => Err(Error::Partition {
                    address,
                    api,
                    topic_partition: topic_partition.clone(),
                    code: *code,
                }),
                None => Err(Error::Incomplete {
                    address,
                    api,
                    what: topic_partition.to_string(),
                }),
            }
        });
        results.collect()
    }

    fn call<Q: Request>(
        &self,
        request: &Q,
        versions: RangeInclusive<i16>,
        end: &CallEnd,
    ) -> Result<(BrokerAddress, Q::Response), Error> {
        let mut slot = self.coordinator.lock();
        let reason = end.clone();
        self.canceller.replace_reason(move || reason.is_reached());
        let mut coordinator = match slot.take() {
            Some(coordinator) => coordinator,
            None => self.find(end)?,
        };
        if coordinator.channel.is_stale() {
            coordinator = self.coordinator(coordinator.broker, end)?;
        }
        let version = coordinator.channel.common_version::<Q>(versions)?;
        let address = coordinator.broker.address.clone();
        log::debug!("sending {} v{version} to coordinator {address}", Q::API);
        let response = coordinator.channel.call(request, version);
        self.order.note(coordinator.broker.id, &response);
        let response = response?;
        *slot = Some(coordinator);
        Ok((address, response))
    }

    /// Searches for the coordinator in rounds.
    fn find(&self, end: &CallEnd) -> Result<Coordinator, Error> {
        let mut left = self.options.rounds;
        loop {
            left = left.saturating_sub(1);
            let error = match self.request_from_any(end) {
                Ok(broker) => {
                    let group = &self.options.group;
                    log::info!("broker {broker} is the coordinator of group {group}");
                    return self.coordinator(broker, end);
                }
                Err(error) => error,
            };
            if left == 0 || !error.is_retriable() {
                return Err(error);
            }
            log::debug!("{}", error.chain());
            if !self.canceller.pause(self.options.backoff) {
                return Err(Error::Closed);
            }
        }
    }

    /// Sends the request to one broker after the other until one responds. An error code is a response, too.
    fn request_from_any(&self, end: &CallEnd) -> Result<Broker, Error> {
        let brokers = self.order.sort(&self.directory.brokers(&end.stop)?.brokers);
        let mut last = None;
        for broker in &brokers {
            let response = self.request_from(&broker.address);
            self.order.note(broker.id, &response);
            match response {
                Ok(coordinator) => return coordinator,
                Err(Error::Closed) => return Err(Error::Closed),
                Err(error) => last = Some(error),
            }
        }
        let reason = match &last {
            None => "no broker is registered in ZooKeeper",
            Some(error) if is_hang_up(error) => {
                "no broker responded; brokers before Kafka 0.8.2 cannot store offsets, \
                 set offsets.storage=zookeeper for them"
            }
            Some(_) => "no broker responded",
        };
        Err(self.not_found(reason.into(), None, last.map(Box::new)))
    }

    /// Requests the coordinator from one broker. The inner error is the broker's.
    fn request_from(&self, address: &BrokerAddress) -> Result<Result<Broker, Error>, Error> {
        let request = FindCoordinatorRequest {
            group: self.options.group.clone(),
        };
        let response = self
            .connection(address, ProtocolVersion::V0_8)
            .call(&request, FIND_VERSION)?;
        Ok(match (response.coordinator, response.error) {
            (Some(broker), None) => Ok(broker),
            (_, Some(code)) => {
                let reason = format!("broker {address} returned {code}");
                Err(self.not_found(reason, Some(code), None))
            }
            (None, None) => {
                let reason = format!("broker {address} returned one without a valid port");
                Err(self.not_found(reason, None, None))
            }
        })
    }

    /// Creates an unconnected client of the coordinator, for the version of its current registration.
    fn coordinator(&self, broker: Broker, end: &CallEnd) -> Result<Coordinator, Error> {
        let versions = self.directory.brokers(&end.stop)?.versions;
        let version = ProtocolVersion::of_registration(versions.get(&broker.id).copied());
        Ok(Coordinator {
            channel: self.connection(&broker.address, version.without_probe()),
            broker,
        })
    }

    fn connection(&self, address: &BrokerAddress, version: ProtocolVersion) -> RequestChannel {
        let options = SimpleConsumerOptions {
            socket_timeout: self.options.socket_timeout,
            receive_buffer_bytes: 0,
            client_id: self.options.client_id.clone(),
            broker_version: version,
            address_map: self.options.address_map.clone(),
        };
        RequestChannel::new(address.clone(), options, self.canceller.clone())
    }

    fn not_found(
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

/// Whether the broker is not the coordinator.
fn is_elsewhere(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator
    )
}

fn is_hang_up(error: &Error) -> bool {
    matches!(error, Error::Broker { source, .. } if source.kind() == ErrorKind::UnexpectedEof)
}

#[cfg(test)]
mod tests;
