//! Sends messages to the leaders of one topic.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use kafka_zk_consumer::net::{
    BrokerAddress, SimpleConsumer, SimpleConsumerOptions, SyncProducer, SyncProducerOptions,
};
use kafka_zk_consumer::protocol::{
    MessageFormat, MessageSet, MetadataResponse, ProducePartition, ProduceRequest, RequiredAcks,
};
use kafka_zk_consumer::{BrokerAddressMap, Error, ErrorCode, Security, TopicPartition};

/// Time limit for an append on the broker.
const APPEND: Duration = Duration::from_secs(5);

/// Time limit for connecting to a broker, and for each of its responses.
const SOCKET: Duration = Duration::from_secs(10);

const CLIENT_ID: &str = "kzc-produce";

/// Keeps the leaders of a topic's partitions, and a connection to each leader.
#[derive(Debug)]
pub(crate) struct Producer {
    topic: String,
    /// Brokers to request the leaders from. Each response can add some.
    brokers: Vec<BrokerAddress>,
    /// Leader of each partition. `None` while there is none.
    leaders: BTreeMap<i32, Option<BrokerAddress>>,
    connections: HashMap<BrokerAddress, SyncProducer>,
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
    /// A retry after [`refresh`](Producer::refresh) can succeed.
    pub(crate) is_retriable: bool,
    /// A smaller request can succeed.
    pub(crate) is_too_large: bool,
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
            match self.request_metadata(broker) {
                Ok(response) => return Ok(self.update_leaders(response)),
                Err(error) => failures.push(error),
            }
        }
        Err(Error::Bootstrap { failures })
    }

    /// Sends each set to its leader once, and returns the failures.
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
                    is_retriable: true,
                    is_too_large: false,
                }),
            }
        }
        for (leader, partitions) in requests {
            failures.extend(self.send_to(&leader, partitions));
        }
        failures
    }

    fn request_metadata(&self, broker: BrokerAddress) -> Result<MetadataResponse, Error> {
        let options = SimpleConsumerOptions {
            socket_timeout: SOCKET,
            client_id: CLIENT_ID.to_owned(),
            address_map: self.address_map.clone(),
            security: self.security.clone(),
            ..SimpleConsumerOptions::default()
        };
        SimpleConsumer::new(broker, options)?.topic_metadata(&[&self.topic])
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

    fn send_to(&mut self, leader: &BrokerAddress, sent: Vec<ProducePartition>) -> Vec<SendFailure> {
        let partitions: Vec<i32> = sent
            .iter()
            .map(|part| part.topic_partition.partition())
            .collect();
        let request = ProduceRequest {
            acks: RequiredAcks::All,
            timeout: APPEND,
            partitions: sent,
            ..ProduceRequest::default()
        };
        let send = |to: &SyncProducer| Ok((to.message_format()?, to.send(&request)?));
        match self.connection(leader).and_then(send) {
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
                let failed = partitions.into_iter().filter_map(|partition| {
                    let result = results.remove(&partition);
                    let is_appended = result == Some(None);
                    (!is_appended).then(|| self.failure(leader, partition, result.flatten()))
                });
                failed.collect()
            }
            Err(error) => {
                self.connections.remove(leader);
                let refused = partitions.into_iter().map(|partition| SendFailure {
                    partition,
                    reason: chain(&error),
                    is_retriable: error.is_retriable(),
                    is_too_large: false,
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
            is_retriable: !is_invalid && code.is_none_or(ErrorCode::is_retriable),
            is_too_large: matches!(
                code,
                Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)
            ),
        }
    }

    fn connection(&mut self, to: &BrokerAddress) -> Result<&SyncProducer, Error> {
        match self.connections.entry(to.clone()) {
            Entry::Occupied(connection) => Ok(connection.into_mut()),
            Entry::Vacant(place) => {
                let options = SyncProducerOptions {
                    socket_timeout: SOCKET,
                    client_id: CLIENT_ID.to_owned(),
                    address_map: self.address_map.clone(),
                    security: self.security.clone(),
                    ..SyncProducerOptions::default()
                };
                Ok(place.insert(SyncProducer::new(to.clone(), options)?))
            }
        }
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
    fn a_refused_message_without_key_is_not_retried() {
        // Brokers up to 2.3 respond with the first code, later ones with the second.
        for code in [ErrorCode::CorruptMessage, ErrorCode::InvalidRecord] {
            let producer = Producer::new("t", Vec::new());
            let leader = "localhost:9092".parse().unwrap();
            let failure = producer.failure(&leader, 0, Some(code));
            assert!(!failure.is_retriable);
            assert!(failure.reason.contains("--key-separator"), "{failure:?}");
        }
    }
}
