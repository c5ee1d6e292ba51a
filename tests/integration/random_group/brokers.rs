//! Faults of brokers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kafka_zk_consumer::embedded::{
    Api, BrokerVersion, ConnectionFault, EmbeddedCluster, ResponseFault,
};
use kafka_zk_consumer::protocol::ErrorCode;

use crate::random_group::topic::Topic;
use crate::random_group::world::World;
use crate::random_group::{GROUP, TOPIC};
use crate::support::*;

pub(super) const BROKERS: i32 = 3;
/// The only broker whose address changes without ZooKeeper. It is no bootstrap server.
pub(super) const MOVING: i32 = BROKERS - 1;
const OFFSETS: &str = "__consumer_offsets";
const MAX_PARTITIONS: i32 = 10;

pub(super) struct Brokers {
    world: Arc<World>,
    random: Random,
    dead: BTreeSet<i32>,
    /// Other clusters, at former addresses of a broker.
    foreign: Vec<EmbeddedCluster>,
}

impl Brokers {
    pub(super) fn new(world: Arc<World>, random: Random) -> Self {
        Self {
            world,
            random,
            dead: BTreeSet::new(),
            foreign: Vec::new(),
        }
    }

    pub(super) fn stop_or_start(&mut self) {
        let broker = self.choose();
        let cluster = &self.world.cluster;
        let is_one_in_two = self.random.is_one_in(2);
        if self.dead.remove(&broker) {
            self.world.note(format!("broker {broker} starts"));
            if is_one_in_two || !self.world.has_zookeeper {
                cluster.restart(broker).unwrap();
            } else {
                cluster.restart_on_new_port(broker).unwrap();
            }
        } else if self.dead.len() < 2 || self.random.is_one_in(3) {
            self.dead.insert(broker);
            let how = if is_one_in_two { "is killed" } else { "stops" };
            self.world.note(format!("broker {broker} {how}"));
            if is_one_in_two {
                cluster.kill(broker).unwrap();
            } else {
                cluster.stop(broker).unwrap();
            }
        }
    }

    /// Restarts a broker on a new port, and gives the old one to another cluster with the same topic.
    pub(super) fn pass_address(&mut self) {
        let cluster = &self.world.cluster;
        if !self.dead.remove(&MOVING) {
            cluster.kill(MOVING).unwrap();
        }
        let port = cluster.bootstrap().pop().unwrap().port;
        let builder = EmbeddedCluster::builder().version(BrokerVersion::V4_4);
        let builder = builder.broker_port(port).topic(TOPIC, MAX_PARTITIONS, 1);
        self.foreign.push(builder.start().unwrap());
        self.world.note(format!(
            "port {port} of broker {MOVING} passes to another cluster"
        ));
        cluster.restart_on_new_port(MOVING).unwrap();
    }

    /// Checks that the other clusters were only requested for their ids, and stops them.
    pub(super) fn check_foreign(&mut self) {
        for (api, client) in self.foreign.drain(..).flat_map(|it| it.take_requests()) {
            if client == GROUP && !matches!(api, Api::ApiVersions | Api::Metadata) {
                let violation = format!("another cluster got {api:?}");
                self.world.record.violation(violation);
            }
        }
    }

    /// Disturbs all connections of a broker, or ends the disturbance.
    pub(super) fn disturb(&mut self) {
        let broker = self.choose();
        let cluster = &self.world.cluster;
        let faults = [
            None,
            None,
            Some(ConnectionFault::Refuse),
            Some(ConnectionFault::Silence),
            Some(ConnectionFault::Delay(Duration::from_millis(100))),
        ];
        match self.random.choice(&faults).copied().flatten() {
            Some(fault) => {
                self.world.note(format!("broker {broker}: {fault:?}"));
                cluster.disturb(broker, fault).unwrap();
            }
            None => {
                self.world
                    .note(format!("broker {broker} cuts its connections"));
                cluster.heal(broker).unwrap();
                cluster.cut_connections(broker).unwrap();
            }
        }
    }

    pub(super) fn damage_response(&mut self) {
        let broker = self.choose();
        let apis = [Api::Fetch, Api::ListOffsets, Api::Metadata];
        let api = *self.random.choice(&apis).unwrap();
        let faults = [
            ResponseFault::HalfFrame,
            ResponseFault::WrongLength(7),
            ResponseFault::WrongLength(i32::MAX),
            ResponseFault::WrongCorrelationId,
            ResponseFault::NoResponse,
            ResponseFault::Error(ErrorCode::UnknownServerError),
            ResponseFault::Error(ErrorCode::UnknownTopicOrPartition),
            ResponseFault::Error(ErrorCode::NotLeaderOrFollower),
        ];
        let fault = *self.random.choice(&faults).unwrap();
        self.world
            .note(format!("broker {broker}, next {api:?}: {fault:?}"));
        let cluster = &self.world.cluster;
        cluster.spoil_response(broker, api, fault).unwrap();
    }

    pub(super) fn damage_group_response(&mut self) {
        let cluster = &self.world.cluster;
        let Some(broker) = cluster
            .describe()
            .partition(OFFSETS, 0)
            .and_then(|it| it.leader)
        else {
            return;
        };
        let apis = [
            Api::JoinGroup,
            Api::SyncGroup,
            Api::Heartbeat,
            Api::LeaveGroup,
            Api::OffsetCommit,
        ];
        let api = *self.random.choice(&apis).unwrap();
        let code = *self.random.choice(&[0, 0, 14, 15, 16, 22, 25, 27]).unwrap();
        let fault =
            ErrorCode::from_wire(code).map_or(ResponseFault::HalfFrame, ResponseFault::Error);
        self.world
            .note(format!("broker {broker}, next {api:?}: {fault:?}"));
        cluster.spoil_response(broker, api, fault).unwrap();
    }

    pub(super) fn move_coordinator(&mut self) {
        let broker = self.choose();
        if self.world.cluster.move_leader(OFFSETS, 0, broker).is_ok() {
            self.world.note(format!("broker {broker} coordinates"));
        }
    }

    pub(super) fn move_leader(&mut self) {
        let partitions = self.world.topic.read().partitions;
        let partition = self.below(partitions);
        let broker = self.choose();
        let cluster = &self.world.cluster;
        if cluster.move_leader(TOPIC, partition, broker).is_ok() {
            self.world
                .note(format!("broker {broker} leads {partition}"));
        }
    }

    pub(super) fn add_partition(&mut self) {
        let mut topic = self.world.topic.write();
        let partitions = topic.partitions + 1;
        if partitions > MAX_PARTITIONS || self.are_all_dead() {
            return;
        }
        match self.world.cluster.add_partitions(TOPIC, partitions) {
            Ok(()) => {
                self.world.note(format!("{partitions} partitions"));
                topic.partitions = partitions;
            }
            Err(error) => self.world.note(format!("no partition added: {error}")),
        }
    }

    /// Deletes and recreates the topic, sometimes after a pause.
    pub(super) fn recreate_topic(&mut self) {
        // A partition without in-sync replicas would never get a leader.
        if self.are_all_dead() {
            return;
        }
        let partitions = 1 + self.below(MAX_PARTITIONS);
        let mut topic = self.world.topic.write();
        self.world.note("the topic is deleted");
        self.world.cluster.delete_topic(TOPIC).unwrap();
        if self.random.is_one_in(2) {
            topic.partitions = 0;
            drop(topic);
            self.world.jobs.watch(self.random.millis(1, 500));
            topic = self.world.topic.write();
        }
        let cluster = &self.world.cluster;
        *topic = Topic::create(cluster, topic.number + 1, partitions, BROKERS).unwrap();
        self.world
            .note(format!("the topic has {partitions} partitions again"));
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        for broker in std::mem::take(&mut self.dead) {
            self.world.cluster.restart(broker).unwrap();
        }
        for broker in 0..BROKERS {
            self.world.cluster.heal(broker).unwrap();
        }
    }

    fn are_all_dead(&self) -> bool {
        self.dead.len() == usize::try_from(BROKERS).unwrap()
    }

    fn choose(&mut self) -> i32 {
        self.below(BROKERS)
    }

    fn below(&mut self, end: i32) -> i32 {
        let below = self.random.below(usize::try_from(end).unwrap());
        i32::try_from(below).unwrap()
    }
}
