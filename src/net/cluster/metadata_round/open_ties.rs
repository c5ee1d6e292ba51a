//! Keeps a run with an end from guessing a leader that neither the brokers nor ZooKeeper decide.
//!
//! Before Kafka 2.4, if one of two brokers misses an election, each can name itself as the leader. A reader without
//! ZooKeeper cannot know which log has the newest messages, and half of its scans would succeed without them. So such a
//! *tied* partition counts as having no leader: the run reads the other partitions, retries, and then fails.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::Truncated;
use crate::net::cluster::metadata_round::quorum::{ChosenResponse, LeaderSupport};

/// The tied partitions.
///
/// An ordinary refresh takes a single response. Without this record, it would choose one of the two leaders.
#[derive(Default)]
pub(crate) struct OpenTies(Mutex<BTreeSet<TopicPartition>>);

impl OpenTies {
    /// Records the ties that the `chosen` response begins or ends, and removes the leaders of all open ones from it.
    pub(super) fn apply(&self, chosen: &mut ChosenResponse) {
        let is_only_broker = chosen.response.brokers.len() == 1;
        let mut open = self.0.lock();
        let new = Vec::from_iter(chosen.tied.difference(&open).cloned());
        for topic in &mut chosen.response.topics {
            for partition in &mut topic.partitions {
                let name = TopicPartition::new(topic.topic.as_str(), partition.partition);
                let is_decided = match chosen.support.get(&name) {
                    Some(LeaderSupport::Agreed | LeaderSupport::Disputed) => true,
                    // The broker that has not responded can be the real leader.
                    Some(LeaderSupport::Single) => is_only_broker,
                    None => false,
                };
                if chosen.tied.contains(&name) {
                    open.insert(name.clone());
                } else if is_decided {
                    open.remove(&name);
                }
                if open.contains(&name) {
                    partition.leader = None;
                }
            }
        }
        drop(open);
        if !new.is_empty() {
            warn!(
                "two brokers name different leaders of {}, so the run waits until they agree; \
                 if that lasts, connect through ZooKeeper, or restart the broker that has missed the election",
                Truncated(&new)
            );
        }
    }
}
