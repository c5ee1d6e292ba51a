//! Finds the leaders of a topic for a producer.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::BrokerAddress;
use crate::config::{ConsumerConfig, GroupCoordination};
use crate::coordination::TopicRegistry;
use crate::error::Error;
use crate::net::{
    BootstrapDirectory, BrokerDirectory, ClusterMetadata, ClusterMetadataOptions, ConnectionPool,
    ForeignBroker, RegisteredBrokers, SimpleConsumerOptions, SyncProducer, SyncProducerOptions,
};
use crate::offsets::ZooKeeperDirectory;
use crate::protocol::MetadataResponse;
use crate::thread::{StopSignal, Stopper};
use crate::zk::ZkClient;

/// The longest wait for the node of a topic.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the leaders in one cluster, and creates producers for them.
///
/// A single [`SyncProducer`] trusts the broker at its address, even if that is cut off or belongs to another cluster.
///
/// ```no_run
/// use kafka_zk_consumer::ConsumerConfig;
/// use kafka_zk_consumer::admin::ClusterLeaders;
/// use kafka_zk_consumer::net::SyncProducerOptions;
///
/// let config = ConsumerConfig::from_properties_file("consumer.properties")?;
/// let leaders = ClusterLeaders::connect(&config, SyncProducerOptions::default())?;
/// for broker in leaders.topic_metadata("orders")?.brokers {
///     println!("{broker} accepts {:?}", leaders.producer(broker.address.clone())?.message_format()?);
/// }
/// # Ok::<(), kafka_zk_consumer::Error>(())
/// ```
pub struct ClusterLeaders {
    metadata: ClusterMetadata,
    options: SimpleConsumerOptions,
    zk: Option<Arc<ZkClient>>,
}

/// What the brokers and ZooKeeper report of one topic.
pub(crate) struct TopicListing {
    pub(crate) metadata: MetadataResponse,
    /// The replicas of each partition, even if the brokers omit it. `None` unless ZooKeeper has returned them.
    pub(crate) assignment: Option<BTreeMap<i32, Vec<i32>>>,
}

impl ClusterLeaders {
    /// Connects to the ZooKeeper or the bootstrap servers of `config`. Connections to brokers use `options`.
    ///
    /// # Errors
    ///
    /// As [`GroupAdmin::connect`](crate::admin::GroupAdmin::connect) and [`SyncProducer::new`].
    pub fn connect(config: &ConsumerConfig, options: SyncProducerOptions) -> Result<Self, Error> {
        Self::connect_with(config, options.checked()?)
    }

    /// As [`connect`](Self::connect), with options that need no check.
    pub(crate) fn connect_with(
        config: &ConsumerConfig,
        options: SimpleConsumerOptions,
    ) -> Result<Self, Error> {
        let mut session = None;
        let directory: Arc<dyn BrokerDirectory> = match config.group_coordination() {
            GroupCoordination::Kafka => {
                Arc::new(BootstrapDirectory::connect_with(config, &options, false)?)
            }
            GroupCoordination::ZooKeeper => {
                let (directory, zk) = ZooKeeperDirectory::connect(config)?;
                session = Some(Arc::clone(&zk));
                Arc::new(LastRegistered {
                    directory,
                    zk,
                    last: Mutex::default(),
                })
            }
        };
        let of_metadata = ClusterMetadataOptions {
            connection: options.clone(),
            ..ClusterMetadataOptions::of(config)
        };
        let metadata = ClusterMetadata::new(directory, of_metadata);
        Ok(Self {
            metadata,
            options,
            zk: session,
        })
    }

    /// Requests the metadata of `topic`, and confirms it with a second broker if one responds.
    ///
    /// A broker with `auto.create.topics.enable` creates a missing topic.
    ///
    /// # Errors
    ///
    /// [`Error::Metadata`] if no broker of the cluster responds. The response contains the topic's error.
    pub fn topic_metadata(&self, topic: &str) -> Result<MetadataResponse, Error> {
        let never = Stopper::new();
        let full = self
            .metadata
            .find_or_create(topic, 0, Duration::MAX, &never.signal())?;
        Ok(full)
    }

    /// As [`ClusterMetadata::find_or_create`], and also reads the topic's partitions from ZooKeeper.
    pub(crate) fn find_or_create(
        &self,
        topic: &str,
        known_partitions: usize,
        first_timeout: Duration,
        stop: &StopSignal,
    ) -> Result<TopicListing, Error> {
        let metadata =
            self.metadata
                .find_or_create(topic, known_partitions, first_timeout, stop)?;
        let assignment = self.assignment(topic, first_timeout, stop);
        Ok(TopicListing {
            metadata,
            assignment,
        })
    }

    /// Returns the replicas in the topic's node. A producer must work without ZooKeeper too, so a failure is no error.
    fn assignment(
        &self,
        topic: &str,
        timeout: Duration,
        stop: &StopSignal,
    ) -> Option<BTreeMap<i32, Vec<i32>>> {
        let zk = self.zk.as_ref()?;
        if !zk.is_connected() {
            return None;
        }
        let zk = zk
            .observing(stop)
            .with_timeout(timeout.min(ASSIGNMENT_TIMEOUT));
        let replicas = TopicRegistry::new(zk)
            .replicas(&[topic.to_owned()])
            .into_iter();
        let replicas = BTreeMap::from_iter(replicas.map(|(it, brokers)| (it.partition(), brokers)));
        (!replicas.is_empty()).then_some(replicas)
    }

    /// Creates an unconnected producer.
    ///
    /// From Kafka 0.10.1 on, its calls fail with [`Error::Broker`] while `address` leads to another cluster.
    ///
    /// # Errors
    ///
    /// As [`SyncProducer::new`].
    pub fn producer(&self, address: BrokerAddress) -> Result<SyncProducer, Error> {
        Ok(self.connection(address))
    }

    pub(crate) fn connection(&self, address: BrokerAddress) -> SyncProducer {
        SyncProducer::within(self.metadata.identity(), address, self.options.clone())
    }
}

impl fmt::Debug for ClusterLeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterLeaders").finish_non_exhaustive()
    }
}

/// The brokers in ZooKeeper, or without a connection those of the last read.
///
/// A producer owns nothing in ZooKeeper, so it must find a new leader without it too.
struct LastRegistered {
    directory: ZooKeeperDirectory,
    zk: Arc<ZkClient>,
    last: Mutex<Option<RegisteredBrokers>>,
}

impl BrokerDirectory for LastRegistered {
    fn brokers(&self, stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let last = self.last.lock().clone();
        match last {
            Some(last) if !self.zk.is_connected() => Ok(last),
            last => {
                let found = self.directory.brokers(stop).or_else(|it| last.ok_or(it))?;
                if found.brokers.is_empty() {
                    self.directory.report_if_empty(stop);
                }
                *self.last.lock() = Some(found.clone());
                Ok(found)
            }
        }
    }

    fn is_authoritative(&self) -> bool {
        self.zk.is_connected()
    }

    fn connections(&self) -> ConnectionPool {
        self.directory.connections()
    }

    fn follow_successor(&self, foreign: &[ForeignBroker], stop: &StopSignal) -> bool {
        self.zk.is_connected() && self.directory.follow_successor(foreign, stop)
    }

    fn existing_topics(&self, topics: &[String], stop: &StopSignal) -> Result<Vec<String>, Error> {
        self.directory.existing_topics(topics, stop)
    }
}
