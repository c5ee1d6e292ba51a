//! The state that all brokers of a cluster share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::cluster::{Broker, BrokerAddress, OFFSETS_TOPIC, TopicPartition, java_hash};
use crate::embedded::access_right::DeniedRights;
use crate::embedded::broker::control::consumer_group::ConsumerGroup;
use crate::embedded::broker::control::group_age::GroupAge;
use crate::embedded::broker::log::append_rules::{AppendRules, AppendSource};
use crate::embedded::broker::log::partition::Partition;
use crate::embedded::broker_settings::BrokerSettings;
use crate::embedded::broker_version::{Behaviour, BrokerVersion};
use crate::embedded::faults::Api;
use crate::error::{Error, ErrorCode};
use crate::protocol::MessageFormat;
use crate::sync::{self, Condvar};
use crate::thread::StopSignal;

/// `offsets.topic.segment.bytes`
const OFFSETS_SEGMENT_BYTES: usize = 100 << 20;

const MAX_LOGGED_REQUESTS: usize = 10_000;

const MAX_UNSUPPORTED_REQUESTS: usize = 20;

/// Brokers, topics, and the logs of all replicas.
#[derive(Debug, Default)]
pub(crate) struct ClusterState {
    pub(crate) settings: BrokerSettings,
    pub(crate) brokers: BTreeMap<i32, BrokerState>,
    /// The partitions of each topic, in order.
    pub(crate) topics: BTreeMap<String, Vec<Partition>>,
    /// All brokers share the groups, so a new coordinator knows their members.
    pub(crate) groups: BTreeMap<String, ConsumerGroup>,
    /// By group. Unlike `groups`, it includes those without members.
    pub(crate) ages: BTreeMap<String, GroupAge>,
    pub(crate) denied: DeniedRights,
    /// The state of each isolated broker, by id. For the other brokers, it is not running.
    pub(crate) isolated: BTreeMap<i32, ClusterState>,
}

#[derive(Clone, Debug)]
pub(crate) struct BrokerState {
    pub(crate) address: BrokerAddress,
    /// The address that it registers and returns to clients.
    pub(crate) advertised: BrokerAddress,
    pub(crate) is_running: bool,
    /// Whether ZooKeeper and metadata list it. A killed broker stays registered until its session expires.
    pub(crate) is_registered: bool,
    /// Whether its replicas follow their leaders.
    pub(crate) is_replicating: bool,
    /// The version by which it registers and stores messages: that of the oldest broker at its start.
    pub(crate) protocol: BrokerVersion,
    pub(crate) incarnation: u64,
    /// Time when the ZooKeeper session of a killed broker expires.
    pub(crate) expiry: Option<Instant>,
}

impl ClusterState {
    /// Gives a running broker a copy of the state, which later changes do not reach.
    pub(crate) fn isolate(&mut self, broker: i32) {
        let mut copy = Self {
            settings: self.settings.clone(),
            brokers: self.brokers.clone(),
            topics: self.topics.clone(),
            groups: self.groups.clone(),
            denied: self.denied.clone(),
            ..Self::default()
        };
        for other in copy.brokers.values_mut() {
            other.is_replicating = false;
        }
        for partition in copy.topics.values_mut().flatten() {
            partition.isolate();
        }
        self.isolated.insert(broker, copy);
    }

    /// Returns the registered brokers, with the addresses for clients.
    pub(crate) fn registered(&self) -> Vec<Broker> {
        let registered = self.brokers.iter().filter(|(_, b)| b.is_registered);
        registered
            .map(|(id, broker)| Broker {
                id: *id,
                address: broker.advertised.clone(),
            })
            .collect()
    }

    /// Returns the Kafka version that the broker emulates towards clients.
    pub(crate) fn version(&self, broker: i32) -> BrokerVersion {
        let version = self.settings.versions.get(&broker).copied();
        version.unwrap_or_default()
    }

    pub(crate) fn behaviour(&self, broker: i32) -> &'static Behaviour {
        self.version(broker).behaviour()
    }

    /// Returns the version of the oldest broker.
    pub(crate) fn common_version(&self) -> BrokerVersion {
        let versions = self.settings.versions.values().copied();
        versions.min().unwrap_or_default()
    }

    /// Fails if a broker is older than `least`, the first version with `feature`.
    pub(crate) fn check_version(&self, least: BrokerVersion, feature: &str) -> Result<(), Error> {
        let version = self.common_version();
        if version >= least {
            return Ok(());
        }
        let reason = format!("Kafka {version} has no {feature}; use BrokerVersion::{least:?}");
        Err(Error::invalid_argument("version", reason))
    }

    pub(crate) fn message_format(&self, broker: i32) -> MessageFormat {
        let broker = self.brokers.get(&broker);
        let protocol = broker.map(|broker| broker.protocol).unwrap_or_default();
        let latest = protocol.behaviour().message_format;
        latest.min(self.settings.message_format.unwrap_or(latest))
    }

    /// Returns the rules by which a broker stores sets at the time `now`, in milliseconds since 1970.
    pub(crate) fn append_rules(&self, broker: i32, source: AppendSource, now: i64) -> AppendRules {
        let behaviour = self.behaviour(broker);
        let format = self.message_format(broker);
        let stamps = self.settings.has_log_append_time && format > MessageFormat::V0;
        AppendRules {
            max_bytes: self.settings.message_max_bytes,
            format,
            newest_format: behaviour.message_format,
            has_zstd: behaviour.has_zstd,
            is_before_0_10: behaviour.flattens_produced_sets,
            log_append_time: stamps.then_some(now),
            source,
        }
    }

    /// Returns the segment size of a topic. As in Kafka, the offsets topic has its own.
    pub(crate) fn segment_bytes(&self, topic: &str) -> usize {
        if topic == OFFSETS_TOPIC {
            OFFSETS_SEGMENT_BYTES
        } else {
            self.settings.log_segment_bytes
        }
    }

    pub(crate) fn is_registered(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|b| b.is_registered)
    }

    pub(crate) fn is_running(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|b| b.is_running)
    }

    /// Returns whether a broker serves clients, even if it is isolated.
    pub(crate) fn is_alive(&self, broker: i32) -> bool {
        self.is_running(broker) || self.isolated.contains_key(&broker)
    }

    pub(crate) fn partition(&self, tp: &TopicPartition) -> Option<&Partition> {
        let number = usize::try_from(tp.partition()).ok()?;
        self.topics.get(tp.topic())?.get(number)
    }

    /// Returns the partition, or the error code for a missing one.
    pub(crate) fn known(&self, tp: &TopicPartition) -> Result<&Partition, ErrorCode> {
        self.partition(tp).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &Partition)> {
        self.topics.iter().flat_map(|(topic, partitions)| {
            let numbered = (0..).zip(partitions);
            numbered.map(|(number, it)| (TopicPartition::new(topic.as_str(), number), it))
        })
    }

    /// Changes and saves a partition, if it exists.
    ///
    /// The second argument of `change` returns whether a broker is running and replicating.
    pub(crate) fn change_partition<T>(
        &mut self,
        tp: &TopicPartition,
        change: impl FnOnce(&mut Partition, &dyn Fn(i32) -> bool) -> T,
    ) -> Option<T> {
        let number = usize::try_from(tp.partition()).ok()?;
        let partition = self.topics.get_mut(tp.topic())?.get_mut(number)?;
        let changed = change(partition, &|id| keeps_up(&self.brokers, id));
        save(partition, tp);
        Some(changed)
    }

    /// Calls `change` for every partition, and returns those for which it returned `true`.
    pub(crate) fn change_all(
        &mut self,
        mut change: impl FnMut(&mut Partition, &dyn Fn(i32) -> bool) -> bool,
    ) -> Vec<TopicPartition> {
        let mut changed = Vec::new();
        for (topic, partitions) in &mut self.topics {
            for (partition, number) in partitions.iter_mut().zip(0..) {
                let tp = TopicPartition::new(topic.as_str(), number);
                let has_changed = change(partition, &|id| keeps_up(&self.brokers, id));
                save(partition, &tp);
                if has_changed {
                    changed.push(tp);
                }
            }
        }
        changed
    }

    /// Applies the timeouts of all groups, and returns whether one has changed.
    fn tick_groups(&mut self) -> bool {
        let mut has_changed = false;
        let mut groups = std::mem::take(&mut self.groups);
        for (name, group) in &mut groups {
            let term = self
                .partition(&partition_of(self, name))
                .filter(|it| it.leader.is_some_and(|leader| self.is_running(leader)))
                .map(Partition::term)
                .filter(|(_, since)| sync::now() - *since >= self.settings.offsets_load_time);
            has_changed |= group.tick(term.map(|(term, _)| term), sync::now());
        }
        groups.retain(|_, group| !group.is_unused());
        self.groups = groups;
        for copy in self.isolated.values_mut() {
            has_changed |= copy.tick_groups();
        }
        has_changed
    }

    /// Deletes old segments, except those of committed offsets.
    pub(crate) fn retain(&mut self, min_bytes: Option<usize>, oldest: Option<SystemTime>) {
        let topics = self.topics.iter_mut();
        for (topic, partitions) in topics.filter(|(topic, _)| *topic != OFFSETS_TOPIC) {
            for (partition, number) in partitions.iter_mut().zip(0..) {
                partition.retain(min_bytes, oldest);
                save(partition, &TopicPartition::new(topic.as_str(), number));
            }
        }
    }
}

/// Returns the partition of the offsets topic whose leader coordinates `group`.
///
/// In Kafka 0.10.2: `GroupMetadataManager.partitionFor`.
#[doc(alias = "GroupMetadataManager.partitionFor")]
pub(crate) fn partition_of(state: &ClusterState, group: &str) -> TopicPartition {
    let partitions = state.topics.get(OFFSETS_TOPIC).map_or(1, Vec::len).max(1);
    let partitions = u32::try_from(partitions).unwrap_or(u32::MAX);
    let partition = java_hash(group).checked_abs().unwrap_or(0).unsigned_abs() % partitions;
    TopicPartition::new(OFFSETS_TOPIC, i32::try_from(partition).unwrap_or(0))
}

pub(crate) fn missing_partition(tp: &TopicPartition) -> Error {
    Error::invalid_argument("partition", format!("{tp} does not exist"))
}

/// Saves a partition. After a failure, the next change tries again.
fn save(partition: &mut Partition, tp: &TopicPartition) {
    if let Err(error) = partition.save() {
        error!("cannot save {tp}: {error}");
    }
}

fn keeps_up(brokers: &BTreeMap<i32, BrokerState>, id: i32) -> bool {
    let broker = brokers.get(&id);
    broker.is_some_and(|broker| broker.is_running && broker.is_replicating)
}

/// The state under a lock, with a condition that is notified of each change.
#[derive(Debug, Default)]
pub(crate) struct SharedState {
    state: Mutex<ClusterState>,
    changed: Condvar,
    requests: Mutex<VecDeque<(Api, String)>>,
    unsupported: Mutex<BTreeSet<String>>,
}

impl SharedState {
    pub(crate) fn new(settings: BrokerSettings) -> Self {
        let shared = Self::default();
        shared.state.lock().settings = settings;
        shared
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&ClusterState) -> T) -> T {
        read(&self.state.lock())
    }

    /// Changes the state, and wakes all waiting threads.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut ClusterState) -> T) -> T {
        let changed = change(&mut self.state.lock());
        self.changed.notify_all();
        changed
    }

    /// Applies the timeouts of all groups. Wakes waiting threads only if a group has changed.
    pub(crate) fn tick_groups(&self) {
        if self.state.lock().tick_groups() {
            self.changed.notify_all();
        }
    }

    pub(crate) fn log_request(&self, api: Api, client_id: String) {
        let mut requests = self.requests.lock();
        if requests.len() == MAX_LOGGED_REQUESTS {
            requests.pop_front();
        }
        requests.push_back((api, client_id));
    }

    pub(crate) fn take_requests(&self) -> Vec<(Api, String)> {
        self.requests.lock().drain(..).collect()
    }

    pub(crate) fn log_unsupported(&self, request: &str) {
        let mut unsupported = self.unsupported.lock();
        if unsupported.len() < MAX_UNSUPPORTED_REQUESTS {
            unsupported.insert(request.to_owned());
        }
    }

    pub(crate) fn unsupported_requests(&self) -> Vec<String> {
        self.unsupported.lock().iter().cloned().collect()
    }

    /// Wakes all waiting threads, which then check their stop signals.
    pub(crate) fn wake(&self) {
        // Without the lock, a thread that has just checked its signal would miss the notification.
        drop(self.state.lock());
        self.changed.notify_all();
    }

    /// Calls `check` now and after each change of the state, until it returns `Ok`.
    ///
    /// After the timeout or the stop, the value of the last `Err` is the result.
    pub(crate) fn wait_for<T>(
        &self,
        timeout: Duration,
        stop: &StopSignal,
        mut check: impl FnMut(&ClusterState) -> Result<T, T>,
    ) -> T {
        let now = sync::now();
        let deadline = now.checked_add(timeout).unwrap_or(now);
        let mut state = self.state.lock();
        loop {
            let is_last = stop.is_stopped() || sync::now() >= deadline;
            match check(&state) {
                Ok(found) => return found,
                Err(unfinished) if is_last => return unfinished,
                Err(_) => self.changed.wait_until(&mut state, deadline),
            };
        }
    }
}
