//! Changes the topics and brokers of the embedded cluster, and keeps the ledger in step.

use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::{OFFSETS_TOPIC, TopicId, TopicPartition};
use crate::embedded::{AccessRight, BrokerVersion, ClusterBuilder, EmbeddedCluster};
use crate::tests::connector_checker::costs::Costs;
use crate::tests::connector_checker::history::{History, Outage};
use crate::tests::connector_checker::load::{DISTANCE, FETCH, Load, MESSAGE, Quota, THROTTLE};
use crate::tests::connector_checker::rules::Ledger;
use crate::tests::connector_checker::topics::{FOREIGN, Log, NAMES, number};
use crate::tests::simulator::{FOREVER, NetworkFault, Route, SimulatedCluster, network};
use crate::thread::Stopper;

/// No lock is held across a point where the thread can change.
pub(super) struct Servers {
    pub(super) cluster: SimulatedCluster,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    /// The route to the first address of the brokers' name.
    pub(super) first_address: Route,
    /// The properties with which a worker connects.
    pub(super) properties: Vec<(&'static str, String)>,
    /// One broker fails at a time, so that each partition keeps a replica.
    outage: Mutex<Option<(i32, Outage)>>,
    foreign: OnceLock<EmbeddedCluster>,
    builder: ClusterBuilder,
    brokers: i32,
    load: Option<Load>,
}

impl Servers {
    pub(super) fn start(history: &History) -> Self {
        let layout = history.layout;
        let addresses = network(|it| {
            (it.round_trip, it.limit) = (Duration::from_micros(layout.round_trip), layout.limit);
            it.link = history.load.and_then(|it| it.link);
            it.add_name("localhost", 1);
            it.add_name("kafka", layout.addresses)
        });
        let builder = EmbeddedCluster::builder()
            .version([BrokerVersion::V4_4, BrokerVersion::V2_3][usize::from(history.has_zookeeper)])
            .advertised_host_name("kafka")
            .group_initial_rebalance_delay(Duration::from_millis(100));
        #[cfg(feature = "security")]
        let builder = builder.listener(layout.protocol).user("alice", "secret");
        let cluster = SimulatedCluster::start(builder.clone().brokers(layout.brokers));
        if layout.is_far() {
            let round_trip = network(|it| it.round_trip);
            cluster.sessions.with(|it| it.round_trip = round_trip);
        }
        let replicas = vec![
            layout.coordinator,
            (layout.coordinator + 1) % layout.brokers,
        ];
        cluster
            .create_assigned_topic(OFFSETS_TOPIC, &[replicas])
            .unwrap();
        let (name, all) = (
            ["kafka", "localhost"][usize::from(layout.has_alias)],
            cluster.bootstrap(),
        );
        let properties = vec![if history.has_zookeeper {
            ("zookeeper.connect", cluster.connect_string())
        } else {
            (
                "bootstrap.servers",
                format!("{name}:{},{name}:{}", all[0].port, all[1].port),
            )
        }];
        #[cfg(feature = "security")]
        let properties = [properties, cluster.client_properties()].concat();
        // SCRAM needs one more round trip, and a lot of processor time.
        let is_plain = layout.protocol == crate::config::SecurityProtocol::SaslPlaintext;
        let mechanism = is_plain.then(|| ("sasl.mechanism", String::from("PLAIN")));
        let properties = properties.into_iter().chain(mechanism).collect();
        Self {
            cluster,
            ledger: Arc::new(Mutex::new(Ledger::new(history))),
            first_address: Route::ToAddress(addresses[0]),
            properties,
            outage: Mutex::default(),
            foreign: OnceLock::new(),
            builder,
            brokers: layout.brokers,
            load: history.load,
        }
    }

    pub(super) fn create(&self, name: &'static str, partitions: usize, messages: i64) {
        let created = if self.load.is_some_and(|it| it.has_one_leader) {
            self.cluster
                .create_assigned_topic(name, &vec![vec![0, 1]; partitions])
        } else {
            self.cluster.create_topic(name, id(partitions), 2)
        };
        if created.is_ok() {
            self.ledger.lock().topics.create(name, partitions, messages);
            (0..partitions).for_each(|it| self.write(name, it, messages));
        }
    }

    /// As in Kafka, a coordinator also deletes the offsets of the topic.
    pub(super) fn delete(&self, name: &str) {
        if self.cluster.delete_topic(name).is_ok() {
            self.ledger.lock().topics.find_mut(name).unwrap().is_deleted = true;
            let (mut stored, never) = (self.stored_partitions(), Stopper::new());
            stored.retain(|it| it.topic() == name);
            let coordinator = self.cluster.handler(self.leader(OFFSETS_TOPIC, 0));
            coordinator
                .delete_offsets("group", &stored, &never.signal())
                .unwrap();
        }
    }

    pub(super) fn add_partition(&self, name: &str, messages: i64) {
        let mut ledger = self.ledger.lock();
        if let Some(topic) = ledger.topics.find_mut(name) {
            let added = topic.logs.len();
            let is_added = topic.logs.iter().any(|it| it.stored.is_some());
            topic.logs.push(Log {
                is_added,
                ..Log::new(messages)
            });
            drop(ledger);
            self.cluster.add_partitions(name, id(added + 1)).unwrap();
            self.write(name, added, messages);
        }
    }

    pub(super) fn append(&self, name: &str, partition: usize) {
        let grown = self
            .ledger
            .lock()
            .topics
            .log_mut(name, partition)
            .map(|it| it.end += 1);
        if grown.is_some() {
            self.write(name, partition, 1);
        }
    }

    /// Moves the end of a log by one short message, while a worker reads a load.
    pub(super) fn append_short(&self, partition: &TopicPartition) {
        let mut ledger = self.ledger.lock();
        let offset = ledger.topics.log(partition).unwrap().end;
        ledger.costs.on_write(partition, offset);
        drop(ledger);
        self.append(partition.topic(), number(partition));
    }

    /// Writes the backlog of a load to each log.
    pub(super) fn fill(&self) {
        self.ledger.lock().costs = Costs::default();
        let topics = self.ledger.lock().topics.clone();
        for topic in topics.existing() {
            for partition in 0..topic.logs.len() {
                for size in self.load.unwrap().sizes(topic.name, partition) {
                    let mut ledger = self.ledger.lock();
                    let log = ledger.topics.log_mut(topic.name, partition).unwrap();
                    log.end += 1;
                    log.backlog_end = log.end;
                    drop(ledger);
                    let value = vec![u8::try_from(topic.index).unwrap(); size];
                    self.cluster
                        .produce(topic.name, id(partition), [value])
                        .unwrap();
                }
            }
        }
    }

    /// Sets the quota of all brokers.
    pub(super) fn set_quota(&self, quota: Option<Quota>) {
        let (mut rate, mut emptied) = (None, Vec::new());
        match quota {
            Some(Quota::Delaying) => {
                let bytes_per_second = 1000 * MESSAGE as u128 / THROTTLE.as_millis();
                rate = NonZeroU32::new(bytes_per_second.try_into().unwrap());
            }
            Some(Quota::Emptying(period)) => {
                emptied = vec![None; period - 1];
                emptied.push(Some(THROTTLE));
            }
            None => {}
        }
        for broker in 0..self.brokers {
            self.cluster.set_quota(broker, rate).unwrap();
            self.cluster.set_emptied_fetches(broker, &emptied);
        }
    }

    pub(super) fn set_excess(&self, messages: u32) {
        let bytes = (messages as usize * FETCH).try_into().unwrap();
        (0..self.brokers).for_each(|broker| self.cluster.set_fetch_excess(broker, bytes));
    }

    pub(super) fn move_away(&self, broker: i32) {
        let (route, fault) = (
            self.cluster.route_to(broker),
            NetworkFault::Distance(DISTANCE),
        );
        network(|it| it.disturb(route, fault, FOREVER));
    }

    pub(super) fn trim(&self, name: &str, partition: usize, count: i64) {
        if let Some(log) = self.ledger.lock().topics.log_mut(name, partition) {
            log.start = log.end.min(log.start + count);
            self.cluster
                .set_log_start(name, id(partition), log.start)
                .unwrap();
        }
    }

    pub(super) fn move_leader(&self, name: &str, partition: usize) {
        if let Some(it) = self.cluster.describe().partition(name, id(partition))
            && let Some(other) = it.isr.iter().find(|other| Some(**other) != it.leader)
        {
            self.cluster
                .move_leader(name, id(partition), *other)
                .unwrap();
        }
    }

    /// Starts the outage of a broker, and ends the previous one.
    pub(super) fn fail(&self, broker: i32, outage: Outage) {
        self.recover();
        *self.outage.lock() = Some((broker, outage));
        match outage {
            Outage::Stopped | Outage::Foreign => self.cluster.stop(broker).unwrap(),
            Outage::CutOff | Outage::Dead => self.cluster.set_isolated(broker, true).unwrap(),
            Outage::Unreachable | Outage::Holding => {}
        }
        let fault = match outage {
            Outage::Dead | Outage::Unreachable => NetworkFault::Silence,
            Outage::Foreign => NetworkFault::Redirect(self.foreign().bootstrap()[0].port),
            Outage::Stopped | Outage::CutOff | Outage::Holding => return,
        };
        network(|it| it.disturb(self.cluster.route_to(broker), fault, FOREVER));
    }

    /// Returns whether the partitions with a replica on `broker` skip a number in each topic.
    pub(super) fn skips_a_partition_of_each_topic(&self, broker: i32) -> bool {
        let skips_one = |listed: &Vec<bool>| listed.windows(2).any(|it| it == [false, true]);
        self.replicas_on(broker).iter().all(skips_one)
    }

    pub(super) fn has_replica_of_each_topic(&self, broker: i32) -> bool {
        self.replicas_on(broker).iter().all(|it| it.contains(&true))
    }

    /// Returns for each partition of each topic whether it has a replica on `broker`.
    fn replicas_on(&self, broker: i32) -> Vec<Vec<bool>> {
        let (cluster, topics) = (self.cluster.describe(), self.ledger.lock().topics.clone());
        Vec::from_iter(topics.existing().map(|topic| {
            let has_replica = |it| {
                let partition = cluster.partition(topic.name, id(it)).unwrap();
                partition.replicas.contains(&broker)
            };
            (0..topic.logs.len()).map(has_replica).collect()
        }))
    }

    pub(super) fn holds_fetches(&self, broker: i32) -> bool {
        *self.outage.lock() == Some((broker, Outage::Holding))
    }

    pub(super) fn recover(&self) {
        let Some((broker, outage)) = self.outage.lock().take() else {
            return;
        };
        network(|it| it.heal(self.cluster.route_to(broker)));
        match outage {
            Outage::Stopped | Outage::Foreign => self.cluster.restart(broker).unwrap(),
            Outage::CutOff | Outage::Dead => self.cluster.set_isolated(broker, false).unwrap(),
            Outage::Unreachable | Outage::Holding => {}
        }
    }

    pub(super) fn deny(&self, right: AccessRight, name: &'static str) {
        self.grant();
        self.ledger.lock().on_denial(name);
        self.cluster.set_denied(right, name, true);
    }

    pub(super) fn grant(&self) {
        let denied = self.ledger.lock().denied.clone();
        for name in denied {
            for right in [AccessRight::ReadTopic, AccessRight::DescribeTopic] {
                self.cluster.set_denied(right, name, false);
            }
        }
    }

    /// Returns the partitions whose leader the workers can reach, and the others. The offsets topic is one of them.
    pub(super) fn by_reach(&self) -> (Vec<TopicPartition>, Vec<TopicPartition>) {
        let failed = self.outage.lock().map(|it| it.0);
        let all = self
            .cluster
            .describe()
            .partitions
            .into_iter()
            .map(|it| it.topic_partition);
        all.partition(|partition| Some(self.leader(partition.topic(), number(partition))) != failed)
    }

    /// Lets `days` pass for the offsets. Returns whether the coordinator deletes some.
    pub(super) fn expires_after(&self, days: u64) -> bool {
        let before = self.stored_partitions();
        if !before.is_empty() {
            self.cluster
                .age_offsets(Duration::from_secs(days * 86_400))
                .unwrap();
        }
        self.stored_partitions() != before
    }

    pub(super) fn topic_id(&self, name: &str) -> Option<TopicId> {
        let view = self.cluster.handler(self.leader(OFFSETS_TOPIC, 0)).shared;
        view.read(|state| state.topics.get(name)?[0].topic_id)
    }

    fn stored_partitions(&self) -> Vec<TopicPartition> {
        let coordinator = self.cluster.handler(self.leader(OFFSETS_TOPIC, 0));
        coordinator.stored_partitions("group").unwrap()
    }

    fn leader(&self, name: &str, partition: usize) -> i32 {
        self.cluster
            .describe()
            .partition(name, id(partition))
            .unwrap()
            .leader
            .unwrap()
    }

    /// Writes each message as a batch, so that a log can lose some before the worker has them.
    fn write(&self, name: &str, partition: usize, count: i64) {
        let value = u8::try_from(self.ledger.lock().topics.find(name).unwrap().index).unwrap();
        for _ in 0..count {
            self.cluster
                .produce(name, id(partition), [[value]])
                .unwrap();
        }
    }

    /// Returns another cluster, with topics of the same names.
    fn foreign(&self) -> &EmbeddedCluster {
        self.foreign.get_or_init(|| {
            let foreign = self.builder.clone().start().unwrap();
            for name in NAMES {
                foreign.create_topic(name, 3, 1).unwrap();
                (0..3).for_each(|it| _ = foreign.produce(name, it, [[FOREIGN]; 9]).unwrap());
            }
            foreign
        })
    }
}

fn id(partition: usize) -> i32 {
    partition.try_into().unwrap()
}
