//! Requests to leaders and coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::admin::concurrent::map_concurrently;
use crate::admin::group_list::GroupList;
use crate::admin::outages::{Outages, is_silence};
use crate::cluster::{Broker, LogOrigin, OFFSETS_TOPIC, TopicId, TopicPartition, topic_names};
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::coordination::{TopicRegistry, check_topic};
use crate::error::Error;
use crate::net::{
    BootstrapDirectory, BrokerDirectory, CallEnd, ClusterMetadata, ClusterMetadataOptions,
    Confirmation, CoordinatorOptions, FoundOffsets, LeaderRequests, OffsetChannel,
    PartitionResults, SimpleConsumer, SimpleConsumerOptions, TimeBound,
};
use crate::protocol::{FetchedOffset, FindCoordinatorRequest, OffsetTime, Request};
use crate::sync;
use crate::thread::Stopper;
use crate::topics::TopicStamp;

/// The brokers and the offset range of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionLog {
    /// The id of the leader. `None` if there is none.
    pub leader: Option<i32>,
    /// The ids of the replicas. Before Kafka 0.11, dead ones are missing unless ZooKeeper provides them.
    pub replicas: Vec<i32>,
    /// The ids of the in-sync replicas. Before Kafka 0.9, they can be outdated.
    pub isr: Vec<i32>,
    /// The offset of the oldest message. `None` without a response from the leader.
    pub start: Option<i64>,
    /// The offset after the newest message. `None` without a response from the leader.
    pub end: Option<i64>,
}

pub(super) struct Brokers {
    pub(super) config: Arc<ConsumerConfig>,
    directory: Arc<dyn BrokerDirectory>,
    metadata: ClusterMetadata,
    outages: Mutex<Outages>,
    /// Whether we have found the coordinator of any group, which proves that the offsets topic exists.
    has_found_coordinator: AtomicBool,
    stopper: Stopper,
}

/// The partitions and the live brokers of one metadata response.
#[derive(Default)]
pub(super) struct Topology {
    pub(super) logs: BTreeMap<TopicPartition, PartitionLog>,
    /// The partitions whose lists of replicas may lack dead brokers.
    partly_listed: BTreeSet<TopicPartition>,
    /// The partitions whose leaders only one of several old brokers has named.
    unproven: BTreeSet<TopicPartition>,
    pub(super) brokers: Vec<Broker>,
    /// The groups of all coordinators, once the search for a group has needed them. Locked during that request.
    pub(super) groups: sync::Mutex<Option<Arc<GroupList>>>,
}

impl Brokers {
    pub(super) fn new(config: Arc<ConsumerConfig>, directory: Arc<dyn BrokerDirectory>) -> Self {
        let metadata =
            ClusterMetadata::new(Arc::clone(&directory), ClusterMetadataOptions::of(&config));
        Self {
            config,
            directory,
            metadata,
            outages: Mutex::default(),
            has_found_coordinator: AtomicBool::new(false),
            stopper: Stopper::new(),
        }
    }

    /// Fails if every broker rejects the TLS handshake or the login.
    pub(super) fn check_security(&self) -> Result<(), Error> {
        self.metadata.check_security(&self.stopper.signal())
    }

    /// Fails unless the bootstrap servers can coordinate groups, and learns the id of their cluster.
    ///
    /// Brokers before 0.10.1 had no id. Without one, requests would keep the versions of 0.8, which have no groups.
    pub(super) fn check_upgraded(&self) -> Result<(), Error> {
        let id = BootstrapDirectory::connect(&self.config)?.identity().id();
        self.directory.identity().learn(id.as_deref());
        Ok(())
    }

    /// See [`BrokerDirectory::report_if_empty`].
    pub(super) fn report_if_empty(&self) {
        self.directory.report_if_empty(&self.stopper.signal());
    }

    /// Replaces [`Error::UnknownTopic`] by [`Error::TopicDenied`] if an ACL hides the topic.
    pub(super) fn or_denied(&self, error: Error) -> Error {
        self.metadata.or_denied(error, &self.stopper.signal())
    }

    /// Returns the `topics` that an ACL hides.
    pub(super) fn denied(&self, topics: &[String]) -> Result<Vec<String>, Error> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        self.metadata.denied(topics, &self.stopper.signal())
    }

    /// Fails if an ACL hides one of `topics`, and with it the offsets that brokers store for it.
    pub(super) fn check_visible(&self, topics: &[String]) -> Result<(), Error> {
        let (denied, nearest) = (self.denied(topics)?.pop(), None);
        denied.map_or(Ok(()), |topic| Err(Error::TopicDenied { topic, nearest }))
    }

    /// Whether the note of a `stored` offset names another topic id than the last topology.
    pub(super) fn is_outdated(&self, stored: &FetchedOffset) -> bool {
        let (text, cluster) = (stored.metadata.as_deref(), self.cluster_id());
        let origin = LogOrigin::of_commit(None, text.unwrap_or_default(), cluster.as_deref());
        let id = self.topic_id(stored.topic_partition.topic());
        TopicStamp::differ(origin.topic_id, id)
    }

    pub(super) fn cluster_id(&self) -> Option<String> {
        self.directory.identity().id()
    }

    /// Returns the id of `topic` in the last topology.
    pub(super) fn topic_id(&self, topic: &str) -> Option<TopicId> {
        self.metadata.view().topic(topic)?.id
    }

    pub(super) fn topology(&self) -> Result<Topology, Error> {
        self.topology_with(Confirmation::IfReachable)
    }

    /// As [`topology`](Self::topology), but fails while the other brokers are silent.
    ///
    /// A cluster can have thousands of state nodes, so the caller must pass the partitions that it uses to
    /// [`prove_leaders`](Self::prove_leaders).
    pub(super) fn confirmed_topology(&self) -> Result<Topology, Error> {
        self.topology_with(Confirmation::Required)
    }

    /// Requests all topics, because a request by name can create one.
    fn topology_with(&self, confirmation: Confirmation) -> Result<Topology, Error> {
        let stop = self.stopper.signal();
        let response = self.metadata.all_topics(confirmation, &stop);
        let (response, unproven) = response.inspect_err(|_| self.report_if_empty())?;
        let mut topology = Topology::default();
        topology.unproven.extend(unproven);
        topology.brokers = response.brokers;
        topology.brokers.sort_by_key(|it| it.id);
        // Before Kafka 0.11 we request version 0, which has no cluster id. That version omits dead replicas, and
        // reports an error for their partitions.
        let omits_dead_replicas = response.cluster_id.is_none();
        for topic in response.topics {
            for it in topic.partitions {
                let log = PartitionLog {
                    leader: it.leader,
                    replicas: it.replicas,
                    isr: it.isr,
                    start: None,
                    end: None,
                };
                let partition = TopicPartition::new(&*topic.topic, it.partition);
                if omits_dead_replicas && it.error.is_some() {
                    topology.partly_listed.insert(partition.clone());
                }
                topology.logs.insert(partition, log);
            }
        }
        Ok(topology)
    }

    /// Lets ZooKeeper decide the unproven leaders of the `selected` partitions. Reads one node for each.
    ///
    /// The topology keeps the results, so that the plans of several groups do not read the same nodes again.
    pub(super) fn prove_leaders(
        &self,
        topology: &mut Topology,
        selected: &BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        let names = Vec::from_iter(&topology.unproven & selected);
        if names.is_empty() {
            return Ok(());
        }
        let stop = self.stopper.signal();
        let view = self.metadata.prove_leaders(&names, &stop)?;
        for name in &names {
            if let Some(log) = topology.logs.get_mut(name) {
                log.leader = view.leader(name).map(|it| it.id);
            }
            topology.unproven.remove(name);
        }
        Ok(())
    }

    /// Returns the offsets at `time`, for a reset of `group`.
    pub(super) fn offsets_at(
        &self,
        group: &str,
        time: i64,
        topology: &Topology,
    ) -> Result<FoundOffsets, Error> {
        let partitions = Vec::from_iter(topology.logs.keys().cloned());
        let times = partitions
            .iter()
            .map(|it| (it.clone(), OffsetTime::Timestamp(time)));
        let isolation = self.config.isolation_level();
        self.with_leaders(Some(group), &partitions, |leaders| {
            leaders.starts(&times.collect(), TimeBound::Start, isolation)
        })?
        .into_complete()
    }

    /// Sets the start and end of all logs that have a leader. Returns the failures.
    ///
    /// With `group`, all logs fail if one of their leaders is known to be silent.
    pub(super) fn set_ends(
        &self,
        group: Option<&str>,
        topology: &mut Topology,
    ) -> Vec<(Vec<TopicPartition>, Error)> {
        let led = topology.logs.iter().filter(|(_, it)| it.leader.is_some());
        let led = Vec::from_iter(led.map(|(name, _)| name.clone()));
        let ranges =
            self.with_leaders(group, &led, |it| it.ranges(&led, IsolationLevel::default()));
        let ranges = match ranges {
            Ok(ranges) => ranges,
            Err(error) => return vec![(led, error)],
        };
        for (name, log) in &mut topology.logs {
            (log.start, log.end) = ranges.found.get(name).map(|it| (it.start, it.end)).unzip();
        }
        ranges.failed
    }

    /// Runs `request` for `partitions`. A request for one `group` shares its [`Outages`] with other groups.
    fn with_leaders<T>(
        &self,
        group: Option<&str>,
        partitions: &[TopicPartition],
        request: impl FnOnce(LeaderRequests<'_>) -> Result<PartitionResults<T>, Error>,
    ) -> Result<PartitionResults<T>, Error> {
        let (began, view) = (sync::now(), self.metadata.view());
        for leader in BTreeSet::from_iter(partitions.iter().filter_map(|it| view.leader(it))) {
            self.check_outage(group, leader)?;
        }
        let stop = self.stopper.signal();
        let results = request(LeaderRequests::new(&self.metadata, &self.config, &stop))?;
        // The request can have found other leaders.
        let view = self.metadata.view();
        for leader in BTreeSet::from_iter(results.found.keys().filter_map(|it| view.leader(it))) {
            self.outages.lock().end(&leader.address);
        }
        for (_, error) in &results.failed {
            self.record_silence(group, error, began);
        }
        Ok(results)
    }

    /// Fails if another group than `group` has just waited in vain for `broker`.
    fn check_outage(&self, group: Option<&str>, broker: &Broker) -> Result<(), Error> {
        match group {
            Some(group) => self
                .outages
                .lock()
                .check(group, &broker.address, sync::now()),
            None => Ok(()),
        }
    }

    /// Ignores quick failures. The call had no backoff, so they must not cost other groups their retries.
    fn record_silence(&self, group: Option<&str>, error: &Error, began: Instant) {
        if let Some(group) = group
            && is_silence(error)
        {
            self.outages.lock().record(group, error, began, sync::now());
        }
    }

    /// Returns those of `partitions` for which an open transaction holds an offset of `group`.
    pub(super) fn pending_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<Vec<TopicPartition>, Error> {
        let results = self.with_coordinator(group, "DESCRIBE", |channel, end| {
            channel.fetch_with_origins(partitions, true, end)
        })?;
        let errors = results.iter().filter_map(|it| it.as_ref().err());
        Ok(errors.filter_map(Error::pending_offset).cloned().collect())
    }

    /// Requests the groups, and again while coordinators may be moving. Fails only without metadata.
    ///
    /// The search for one `group` shares its [`Outages`] with other groups.
    pub(super) fn list_groups(&self, group: Option<&str>) -> Result<GroupList, Error> {
        // Each further attempt would wait for a silent broker again.
        let deadline = sync::now() + self.config.socket_timeout();
        let may_end = |error: &Error| error.is_retriable() && !is_silence(error);
        self.repeat(
            || self.topology().map(|it| self.list_groups_once(group, &it)),
            |result| match result {
                Ok(list) => list.failures.iter().any(may_end) && sync::now() < deadline,
                Err(error) => error.is_retriable(),
            },
        )
    }

    fn list_groups_once(&self, group: Option<&str>, topology: &Topology) -> GroupList {
        let partitions = topology.partitions(OFFSETS_TOPIC).into_iter();
        let leaders = BTreeMap::from_iter(
            partitions.map(|it| (topology.logs.get(&it).and_then(|log| log.leader), it)),
        );
        let responses = map_concurrently(&topology.brokers, |broker| {
            self.check_outage(group, broker)?;
            let began = sync::now();
            let response = self.client(broker)?.list_groups();
            response.inspect_err(|error| self.record_silence(group, error, began))
        });
        GroupList::of(topology.brokers.iter().zip(responses), &leaders)
    }

    /// Returns a client that borrows a connection to `broker` until it is dropped.
    pub(super) fn client(&self, broker: &Broker) -> Result<SimpleConsumer, Error> {
        let stop = self.stopper.signal();
        let version = self.directory.version_of(broker.id, &stop)?;
        let options = SimpleConsumerOptions::of(&self.config).with_version(version);
        let channel = self
            .directory
            .connections()
            .lend(broker, options, &CallEnd::at(&stop));
        Ok(SimpleConsumer::over(channel))
    }

    /// Sends `requests` about groups to `broker` in one pipeline, without retries. Returns the responses in that order.
    pub(super) fn call_all<Q: Request>(
        &self,
        broker: &Broker,
        requests: &[Q],
    ) -> Result<Vec<Q::Response>, Error> {
        let stop = self.stopper.signal();
        let version = self.directory.version_of(broker.id, &stop)?;
        let options = CoordinatorOptions::of(&self.config)
            .connection
            .with_version(version);
        let (pool, end) = (self.directory.connections(), CallEnd::at(&stop));
        let responses = pool.call(broker, options, &end, |channel| channel.call_all(requests));
        responses.inspect_err(|error| debug!("{}", error.chain()))
    }

    /// Sorts `groups` by their coordinators, in one round trip. Omits each group for which that fails.
    pub(super) fn coordinators<'g>(
        &self,
        groups: &[&'g str],
        topology: &Topology,
    ) -> BTreeMap<Broker, Vec<&'g str>> {
        let requests = Vec::from_iter(groups.iter().map(|group| FindCoordinatorRequest {
            group: (*group).to_owned(),
        }));
        // A broker with an idle connection has responded recently.
        let pool = self.directory.connections();
        let source = topology.brokers.iter().min_by_key(|it| !pool.has_idle(it));
        let responses = source.and_then(|broker| self.call_all(broker, &requests).ok());
        let mut coordinators: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (group, response) in groups.iter().zip(responses.unwrap_or_default()) {
            if let (Some(broker), None) = (response.coordinator, response.error) {
                self.has_found_coordinator.store(true, Ordering::Relaxed);
                coordinators.entry(broker).or_default().push(*group);
            }
        }
        coordinators
    }

    pub(super) fn has_found_coordinator(&self) -> bool {
        self.has_found_coordinator.load(Ordering::Relaxed)
    }

    /// Runs `call` with the group's coordinator, and again while that moves or loads its offsets.
    ///
    /// If an ACL hides the group, the error names `right`.
    pub(super) fn with_coordinator<T>(
        &self,
        group: &str,
        right: &'static str,
        mut call: impl FnMut(&OffsetChannel, &CallEnd) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let options = CoordinatorOptions {
            group: group.to_owned(),
            right,
            rounds: 1,
            ..CoordinatorOptions::of(&self.config)
        };
        let channel = OffsetChannel::new(Arc::clone(&self.directory), options);
        let end = CallEnd::at(&self.stopper.signal());
        let began = sync::now();
        let is_known = |error: &Error| self.outages.lock().contains(group, error, sync::now());
        let mut attempt = || {
            if self.outages.lock().has_silent_broker(sync::now()) {
                channel.locate(&end)?;
                if let Some(coordinator) = channel.target() {
                    self.check_outage(Some(group), &coordinator)?;
                }
            }
            call(&channel, &end)
        };
        let result = self.repeat(
            || attempt().inspect_err(|_| channel.forget()),
            |result| {
                result
                    .as_ref()
                    .is_err_and(|it| it.is_retriable() && !is_known(it))
            },
        );
        match (&result, channel.target()) {
            (Err(error), _) => self.outages.lock().record(group, error, began, sync::now()),
            (Ok(_), Some(coordinator)) => self.outages.lock().end(&coordinator.address),
            (Ok(_), None) => {}
        }
        result.inspect(|_| self.has_found_coordinator.store(true, Ordering::Relaxed))
    }

    /// Repeats `call` while its result `may_improve`, at most as often as a commit.
    fn repeat<T>(&self, mut call: impl FnMut() -> T, may_improve: impl Fn(&T) -> bool) -> T {
        for _ in 1..self.config.commit_attempts() {
            let result = call();
            if !may_improve(&result) {
                return result;
            }
            self.stopper
                .signal()
                .wait(self.config.offsets_channel_backoff());
        }
        call()
    }
}

impl Topology {
    pub(super) fn topics(&self) -> Vec<String> {
        topic_names(self.logs.keys())
    }

    pub(super) fn partitions(&self, topic: &str) -> Vec<TopicPartition> {
        let range = TopicPartition::new(topic, 0)..=TopicPartition::new(topic, i32::MAX);
        self.logs.range(range).map(|(it, _)| it.clone()).collect()
    }

    /// Returns the `topics` that are missing or denied, once each. Skips names that no topic can have.
    pub(super) fn absent(&self, topics: impl IntoIterator<Item = String>) -> Vec<String> {
        let topics = BTreeSet::from_iter(topics).into_iter();
        topics
            .filter(|it| check_topic(it).is_ok() && self.partitions(it).is_empty())
            .collect()
    }

    /// Adds the replicas that an old broker has omitted. Keeps its list if the node of a topic is unreadable.
    pub(super) fn add_dead_replicas(&mut self, registry: &TopicRegistry) {
        let selected = self
            .logs
            .keys()
            .filter(|it| self.partly_listed.contains(it));
        let topics = topic_names(selected);
        if topics.is_empty() {
            return;
        }
        for (partition, replicas) in registry.replicas(&topics) {
            if let Some(log) = self.logs.get_mut(&partition) {
                log.replicas = replicas;
            }
        }
    }

    /// Returns a copy with only these partitions.
    pub(super) fn only(&self, partitions: &BTreeSet<TopicPartition>) -> Self {
        let log = |name: &TopicPartition| Some((name.clone(), self.logs.get(name)?.clone()));
        Self {
            logs: partitions.iter().filter_map(log).collect(),
            partly_listed: &self.partly_listed & partitions,
            unproven: &self.unproven & partitions,
            brokers: self.brokers.clone(),
            groups: sync::Mutex::default(),
        }
    }
}
