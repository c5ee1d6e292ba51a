//! Requests to leaders and coordinators.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cluster::TopicPartition;
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::error::Error;
use crate::net::{
    BrokerDirectory, CallEnd, ClusterMetadata, ClusterMetadataOptions, Confirmation,
    CoordinatorOptions, FoundOffsets, LeaderRequests, OffsetChannel, OffsetLookup, SimpleConsumer,
    SimpleConsumerOptions,
};
use crate::protocol::OffsetTime;
use crate::protocol::group::list_groups::ListedGroup;
use crate::thread::Stopper;

/// The brokers and the offset range of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLog {
    /// The id of the leader. `None` if there is none.
    pub leader: Option<i32>,
    /// The ids of the replicas.
    pub replicas: Vec<i32>,
    /// The ids of the in-sync replicas.
    pub isr: Vec<i32>,
    /// The offset of the oldest message. `None` without a response from the leader.
    pub start: Option<i64>,
    /// The offset after the newest message. `None` without a response from the leader.
    pub end: Option<i64>,
}

/// The brokers of the configured cluster.
pub(super) struct Brokers {
    pub(super) config: Arc<ConsumerConfig>,
    directory: Arc<dyn BrokerDirectory>,
    metadata: ClusterMetadata,
    stopper: Stopper,
}

/// The partitions and the live brokers of one metadata response.
#[derive(Default)]
pub(super) struct Topology {
    pub(super) logs: BTreeMap<TopicPartition, PartitionLog>,
    pub(super) clients: BTreeMap<i32, Arc<SimpleConsumer>>,
    /// The groups of all coordinators, once the search for a group has needed them.
    pub(super) groups: OnceCell<BTreeMap<String, ListedGroup>>,
}

impl Brokers {
    pub(super) fn new(config: Arc<ConsumerConfig>, directory: Arc<dyn BrokerDirectory>) -> Self {
        let metadata =
            ClusterMetadata::new(Arc::clone(&directory), ClusterMetadataOptions::of(&config));
        Self {
            config,
            directory,
            metadata,
            stopper: Stopper::new(),
        }
    }

    /// Fails if every broker rejects the TLS handshake or the login.
    pub(super) fn check_security(&self) -> Result<(), Error> {
        self.metadata.check_security(&self.stopper.signal())
    }

    /// Replaces [`Error::UnknownTopic`] by [`Error::TopicDenied`] if an ACL hides the topic.
    pub(super) fn or_denied(&self, error: Error) -> Error {
        self.metadata.or_denied(error, &self.stopper.signal())
    }

    pub(super) fn topology(&self) -> Result<Topology, Error> {
        self.topology_with(Confirmation::IfReachable)
    }

    /// As [`topology`](Self::topology), but fails while the other brokers are silent.
    pub(super) fn confirmed_topology(&self) -> Result<Topology, Error> {
        self.topology_with(Confirmation::Required)
    }

    /// Requests all topics, because a request by name can create one.
    fn topology_with(&self, confirmation: Confirmation) -> Result<Topology, Error> {
        let stop = self.stopper.signal();
        let response = self.metadata.all_topics(confirmation, &stop)?;
        let mut topology = Topology::default();
        for broker in response.brokers {
            let options = SimpleConsumerOptions {
                broker_version: self.directory.version_of(broker.id, &stop)?,
                ..SimpleConsumerOptions::of(&self.config)
            };
            let client = SimpleConsumer::new(broker.address, options)?;
            let client = client.within(self.directory.identity());
            topology.clients.insert(broker.id, Arc::new(client));
        }
        for topic in response.topics {
            for it in topic.partitions {
                let log = PartitionLog {
                    leader: it.leader,
                    replicas: it.replicas,
                    isr: it.isr,
                    start: None,
                    end: None,
                };
                topology
                    .logs
                    .insert(TopicPartition::new(&*topic.topic, it.partition), log);
            }
        }
        Ok(topology)
    }

    pub(super) fn offsets_at(&self, time: i64, topology: &Topology) -> Result<FoundOffsets, Error> {
        let times = topology
            .logs
            .keys()
            .map(|it| (it.clone(), OffsetTime::Timestamp(time)));
        LeaderRequests::new(&self.metadata, &self.config, &self.stopper.signal())
            .starts(&times.collect(), self.config.isolation_level())?
            .into_complete()
    }

    /// Sets the start and end of all logs that have a leader. Returns the failures.
    pub(super) fn set_ends(&self, topology: &mut Topology) -> Vec<Error> {
        let led = topology.logs.iter().filter(|(_, it)| it.leader.is_some());
        let led = Vec::from_iter(led.map(|(name, _)| name.clone()));
        let stop = self.stopper.signal();
        let requests = LeaderRequests::new(&self.metadata, &self.config, &stop);
        let ranges = match requests.ranges(&led, IsolationLevel::default()) {
            Ok(ranges) => ranges,
            Err(error) => return vec![error],
        };
        for (name, log) in &mut topology.logs {
            (log.start, log.end) = ranges.found.get(name).map(|it| (it.start, it.end)).unzip();
        }
        ranges.failed.into_iter().map(|(_, error)| error).collect()
    }

    /// Returns those of `partitions` for which an open transaction holds an offset of `group`.
    pub(super) fn pending_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<Vec<TopicPartition>, Error> {
        let results = self.with_coordinator(group, |channel, end| {
            channel.fetch_with_origins(partitions, true, end)
        })?;
        let errors = results.iter().filter_map(|it| it.as_ref().err());
        Ok(errors.filter_map(Error::pending_offset).cloned().collect())
    }

    /// Runs `call` with the group's coordinator, and again while that moves or loads its offsets.
    pub(super) fn with_coordinator<T>(
        &self,
        group: &str,
        mut call: impl FnMut(&OffsetChannel, &CallEnd) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let options = CoordinatorOptions {
            group: group.to_owned(),
            rounds: 1,
            ..CoordinatorOptions::of(&self.config)
        };
        let channel = OffsetChannel::new(Arc::clone(&self.directory), options);
        let end = CallEnd::at(&self.stopper.signal());
        self.retry(|| call(&channel, &end).inspect_err(|_| channel.forget()))
    }

    /// Repeats `call` after retriable errors, as often as a commit.
    pub(super) fn retry<T>(&self, mut call: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        for _ in 1..self.config.commit_attempts() {
            match call() {
                Err(error) if error.is_retriable() => log::debug!("retrying: {}", error.chain()),
                result => return result,
            }
            self.stopper
                .signal()
                .pause(self.config.offsets_channel_backoff());
        }
        call()
    }
}

impl Topology {
    pub(super) fn topics(&self) -> Vec<String> {
        let mut topics: Vec<&str> = self.logs.keys().map(TopicPartition::topic).collect();
        topics.dedup();
        topics.into_iter().map(str::to_owned).collect()
    }

    pub(super) fn partitions(&self, topic: &str) -> Vec<TopicPartition> {
        let range = TopicPartition::new(topic, 0)..=TopicPartition::new(topic, i32::MAX);
        self.logs.range(range).map(|(it, _)| it.clone()).collect()
    }

    /// Returns a copy with only these partitions, which shares the connections.
    pub(super) fn only(&self, partitions: &BTreeSet<TopicPartition>) -> Self {
        let log = |name: &TopicPartition| Some((name.clone(), self.logs.get(name)?.clone()));
        Self {
            logs: partitions.iter().filter_map(log).collect(),
            clients: self.clients.clone(),
            groups: OnceCell::new(),
        }
    }

    /// Returns whether a leader knows only the times of whole segments.
    pub(super) fn lacks_timestamps(&self) -> bool {
        self.clients.iter().any(|(id, client)| {
            let led = self.logs.iter().filter(|(_, it)| it.leader == Some(*id));
            OffsetLookup::new(client, IsolationLevel::default())
                .lacks_timestamps(led.map(|(name, _)| name))
        })
    }
}
