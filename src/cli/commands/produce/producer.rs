//! Sends messages to the leaders of one topic.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{panic, thread};

use kafka_zk_consumer::net::{BrokerAddress, SyncProducer, SyncProducerOptions};
use kafka_zk_consumer::protocol::{
    MessageFormat, MessageSet, MetadataResponse, ProducePartition, ProduceRequest, ProduceResponse,
    RequiredAcks,
};
use kafka_zk_consumer::{BrokerAddressMap, Error, ErrorCode, Security, TopicPartition};

/// Time limit for an append on the broker.
const APPEND: Duration = Duration::from_secs(5);

/// Time limit for connecting to a broker, and for each of its responses.
const SOCKET: Duration = Duration::from_secs(10);

/// Time limit for a request above [`SMALL`] bytes, which can take longer to transmit.
const LARGE_SOCKET: Duration = Duration::from_secs(30);

const SMALL: usize = 256 * 1024;

const CLIENT_ID: &str = "kzc-produce";

/// Keeps the leaders of a topic's partitions, and a connection to each leader.
#[derive(Debug)]
pub(crate) struct Producer {
    topic: String,
    /// Brokers to request the leaders from. Each response can add some.
    brokers: Vec<BrokerAddress>,
    /// Leader of each partition. `None` while there is none.
    leaders: BTreeMap<i32, Option<BrokerAddress>>,
    connections: HashMap<BrokerAddress, Arc<SyncProducer>>,
    /// When the throttle times of all leaders end. `None` before the first.
    throttled_until: Option<Instant>,
    /// The oldest message format of the leaders that have responded.
    format: Option<MessageFormat>,
    /// Replaces addresses that the brokers registered.
    pub(crate) address_map: BrokerAddressMap,
    /// TLS and login.
    pub(crate) security: Security,
}

/// A failure to send the messages of one partition.
#[derive(Debug)]
pub(crate) struct SendFailure {
    pub(crate) partition: i32,
    pub(crate) reason: String,
    pub(crate) kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    Temporary,
    /// The request got no response or timed out, possibly because of its size.
    Lost,
    /// A smaller message set can succeed.
    TooLarge,
    Permanent,
}

/// The message format of a leader, and its response.
type LeaderReply = Result<(MessageFormat, Option<ProduceResponse>), (FailureKind, Error)>;

impl FailureKind {
    /// Returns whether a retry after [`Producer::refresh`] can succeed.
    pub(crate) fn is_retriable(self) -> bool {
        matches!(self, Self::Temporary | Self::Lost)
    }

    fn of(error: &Error) -> Self {
        if error.is_retriable() {
            Self::Temporary
        } else {
            Self::Permanent
        }
    }
}

impl Producer {
    /// Creates a producer for `topic`. Call [`refresh`](Self::refresh) before sending.
    pub(crate) fn new(topic: &str, brokers: Vec<BrokerAddress>) -> Self {
        Self {
            topic: topic.to_owned(),
            brokers,
            leaders: BTreeMap::new(),
            connections: HashMap::new(),
            throttled_until: None,
            format: None,
            address_map: BrokerAddressMap::default(),
            security: Security::default(),
        }
    }

    /// Returns all partitions in order. Empty before the first [`refresh`](Self::refresh).
    pub(crate) fn partitions(&self) -> Vec<i32> {
        self.leaders.keys().copied().collect()
    }

    /// Returns the message format of the oldest leader. `None` before the first response to [`send`](Self::send).
    pub(crate) fn message_format(&self) -> Option<MessageFormat> {
        self.format
    }

    /// Returns how long a quota would delay [`send`](Self::send). `None` if it would not.
    pub(crate) fn throttle_time(&self) -> Option<Duration> {
        self.throttled_until?.checked_duration_since(Instant::now())
    }

    /// Requests the leaders from one broker after the other, until one responds.
    ///
    /// Returns the error code of the topic, if it has one. Fails with the errors of all brokers.
    pub(crate) fn refresh(&mut self) -> Result<Option<ErrorCode>, Error> {
        let mut failures = Vec::new();
        for broker in self.brokers.clone() {
            match self.request_metadata(&broker) {
                Ok(response) => return Ok(self.update_leaders(response)),
                Err(error) => failures.push(error),
            }
        }
        Err(Error::Bootstrap { failures })
    }

    /// Sends each set once, to all leaders at the same time, and returns the failures.
    ///
    /// If the connection broke, the broker may have appended the messages.
    pub(crate) fn send(&mut self, sets: BTreeMap<i32, MessageSet>) -> Vec<SendFailure> {
        let mut failures = Vec::new();
        let mut requests: BTreeMap<BrokerAddress, Vec<ProducePartition>> = BTreeMap::new();
        for (partition, message_set) in sets {
            match self.leaders.get(&partition).cloned().flatten() {
                Some(leader) => requests.entry(leader).or_default().push(ProducePartition {
                    topic_partition: TopicPartition::new(self.topic.as_str(), partition),
                    message_set,
                }),
                None => failures.push(SendFailure {
                    partition,
                    reason: format!("{}/{partition} has no leader", self.topic),
                    kind: FailureKind::Temporary,
                }),
            }
        }
        let requests = Vec::from_iter(requests.into_iter().map(|(leader, partitions)| {
            let request = ProduceRequest {
                acks: RequiredAcks::All,
                timeout: APPEND,
                partitions,
                ..ProduceRequest::default()
            };
            (leader, request)
        }));
        let connections = Vec::from_iter(requests.iter().map(|(to, _)| self.connection(to)));
        let calls = connections.into_iter().zip(&requests);
        let replies = call_all(calls.map(|(to, (_, request))| (to, request)));
        for ((leader, request), reply) in requests.iter().zip(replies) {
            failures.extend(self.failures(leader, request, reply));
        }
        failures
    }

    fn request_metadata(&mut self, broker: &BrokerAddress) -> Result<MetadataResponse, Error> {
        self.connection(broker)?.topic_metadata(&self.topic)
    }

    fn update_leaders(&mut self, response: MetadataResponse) -> Option<ErrorCode> {
        let brokers: HashMap<i32, BrokerAddress> = response
            .brokers
            .into_iter()
            .map(|broker| (broker.id, broker.address))
            .collect();
        for address in brokers.values() {
            if !self.brokers.contains(address) {
                self.brokers.push(address.clone());
            }
        }
        let mut topics = response.topics.into_iter();
        let Some(topic) = topics.find(|topic| topic.topic == self.topic) else {
            return Some(ErrorCode::UnknownTopicOrPartition);
        };
        for partition in topic.partitions {
            let leader = partition.leader.and_then(|id| brokers.get(&id).cloned());
            self.leaders.insert(partition.partition, leader);
        }
        topic.error
    }

    /// Records the reply of a leader, and returns the failures in it.
    fn failures(
        &mut self,
        leader: &BrokerAddress,
        request: &ProduceRequest,
        reply: LeaderReply,
    ) -> Vec<SendFailure> {
        let partitions = request.partitions.iter();
        let partitions = partitions.map(|part| part.topic_partition.partition());
        match reply {
            Ok((format, response)) => {
                self.format = Some(self.format.map_or(format, |oldest| oldest.min(format)));
                if let Some(time) = response.as_ref().and_then(|it| it.throttle_time) {
                    self.record_throttle(leader, time);
                }
                let mut results: HashMap<i32, Option<ErrorCode>> = response
                    .into_iter()
                    .flat_map(|response| response.partitions)
                    .map(|part| (part.topic_partition.partition(), part.error))
                    .collect();
                let failed = partitions.filter_map(|partition| {
                    let result = results.remove(&partition);
                    let is_appended = result == Some(None);
                    (!is_appended).then(|| self.failure(leader, partition, result.flatten()))
                });
                failed.collect()
            }
            Err((kind, error)) => {
                self.connections.remove(leader);
                let refused = partitions.map(|partition| SendFailure {
                    partition,
                    reason: chain(&error),
                    kind,
                });
                refused.collect()
            }
        }
    }

    /// Reports the first throttle time.
    fn record_throttle(&mut self, leader: &BrokerAddress, time: Duration) {
        if time.is_zero() {
            return;
        }
        if self.throttled_until.is_none() {
            log::warn!(
                "broker {leader} throttles client {CLIENT_ID} for {time:?}; to write faster, raise its quota with kafka-configs"
            );
        }
        self.throttled_until = self.throttled_until.max(Some(Instant::now() + time));
    }

    /// Describes a failure. `code` is `None` if the response does not contain the partition.
    fn failure(
        &self,
        leader: &BrokerAddress,
        partition: i32,
        code: Option<ErrorCode>,
    ) -> SendFailure {
        let of = format!("{}/{partition}", self.topic);
        // The code for a message without a key in a compacted topic. Retries would not help.
        let is_invalid = matches!(
            code,
            Some(ErrorCode::CorruptMessage | ErrorCode::InvalidRecord)
        );
        SendFailure {
            partition,
            reason: match code {
                Some(code) if is_invalid => format!(
                    "broker {leader} refused messages for {of}: {code}; a compacted topic needs a \
                     key in every message: pass --key-separator"
                ),
                Some(code) => format!("broker {leader} refused messages for {of}: {code}"),
                None => format!("broker {leader} did not respond for {of}"),
            },
            kind: match code {
                Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) => {
                    FailureKind::TooLarge
                }
                // The leader has appended the set, and a smaller one may replicate in time.
                Some(ErrorCode::RequestTimedOut) => FailureKind::Lost,
                Some(code) if is_invalid || !code.is_retriable() => FailureKind::Permanent,
                _ => FailureKind::Temporary,
            },
        }
    }

    fn connection(&mut self, to: &BrokerAddress) -> Result<Arc<SyncProducer>, Error> {
        match self.connections.entry(to.clone()) {
            Entry::Occupied(connection) => Ok(Arc::clone(connection.get())),
            Entry::Vacant(place) => {
                let options = SyncProducerOptions {
                    socket_timeout: SOCKET,
                    client_id: CLIENT_ID.to_owned(),
                    address_map: self.address_map.clone(),
                    security: self.security.clone(),
                    ..SyncProducerOptions::default()
                };
                let connection = SyncProducer::new(to.clone(), options)?;
                Ok(Arc::clone(place.insert(Arc::new(connection))))
            }
        }
    }
}

/// Sends each request in a separate thread, and returns the replies in the same order.
fn call_all<'a>(
    calls: impl Iterator<Item = (Result<Arc<SyncProducer>, Error>, &'a ProduceRequest)>,
) -> Vec<LeaderReply> {
    thread::scope(|scope| {
        let threads = Vec::from_iter(calls.map(|(connection, request)| {
            let connection = connection.map_err(|error| (FailureKind::of(&error), error))?;
            let shared = Arc::clone(&connection);
            let thread = thread::Builder::new().name(String::from("leader"));
            let thread = thread.spawn_scoped(scope, move || call(&shared, request));
            // Without a thread, the request is only slower.
            Ok(thread.map_err(|_| call(&connection, request)))
        }));
        let replies = threads.into_iter().map(|thread| match thread? {
            Ok(thread) => thread.join().unwrap_or_else(|it| panic::resume_unwind(it)),
            Err(reply) => reply,
        });
        replies.collect()
    })
}

fn call(leader: &SyncProducer, request: &ProduceRequest) -> LeaderReply {
    let format = leader.message_format();
    let format = format.map_err(|error| (FailureKind::of(&error), error))?;
    let sets = request.partitions.iter().map(|it| it.message_set.len());
    let is_small = sets.sum::<usize>() <= SMALL;
    match leader.send_within(request, if is_small { SOCKET } else { LARGE_SOCKET }) {
        Ok(response) => Ok((format, response)),
        Err(error @ Error::Broker { .. }) if error.is_retriable() => {
            Err((FailureKind::Lost, error))
        }
        Err(error) => Err((FailureKind::of(&error), error)),
    }
}

/// Returns the error and its sources, with the option of `kzc produce` instead of the consumer's key.
pub(crate) fn chain(error: &Error) -> String {
    let text = error.chain();
    text.replace("broker.address.map", "--broker-address-map")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_replication_counts_as_a_lost_request() {
        // Otherwise each retry would append the same large request again.
        let leader = "localhost:9092".parse().unwrap();
        let code = Some(ErrorCode::RequestTimedOut);
        let failure = Producer::new("t", Vec::new()).failure(&leader, 0, code);
        assert_eq!(failure.kind, FailureKind::Lost);
    }

    #[test]
    fn a_refused_message_without_key_is_not_retried() {
        // Brokers up to 2.3 respond with the first code, later ones with the second.
        for code in [ErrorCode::CorruptMessage, ErrorCode::InvalidRecord] {
            let producer = Producer::new("t", Vec::new());
            let leader = "localhost:9092".parse().unwrap();
            let failure = producer.failure(&leader, 0, Some(code));
            assert_eq!(failure.kind, FailureKind::Permanent);
            assert!(failure.reason.contains("--key-separator"), "{failure:?}");
        }
    }
}
