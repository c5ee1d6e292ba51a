//! Sends messages to the leaders of one topic.

use std::collections::{BTreeMap, HashMap};
use std::slice;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::admin::{ClusterLeaders, TopicListing};
use crate::cluster::{BrokerAddress, TopicPartition};
use crate::config::ConsumerConfig;
use crate::error::{Error, ErrorCode};
use crate::net::{SimpleConsumerOptions, SyncProducer};
use crate::producer::key_partitions::KeyPartitions;
use crate::producer::leader_calls::{LeaderCall, LeaderReply, call_all, request_metadata};
use crate::producer::send_deadline::SendDeadline;
use crate::producer::send_failure::{FailureKind, SendFailure};
use crate::protocol::{MessageFormat, MessageSet, ProducePartition};
use crate::sync;
use crate::thread::Stopper;
use crate::topics::TopicStamp;

/// The pause before a retry.
pub(super) const BACKOFF: Duration = Duration::from_millis(250);

/// Time limit for connecting to a broker, and for its responses to other requests than Produce.
const SOCKET: Duration = Duration::from_secs(10);

/// The idle time after which a connection is tested before it carries messages.
const LONGEST_IDLE: Duration = Duration::from_secs(10);

/// Maximum age of metadata that lacks a partition or its leader. No failure reveals that either has returned.
const INCOMPLETE_MAX_AGE: Duration = Duration::from_secs(10);

/// Maximum number of lookups of a topic without partitions.
const ATTEMPTS: usize = 60;

/// Maximum number of lookups of an unknown topic. Brokers since 2.8 report it as unknown while they create it.
const CREATION_ATTEMPTS: usize = 12;

/// Keeps the leaders of a topic's partitions, and a connection to each leader.
#[derive(Debug)]
pub struct TopicLeaders {
    topic: String,
    client_id: String,
    cluster: Arc<ClusterLeaders>,
    /// The last known leader of each partition, up to the last one that the brokers list. `None` while there is none.
    leaders: BTreeMap<i32, Option<BrokerAddress>>,
    /// The partitions for keys, which include the later ones that a starting cluster omits.
    pub(super) keys: KeyPartitions,
    /// The time of the last request for metadata. `None` after a failure that new metadata can fix.
    refreshed: Option<Instant>,
    /// `metadata.max.age.ms`.
    max_age: Duration,
    /// The connection to each leader, and the start of its idle time.
    connections: HashMap<BrokerAddress, (Arc<SyncProducer>, Instant)>,
    /// Whether to test an idle connection first. That saves time, but can drop the connection to a paused broker.
    pub(super) tests_idle_connections: bool,
    /// When the throttle times of all leaders end. `None` before the first.
    throttled_until: Option<Instant>,
    /// The oldest message format of the leaders that have responded.
    format: Option<MessageFormat>,
}

impl TopicLeaders {
    /// Connects to ZooKeeper or a bootstrap server. Call [`await_partitions`](Self::await_partitions) before sending.
    pub fn connect(config: &ConsumerConfig, topic: &str, client_id: &str) -> Result<Self, Error> {
        let options = SimpleConsumerOptions {
            socket_timeout: SOCKET,
            client_id: client_id.to_owned(),
            ..SimpleConsumerOptions::of(config)
        };
        Ok(Self {
            topic: topic.to_owned(),
            client_id: client_id.to_owned(),
            cluster: Arc::new(ClusterLeaders::connect_with(config, options)?),
            leaders: BTreeMap::new(),
            keys: KeyPartitions::default(),
            refreshed: None,
            max_age: config.metadata_max_age(),
            connections: HashMap::new(),
            tests_idle_connections: false,
            throttled_until: None,
            format: None,
        })
    }

    /// Waits until the topic has partitions, because brokers need time to create it. Otherwise returns its error code.
    ///
    /// In Kafka 0.10.2: `KafkaProducer.waitOnMetadata`. Our producer has a separate cache, without versions.
    #[doc(alias = "KafkaProducer.waitOnMetadata")]
    pub fn await_partitions(&mut self) -> Result<Option<ErrorCode>, Error> {
        let never = Stopper::new();
        let stop = never.signal();
        for attempt in 1..=ATTEMPTS {
            self.refreshed = Some(sync::now());
            let response = self
                .cluster
                .find_or_create(&self.topic, 0, Duration::MAX, &stop)?;
            match self.update_leaders(response) {
                None if !self.leaders.is_empty() => return Ok(None),
                None | Some(ErrorCode::LeaderNotAvailable) => {}
                Some(ErrorCode::UnknownTopicOrPartition) if attempt < CREATION_ATTEMPTS => {}
                Some(code) => return Ok(Some(code)),
            }
            stop.wait(BACKOFF);
        }
        Ok(Some(ErrorCode::LeaderNotAvailable))
    }

    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns all partitions in order.
    pub fn partitions(&self) -> Vec<i32> {
        self.keys.numbers().collect()
    }

    /// Returns whether the brokers have listed the partition, and still list it or a later one.
    pub(super) fn is_listed(&self, partition: i32) -> bool {
        self.leaders.contains_key(&partition)
    }

    /// Returns the partitions for messages without a key: those with a leader, or else all.
    pub fn keyless_partitions(&self) -> Vec<i32> {
        let with_leader = self.leaders.iter().filter(|(_, leader)| leader.is_some());
        let with_leader = Vec::from_iter(with_leader.map(|(partition, _)| *partition));
        if with_leader.is_empty() {
            self.partitions()
        } else {
            with_leader
        }
    }

    /// Returns the message format of the oldest leader. `None` before the first response to [`send`](Self::send).
    pub(super) fn message_format(&self) -> Option<MessageFormat> {
        self.format
    }

    /// Requests the message format of the first broker that responds.
    pub fn request_message_format(&self) -> Result<MessageFormat, Error> {
        // Any broker will do, so that a dead leader does not fail a run that could wait for the election.
        let mut result = Err(Error::partial_metadata(slice::from_ref(&self.topic)));
        for broker in self.cluster.topic_metadata(&self.topic)?.brokers {
            result = self.cluster.connection(broker.address).message_format();
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Returns how long a quota would delay [`send`](Self::send). `None` if it would not.
    pub(super) fn throttle_time(&self) -> Option<Duration> {
        self.throttled_until?.checked_duration_since(sync::now())
    }

    /// Returns whether the metadata is too old, or a request has failed since.
    ///
    /// Only a producer that `has_keyless` messages avoids partitions without a leader, and needs to notice their
    /// return.
    pub(super) fn is_stale(&self, has_keyless: bool) -> bool {
        let avoids_some = has_keyless && self.leaders.values().any(Option::is_none);
        let omits_last = self.leaders.len() < self.keys.numbers().len();
        let max_age = if avoids_some || omits_last {
            self.max_age.min(INCOMPLETE_MAX_AGE)
        } else {
            self.max_age
        };
        self.refreshed
            .is_none_or(|then| sync::now() - then >= max_age)
    }

    /// Requests the leaders from two brokers. Keeps the known ones if that takes longer than `limit`.
    pub fn refresh(&mut self, limit: Duration) -> Result<(), Error> {
        let known = self.keys.numbers().len();
        let response = request_metadata(&self.cluster, &self.topic, known, limit);
        // Otherwise a request that outlasts `max_age` would precede every batch.
        self.refreshed = Some(sync::now());
        if let Some(response) = response {
            self.update_leaders(response?);
        }
        Ok(())
    }

    /// Sends each set once, to all leaders at the same time. Returns the partitions without an acknowledgement.
    ///
    /// If the connection broke, the broker may have appended the messages.
    pub fn send(
        &mut self,
        sets: BTreeMap<i32, MessageSet>,
        deadline: &mut SendDeadline,
    ) -> Vec<(i32, SendFailure)> {
        let mut failures = Vec::new();
        let mut requests: BTreeMap<BrokerAddress, Vec<ProducePartition>> = BTreeMap::new();
        for (partition, message_set) in sets {
            match self.leaders.get(&partition).cloned().flatten() {
                Some(leader) => requests.entry(leader).or_default().push(ProducePartition {
                    topic_partition: TopicPartition::new(self.topic.as_str(), partition),
                    message_set,
                }),
                None => {
                    let reason = format!("{}/{partition} has no leader", self.topic);
                    failures.push((partition, SendFailure::new(FailureKind::Temporary, reason)));
                }
            }
        }
        let calls = Vec::from_iter(
            requests
                .into_iter()
                .map(|(leader, sets)| self.begin_call(leader, sets)),
        );
        let mut replies = call_all(&calls, deadline);
        for call in calls {
            let reply = replies.remove(&call.leader).unwrap_or_else(|| {
                let (leader, timeout) = (&call.leader, deadline.timeout());
                let reason = format!("no acknowledgement from broker {leader} within {timeout:?}; check it and its replicas");
                Err(SendFailure::new(FailureKind::Lost, reason))
            });
            failures.extend(failures_in(&reply, &call));
            if let Ok((format, response)) = reply {
                self.format = Some(self.format.map_or(format, |oldest| oldest.min(format)));
                let throttle = response.throttle_time.unwrap_or_default();
                self.record_throttle(&call.leader, throttle);
                self.connections
                    .insert(call.leader, (call.connection, sync::now() + throttle));
            }
        }
        if failures.iter().any(|(_, it)| it.kind.is_retriable()) {
            self.refreshed = None;
        }
        failures
    }

    /// Takes the connection to `leader`. Only a response returns it, so a failed one is never used again.
    fn begin_call(
        &mut self,
        leader: BrokerAddress,
        partitions: Vec<ProducePartition>,
    ) -> LeaderCall {
        let (connection, was_idle) = match self.connections.remove(&leader) {
            Some((open, idle_since)) => (open, sync::now() >= idle_since + LONGEST_IDLE),
            None => (Arc::new(self.cluster.connection(leader.clone())), false),
        };
        LeaderCall {
            leader,
            connection,
            needs_test: was_idle && self.tests_idle_connections,
            partitions,
        }
    }

    /// Returns the error code of the topic, if it has one.
    fn update_leaders(&mut self, listing: TopicListing) -> Option<ErrorCode> {
        let full = listing.metadata;
        let stamp = TopicStamp::from(full.topic_ids.get(&self.topic).copied());
        let response = full;
        let brokers: HashMap<i32, BrokerAddress> = response
            .brokers
            .into_iter()
            .map(|broker| (broker.id, broker.address))
            .collect();
        let mut topics = response.topics.into_iter();
        let Some(topic) = topics.find(|topic| topic.topic == self.topic) else {
            return Some(ErrorCode::UnknownTopicOrPartition);
        };
        let live_brokers = Vec::from_iter(brokers.keys().copied());
        match listing.assignment {
            Some(replicas) => self.keys.on_assignment(replicas, stamp),
            None => self.keys.on_list(&topic, stamp, &live_brokers, sync::now()),
        }
        // A topic that is created again can have fewer partitions.
        if topic.error.is_none()
            && let Some(last) = topic.partitions.iter().map(|it| it.partition).max()
        {
            self.leaders.retain(|partition, _| *partition <= last);
            // Otherwise each former address of a broker would keep a socket.
            self.connections
                .retain(|address, _| brokers.values().any(|it| it == address));
        }
        for partition in topic.partitions {
            let leader = partition.leader.and_then(|id| brokers.get(&id).cloned());
            self.leaders.insert(partition.partition, leader);
        }
        topic.error
    }

    /// Reports the first throttle time.
    fn record_throttle(&mut self, leader: &BrokerAddress, time: Duration) {
        if time.is_zero() {
            return;
        }
        if self.throttled_until.is_none() {
            let client = &self.client_id;
            warn!(
                "broker {leader} throttles client {client} for {time:?}; to write faster, raise its quota with kafka-configs"
            );
        }
        self.throttled_until = self.throttled_until.max(Some(sync::now() + time));
    }
}

/// Returns the partitions of `call` that `reply` does not acknowledge.
fn failures_in(reply: &LeaderReply, call: &LeaderCall) -> Vec<(i32, SendFailure)> {
    let results = reply.iter().flat_map(|(_, response)| &response.partitions);
    let codes: HashMap<_, _> = results.map(|it| (&it.topic_partition, it.error)).collect();
    let mut failures = Vec::new();
    for partition in call.partitions.iter().map(|it| &it.topic_partition) {
        let failure = match (reply, codes.get(partition)) {
            (Ok(_), Some(None)) => continue,
            (Ok(_), Some(Some(code))) => SendFailure::of_code(&call.leader, partition, *code),
            (Ok(_), None) => {
                let reason = format!("broker {} did not respond for {partition}", call.leader);
                SendFailure::new(FailureKind::Temporary, reason)
            }
            (Err(failure), _) => failure.clone(),
        };
        failures.push((partition.partition(), failure));
    }
    failures
}
