//! Lets ZooKeeper decide a leader that the responses of the brokers leave open.
//!
//! A broker can stay registered, but miss the requests of the controller. After an election it still names itself as
//! the leader, and its log lacks the new messages. Metadata has no leader epochs before Kafka 2.4, so with two brokers
//! nothing shows which response is outdated. But the controller writes each election to the partition's `state` node
//! before it informs any broker, so that node decides.
//!
//! The client also reads the node if only one of several old brokers responds before a reset, a lookup by time or the
//! start of a job, and again if a response contradicts the decision. If the node is missing or protected, the client
//! uses a broker's response.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::cluster::{Broker, TopicPartition};
use crate::net::cluster::metadata_round::quorum::{ChosenResponse, LeaderSupport};
use crate::protocol::MetadataResponse;

/// Applies the leaders that state nodes have decided. Each stays until two brokers agree on a leader of its partition.
///
/// An ordinary refresh takes a single response. Without this record, it could return to the former leader.
#[derive(Default)]
pub(crate) struct TieBreaker {
    /// `None` for a partition without a live leader.
    leaders: Mutex<BTreeMap<TopicPartition, Option<i32>>>,
}

impl TieBreaker {
    /// Forgets the decisions about partitions on whose leader two brokers agree.
    pub(super) fn forget_agreed(&self, chosen: &ChosenResponse) {
        self.leaders
            .lock()
            .retain(|name, _| chosen.support.get(name) != Some(&LeaderSupport::Agreed));
    }

    /// Returns the partitions whose state nodes must decide. With `needs_second`, a single broker proves no leader.
    pub(super) fn unproven(
        &self,
        chosen: &ChosenResponse,
        needs_second: bool,
    ) -> Vec<TopicPartition> {
        let decided = self.leaders.lock();
        let mut unproven = Vec::new();
        for topic in &chosen.response.topics {
            for partition in &topic.partitions {
                let name = TopicPartition::new(topic.topic.as_str(), partition.partition);
                let lacks_support = match chosen.support.get(&name) {
                    Some(LeaderSupport::Disputed) => true,
                    Some(LeaderSupport::Single) => needs_second,
                    Some(LeaderSupport::Agreed) | None => false,
                };
                // The response is outdated, or there was another election.
                let contradicts = decided.get(&name).is_some_and(|it| *it != partition.leader);
                if lacks_support || contradicts {
                    unproven.push(name);
                }
            }
        }
        unproven
    }

    /// Remembers a leader that its state node has confirmed.
    pub(crate) fn remember(&self, partition: TopicPartition, leader: i32) {
        self.leaders.lock().insert(partition, Some(leader));
    }

    /// Writes the leaders that are `stored` in state nodes into `response`, and remembers them.
    pub(super) fn apply(
        &self,
        stored: &BTreeMap<TopicPartition, i32>,
        registered: &[Broker],
        response: &mut MetadataResponse,
    ) {
        let listed = &mut response.brokers;
        for topic in &mut response.topics {
            for partition in &mut topic.partitions {
                let name = TopicPartition::new(topic.topic.as_str(), partition.partition);
                let Some(&id) = stored.get(&name) else {
                    continue;
                };
                let is_leader = |broker: &Broker| broker.id == id;
                // The outdated broker may have missed the start of the new leader too.
                if !listed.iter().any(is_leader) {
                    listed.extend(registered.iter().find(|it| is_leader(it)).cloned());
                }
                // If the new leader has died, we wait. The short log of the former one would reset our offset.
                let leader = listed.iter().any(is_leader).then_some(id);
                if partition.leader != leader {
                    partition.leader = leader;
                    response.leader_epochs.remove(&name);
                }
                self.leaders.lock().insert(name, leader);
            }
        }
    }
}
