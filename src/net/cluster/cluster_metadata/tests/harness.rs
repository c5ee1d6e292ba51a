//! The setup that these tests share.

use super::*;
use crate::net::ConnectionPool;

pub(super) const LONG: Duration = Duration::from_secs(20);
pub(super) const SHORT: Duration = Duration::from_millis(200);

/// A replacement for ZooKeeper.
pub(super) struct Directory {
    pub(super) brokers: Mutex<Vec<Broker>>,
    /// The version of all registrations. `None` if they are unreadable.
    pub(super) registration: Mutex<Option<i32>>,
    /// The existing topics. `None` if all exist.
    pub(super) topics: Mutex<Option<HashSet<String>>>,
    pub(super) is_lost: AtomicBool,
    pub(super) is_deleting: AtomicBool,
    /// The stored leader of all partitions. `None` if it is unreadable.
    pub(super) leader: Mutex<Option<i32>>,
    /// A read of the leaders fails if its timeout is shorter. No time passes.
    pub(super) leader_delay: Mutex<Duration>,
    pub(super) leader_reads: AtomicUsize,
    connections: ConnectionPool,
}

impl Directory {
    pub(super) fn of(brokers: Vec<Broker>) -> Arc<Self> {
        Arc::new(Self {
            brokers: Mutex::new(brokers),
            registration: Mutex::new(Some(1)),
            topics: Mutex::new(None),
            is_lost: AtomicBool::new(false),
            is_deleting: AtomicBool::new(false),
            leader: Mutex::new(None),
            leader_delay: Mutex::default(),
            leader_reads: AtomicUsize::new(0),
            connections: ConnectionPool::default(),
        })
    }
}

impl BrokerDirectory for Directory {
    fn brokers(&self, _stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let brokers = self.brokers.lock().clone();
        Ok(match *self.registration.lock() {
            Some(version) => RegisteredBrokers::in_version(version, brokers),
            None => RegisteredBrokers {
                brokers,
                ..RegisteredBrokers::default()
            },
        })
    }

    fn connections(&self) -> ConnectionPool {
        self.connections.clone()
    }

    fn existing_topics(&self, topics: &[String], _stop: &StopSignal) -> Result<Vec<String>, Error> {
        if self.is_lost.load(Ordering::SeqCst) {
            return Err(Error::SessionExpired);
        }
        let known = self.topics.lock();
        let exists = |topic: &&String| known.as_ref().is_none_or(|known| known.contains(*topic));
        Ok(topics.iter().filter(exists).cloned().collect())
    }

    fn leaders(
        &self,
        partitions: &[TopicPartition],
        timeout: Option<Duration>,
        _stop: &StopSignal,
    ) -> BTreeMap<TopicPartition, Result<i32, Error>> {
        self.leader_reads.fetch_add(1, Ordering::SeqCst);
        let is_late = timeout.is_some_and(|it| it < *self.leader_delay.lock());
        if is_late || self.is_lost.load(Ordering::SeqCst) {
            let failure = |it: &TopicPartition| (it.clone(), Err(Error::SessionExpired));
            return partitions.iter().map(failure).collect();
        }
        let leader = *self.leader.lock();
        partitions
            .iter()
            .filter_map(|it| Some((it.clone(), Ok(leader?))))
            .collect()
    }

    fn is_deleting(&self, _topics: &[String], _stop: &StopSignal) -> Result<bool, Error> {
        Ok(self.is_deleting.load(Ordering::SeqCst))
    }
}

pub(super) fn options() -> ClusterMetadataOptions {
    ClusterMetadataOptions {
        connection: SimpleConsumerOptions {
            client_id: String::from("test-client"),
            socket_timeout: LONG,
            ..SimpleConsumerOptions::default()
        },
        backoff: Duration::ZERO,
        max_age: LONG,
    }
}

pub(super) fn metadata_of(directory: &Arc<Directory>) -> ClusterMetadata {
    ClusterMetadata::new(Arc::<Directory>::clone(directory), options())
}

/// A stopper that is never stopped.
pub(super) fn never() -> Stopper {
    Stopper::new()
}

pub(super) fn names(topics: &[&str]) -> Vec<String> {
    topics.iter().map(|topic| String::from(*topic)).collect()
}

/// Partition 0 of each topic.
pub(super) fn firsts(topics: &[&str]) -> Vec<TopicPartition> {
    let topics = topics.iter().copied();
    topics.map(|topic| TopicPartition::new(topic, 0)).collect()
}

pub(super) fn somewhere(id: i32) -> Broker {
    Broker {
        id,
        address: BrokerAddress::new(format!("host{id}"), 9092),
    }
}

pub(super) fn partition(
    number: i32,
    leader: Option<i32>,
    error: Option<ErrorCode>,
) -> PartitionMetadata {
    PartitionMetadata {
        error,
        partition: number,
        leader,
        replicas: vec![1, 2],
        isr: vec![1],
        offline_replicas: Vec::new(),
    }
}

pub(super) fn topic(name: &str, partitions: Vec<PartitionMetadata>) -> TopicMetadata {
    TopicMetadata {
        error: None,
        topic: String::from(name),
        is_internal: false,
        partitions,
    }
}

pub(super) fn bad_topic(name: &str, code: ErrorCode) -> TopicMetadata {
    TopicMetadata {
        error: Some(code),
        topic: String::from(name),
        is_internal: false,
        partitions: Vec::new(),
    }
}

/// Returns brokers 1 and 2, each of which leads one partition of each topic.
pub(super) fn healthy(request: MetadataRequest) -> MetadataResponse {
    let topics = request.topics.iter().flatten().map(|name| {
        let partitions = vec![partition(0, Some(1), None), partition(1, Some(2), None)];
        topic(name, partitions)
    });
    MetadataResponse {
        brokers: vec![somewhere(1), somewhere(2)],
        topics: topics.collect(),
        ..MetadataResponse::default()
    }
}

/// Starts a broker that sends these responses in order, ignoring the requests.
pub(super) fn replaying(responses: Vec<MetadataResponse>) -> FakeBroker {
    FakeBroker::handling::<MetadataRequest>(move |received, stream| {
        received.send(stream, &responses[received.before]);
        Then::Continue
    })
}

pub(super) fn id_of_leader(view: &ClusterView, topic: &str, partition: i32) -> Option<i32> {
    view.leader(&TopicPartition::new(topic, partition))
        .map(|broker| broker.id)
}
