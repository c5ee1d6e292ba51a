//! A power cut, and the start of a cluster with ZooKeeper after it, as Kafka 2.8.2 shows it to its clients.
//!
//! Only the responses change. The embedded brokers keep their logs, leaders and groups.

use std::any::Any;
use std::time::Duration;

use crate::embedded::{Api, ConnectionFault, ResponseFault};
use crate::error::ErrorCode;
use crate::protocol::MetadataResponse;
use crate::tests::simulator::{SimulatedCluster, in_network, network, sleep};

/// What the first broker lists, in the order of its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartPhase {
    NoBrokers,
    /// Only itself, like an empty cluster.
    NoTopics,
    /// The partitions of which it has a replica, with their old leaders.
    OwnPartitions,
}

impl StartPhase {
    pub(crate) const ALL: [Self; 3] = [Self::NoBrokers, Self::NoTopics, Self::OwnPartitions];
}

/// The only broker that runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartingBroker {
    id: i32,
    phase: StartPhase,
}

impl SimulatedCluster {
    /// Makes all brokers refuse connections.
    pub(crate) fn cut_power(&self) {
        for broker in self.broker_ids() {
            self.disturb(broker, ConnectionFault::Refuse).unwrap();
        }
    }

    /// Lets broker `id` accept connections, and respond as in `phase`.
    pub(crate) fn start_alone(&self, id: i32, phase: StartPhase) {
        network(|it| it.starting = Some(StartingBroker { id, phase }));
        self.heal(id).unwrap();
    }

    /// Lets all brokers respond as usual.
    pub(crate) fn finish_start(&self) {
        network(|it| it.starting = None);
        self.broker_ids().for_each(|it| self.heal(it).unwrap());
    }

    /// Runs a whole start, in which broker `id` stays in each phase for `time`.
    pub(crate) fn start_slowly(&self, id: i32, time: Duration) {
        for phase in StartPhase::ALL {
            self.start_alone(id, phase);
            sleep(time);
        }
        self.finish_start();
    }

    fn broker_ids(&self) -> impl Iterator<Item = i32> + use<> {
        (0..).take(self.bootstrap().len())
    }
}

/// Returns the error of a request that a broker without topics cannot serve.
pub(crate) fn fault_of_start(api: Api) -> Option<ResponseFault> {
    if starting()?.phase == StartPhase::OwnPartitions {
        return None;
    }
    Some(ResponseFault::Error(match api {
        Api::Fetch | Api::ListOffsets => ErrorCode::UnknownTopicOrPartition,
        Api::FindCoordinator => ErrorCode::CoordinatorNotAvailable,
        Api::JoinGroup | Api::Heartbeat | Api::OffsetCommit | Api::OffsetFetch => {
            ErrorCode::NotCoordinator
        }
        _ => return None,
    }))
}

/// Removes what a starting broker does not know from a response with metadata.
pub(crate) fn as_at_start<R: Any>(request: &dyn Any, mut response: R) -> R {
    let metadata = (&mut response as &mut dyn Any).downcast_mut::<MetadataResponse>();
    if let Some((broker, metadata)) = starting().zip(metadata) {
        let request: &crate::protocol::MetadataRequest = request.downcast_ref().unwrap();
        broker.shorten(metadata, request.topics.is_none());
    }
    response
}

fn starting() -> Option<StartingBroker> {
    in_network(|it| it.starting)?
}

impl StartingBroker {
    fn shorten(self, metadata: &mut MetadataResponse, finds_all: bool) {
        let MetadataResponse {
            brokers,
            topics,
            topic_ids,
            leader_epochs,
            ..
        } = metadata;
        let is_registered = self.phase != StartPhase::NoBrokers;
        brokers.retain(|it| is_registered && it.id == self.id);
        for topic in topics.iter_mut().filter(|it| it.error.is_none()) {
            let partitions = &mut topic.partitions;
            let has_topics = self.phase == StartPhase::OwnPartitions;
            partitions.retain(|it| has_topics && it.replicas.contains(&self.id));
            for partition in partitions
                .iter_mut()
                .filter(|it| it.leader != Some(self.id))
            {
                partition.leader = None;
                partition.error = Some(ErrorCode::LeaderNotAvailable);
            }
            leader_epochs.retain(|name, _| {
                name.topic() != topic.topic
                    || partitions.iter().any(|it| it.partition == name.partition())
            });
            if partitions.is_empty() {
                topic.error = Some(ErrorCode::UnknownTopicOrPartition);
                topic_ids.remove(&topic.topic);
            }
        }
        topics.retain(|it| !finds_all || it.error.is_none());
    }
}
