//! Sends messages to the leaders of one topic.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{panic, thread};

use kafka_zk_consumer::admin::ClusterLeaders;
use kafka_zk_consumer::net::{BrokerAddress, SyncProducer, SyncProducerOptions};
use kafka_zk_consumer::protocol::{
    MessageFormat, MessageSet, MetadataResponse, ProducePartition, ProduceRequest, ProduceResponse,
    RequiredAcks,
};
use kafka_zk_consumer::{ConsumerConfig, Error, ErrorCode, TopicPartition};

/// The cure for a denied topic.
pub(super) const GRANT_WRITE: &str = "grant WRITE on the topic to the user of this client";

/// Time limit for an append on the broker.
const APPEND: Duration = Duration::from_secs(30);

/// Time limit for connecting to a broker, and for its other responses.
const SOCKET: Duration = Duration::from_secs(10);

/// Time limit for a request with messages and its response.
const RESPONSE: Duration = APPEND.saturating_add(Duration::from_secs(5));

const CLIENT_ID: &str = "kzc-produce";

/// Keeps the leaders of a topic's partitions, and a connection to each leader.
#[derive(Debug)]
pub(crate) struct Producer {
    topic: String,
    config: ConsumerConfig,
    /// `None` until a broker or ZooKeeper has responded.
    cluster: Option<ClusterLeaders>,
    /// Leader of each partition. `None` while there is none.
    leaders: BTreeMap<i32, Option<BrokerAddress>>,
    connections: HashMap<BrokerAddress, Arc<SyncProducer>>,
    /// When the throttle times of all leaders end. `None` before the first.
    throttled_until: Option<Instant>,
    /// The oldest message format of the leaders that have responded.
    format: Option<MessageFormat>,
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
    pub(crate) fn new(topic: &str, config: ConsumerConfig) -> Self {
        Self {
            topic: topic.to_owned(),
            config,
            cluster: None,
            leaders: BTreeMap::new(),
            connections: HashMap::new(),
            throttled_until: None,
            format: None,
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

    /// Requests the leaders from two brokers. Returns the error code of the topic, if it has one.
    pub(crate) fn refresh(&mut self) -> Result<Option<ErrorCode>, Error> {
        let topic = self.topic.clone();
        let response = self.cluster()?.topic_metadata(&topic)?;
        Ok(self.update_leaders(response))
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

    /// Connects at the first call, and again after it has failed.
    fn cluster(&mut self) -> Result<&ClusterLeaders, Error> {
        let options = || SyncProducerOptions {
            socket_timeout: SOCKET,
            client_id: CLIENT_ID.to_owned(),
            address_map: self.config.broker_address_map().clone(),
            security: self.config.security().clone(),
            ..SyncProducerOptions::default()
        };
        let cluster = match self.cluster.take() {
            Some(cluster) => cluster,
            None => ClusterLeaders::connect(&self.config, options())?,
        };
        Ok(self.cluster.insert(cluster))
    }

    fn update_leaders(&mut self, response: MetadataResponse) -> Option<ErrorCode> {
        let brokers: HashMap<i32, BrokerAddress> = response
            .brokers
            .into_iter()
            .map(|broker| (broker.id, broker.address))
            .collect();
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
                Some(code @ ErrorCode::TopicAuthorizationFailed) => {
                    format!("broker {leader} refused messages for {of}: {code}; {GRANT_WRITE}")
                }
                Some(code @ ErrorCode::MessageTooLarge) => format!(
                    "broker {leader} refused messages for {of}: {code}; raise max.message.bytes of the \
                     topic, or make the message smaller with --compression"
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
        if let Some(connection) = self.connections.get(to) {
            return Ok(Arc::clone(connection));
        }
        let connection = Arc::new(self.cluster()?.producer(to.clone())?);
        self.connections.insert(to.clone(), Arc::clone(&connection));
        Ok(connection)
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
    match leader.send_within(request, RESPONSE) {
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

    fn producer() -> Producer {
        let config = ConsumerConfig::builder().bootstrap_servers("unused:1");
        Producer::new("t", config.group_id("unused").build().unwrap())
    }

    #[test]
    fn slow_replication_counts_as_a_lost_request() {
        // Otherwise each retry would append the same large request again.
        let leader = "localhost:9092".parse().unwrap();
        let code = Some(ErrorCode::RequestTimedOut);
        let failure = producer().failure(&leader, 0, code);
        assert_eq!(failure.kind, FailureKind::Lost);
    }

    #[test]
    fn a_refused_message_without_key_is_not_retried() {
        // Brokers up to 2.3 respond with the first code, later ones with the second.
        for code in [ErrorCode::CorruptMessage, ErrorCode::InvalidRecord] {
            let leader = "localhost:9092".parse().unwrap();
            let failure = producer().failure(&leader, 0, Some(code));
            assert_eq!(failure.kind, FailureKind::Permanent);
            assert!(failure.reason.contains("--key-separator"), "{failure:?}");
        }
    }
}
