//! Decides which of several metadata responses describes the cluster.
//!
//! Two brokers that agree usually suffice. If they differ, the client requests the metadata from a third, and the
//! response with the highest [`Rank`] wins. Suppose that the brokers name different leaders of a partition:
//!
//! 1. Broker 1 reports *leader epoch* 4, broker 3 reports 5, and broker 2 reports 4. Elections raise it, so
//!    broker 3 wins.
//! 2. Before Kafka 2.4, metadata has no epochs. Brokers 1 and 2 then win as the majority.
//! 3. Only 1 and 3 respond, without epochs. Broker 1 lists both as alive, but broker 3 omits broker 1. So the cluster
//!    has removed broker 1, which has not noticed that, and broker 3 wins.
//!
//! The result includes the [`LeaderSupport`], so that the caller can verify leaders without an epoch or a majority.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{TopicId, TopicPartition};
use crate::protocol::MetadataResponse;
use crate::topics::TopicStamp;

/// The most brokers whose responses are compared.
const MAX_BROKERS: usize = 3;

/// The most responses, because any number of addresses can lead to the same broker.
const MAX_RESPONSES: usize = 8;

/// The responses of several brokers of one cluster to the same request.
///
/// A broker that is cut off from its cluster responds from old metadata, and does not know that.
#[derive(Default)]
pub(super) struct Quorum {
    responses: Vec<BrokerResponse>,
}

/// The response of one broker.
pub(super) struct BrokerResponse {
    /// `None` for a bootstrap server that the response does not list. It can be another name of any broker.
    broker: Option<i32>,
    response: MetadataResponse,
    /// Whether it contradicts what the client knows.
    is_doubtful: bool,
    leaders: BTreeMap<TopicPartition, Option<i32>>,
}

/// The response that a round has chosen.
pub(super) struct ChosenResponse {
    pub(super) response: MetadataResponse,
    /// Omits the leaders that only their epochs support. Empty if the round has needed no confirmation.
    pub(super) support: BTreeMap<TopicPartition, LeaderSupport>,
    /// The disputed partitions for which an equally credible response names another leader.
    pub(super) tied: BTreeSet<TopicPartition>,
}

/// What the other brokers report about a leader of the chosen response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderSupport {
    /// A second broker names it too.
    Agreed,
    /// The other responses contradict it.
    Disputed,
    /// No other broker has reported the partition.
    Single,
}

/// The evidence for a response. The greater rank wins, and the fields are compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether no other response is ahead in its leader epochs.
    is_up_to_date: bool,
    /// The number of agreeing brokers beyond the first.
    confirmations: usize,
    /// Whether no other response shows that the cluster has removed the broker.
    is_in_cluster: bool,
}

impl Quorum {
    pub(super) fn add(&mut self, response: BrokerResponse) {
        self.responses.push(response);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.responses.is_empty()
    }

    /// Returns whether any response lists broker `id` as alive.
    pub(super) fn lists(&self, id: i32) -> bool {
        self.responses.iter().any(|it| it.lists(id))
    }

    /// Returns whether broker `id` has responded.
    pub(super) fn has_heard(&self, id: i32) -> bool {
        self.responses.iter().any(|it| it.broker == Some(id))
    }

    /// Returns whether the responses suffice: two that agree and raise no doubt, or else three.
    pub(super) fn is_complete(&self) -> bool {
        let is_confirmed = |it: &BrokerResponse| !it.is_doubtful && self.supporters(it) >= 2;
        self.distinct_brokers(|_| true) >= MAX_BROKERS
            || self.responses.len() >= MAX_RESPONSES
            || self.responses.iter().any(is_confirmed)
    }

    /// Returns the most credible response. `None` if there is none, or nothing shows which topic id is the newer one.
    ///
    /// The response of a single broker that lists others counts only with `accepts_single`, and if it raises no doubt.
    pub(super) fn decide(mut self, accepts_single: bool) -> Option<ChosenResponse> {
        // At equal rank, more partitions win: a broker that has just started lacks topics that were not deleted.
        let key = |(_, it): &(usize, &BrokerResponse)| (self.rank(it), it.leaders.len());
        let (index, best) = self.responses.iter().enumerate().max_by_key(key)?;
        // Topic ids have no order, so with equal ranks we cannot know which broker still has the deleted topic.
        let is_rival =
            |it: &BrokerResponse| self.rank(it) == self.rank(best) && it.has_other_ids(best);
        if self.responses.iter().any(is_rival) {
            return None;
        }
        let responding = self.distinct_brokers(|_| true);
        let lacks_second_broker = responding < 2 && best.response.brokers.len() > 1;
        let needs_second_broker = best.is_doubtful || !accepts_single;
        if lacks_second_broker && needs_second_broker {
            return None;
        }
        let support: BTreeMap<_, _> = best
            .leaders
            .iter()
            .filter_map(|(name, leader)| Some((name.clone(), self.support(name, *leader)?)))
            .collect();
        let mut tied = BTreeSet::new();
        for rival in self
            .responses
            .iter()
            .filter(|it| self.rank(it) == self.rank(best))
        {
            for (name, support) in &support {
                if *support == LeaderSupport::Disputed && rival.names_other_leader(best, name) {
                    tied.insert(name.clone());
                }
            }
        }
        let response = self.responses.swap_remove(index).response;
        Some(ChosenResponse {
            response,
            support,
            tied,
        })
    }

    /// Returns the support for `leader`. `None` if no second broker names it, but all responses have leader epochs.
    fn support(&self, partition: &TopicPartition, leader: Option<i32>) -> Option<LeaderSupport> {
        let names_leader = |it: &BrokerResponse| it.leaders.get(partition) == Some(&leader);
        let has_epoch = |it: &BrokerResponse| it.response.leader_epochs.contains_key(partition);
        let mut reports = self
            .responses
            .iter()
            .filter(|it| it.leaders.contains_key(partition));
        if self.distinct_brokers(names_leader) >= 2 {
            Some(LeaderSupport::Agreed)
        } else if reports.clone().all(has_epoch) {
            None
        } else if reports.all(names_leader) {
            Some(LeaderSupport::Single)
        } else {
            Some(LeaderSupport::Disputed)
        }
    }

    fn rank(&self, response: &BrokerResponse) -> Rank {
        Rank {
            is_up_to_date: !self.responses.iter().any(|it| response.is_behind(it)),
            // A response alone has 1 supporter, or 0 if its broker's id is unknown. Both must rank the same.
            confirmations: self.supporters(response).saturating_sub(1),
            is_in_cluster: !self
                .responses
                .iter()
                .any(|it| response.is_removed_according_to(it)),
        }
    }

    /// Counts the brokers that agree with `response`, including its sender.
    fn supporters(&self, response: &BrokerResponse) -> usize {
        self.distinct_brokers(|it| it.agrees_with(response))
    }

    /// Counts the different brokers whose response is `wanted`. One with an unknown id does not count.
    fn distinct_brokers(&self, wanted: impl Fn(&BrokerResponse) -> bool) -> usize {
        let responses = self.responses.iter().filter(|it| wanted(it));
        BTreeSet::from_iter(responses.filter_map(|it| it.broker)).len()
    }
}

impl BrokerResponse {
    pub(super) fn new(broker: Option<i32>, response: MetadataResponse, is_doubtful: bool) -> Self {
        let mut leaders = BTreeMap::new();
        for topic in &response.topics {
            let name = |number| TopicPartition::new(topic.topic.as_str(), number);
            let partitions = topic.partitions.iter();
            leaders.extend(partitions.map(|it| (name(it.partition), it.leader)));
        }
        Self {
            broker,
            response,
            is_doubtful,
            leaders,
        }
    }

    fn lists(&self, id: i32) -> bool {
        self.response.brokers.iter().any(|it| it.id == id)
    }

    fn id_of(&self, topic: &str) -> Option<TopicId> {
        self.response.topic_ids.get(topic).copied()
    }

    /// Compares only what both have, because the brokers can support different versions of the request.
    fn agrees_with(&self, other: &Self) -> bool {
        self.leaders == other.leaders
            && !self.has_other_ids(other)
            && !self.has_lower_epoch(other)
            && !other.has_lower_epoch(self)
    }

    /// Whether both responses name a leader of `partition`, but not the same one.
    fn names_other_leader(&self, other: &Self, partition: &TopicPartition) -> bool {
        match (self.leaders.get(partition), other.leaders.get(partition)) {
            (Some(Some(ours)), Some(Some(theirs))) => ours != theirs,
            _ => false,
        }
    }

    fn has_other_ids(&self, other: &Self) -> bool {
        let mut ids = self.response.topic_ids.iter();
        ids.any(|(topic, id)| TopicStamp::differ(Some(*id), other.id_of(topic)))
    }

    fn has_lower_epoch(&self, other: &Self) -> bool {
        let mut epochs = self.response.leader_epochs.iter();
        epochs.any(|(partition, epoch)| {
            let topic = partition.topic();
            let theirs = other.response.leader_epochs.get(partition);
            // The epochs of a new topic start at 0 again, so only those of the same topic are comparable.
            theirs.is_some_and(|it| epoch < it)
                && !TopicStamp::differ(self.id_of(topic), other.id_of(topic))
        })
    }

    /// Whether `other` knows of a later election, and of all that this broker knows of.
    fn is_behind(&self, other: &Self) -> bool {
        self.has_lower_epoch(other) && !other.has_lower_epoch(self)
    }

    /// Whether the cluster has continued without this broker, according to `other`.
    ///
    /// Then `other` omits this broker, and has other leaders or topic ids. This broker must still list `other`,
    /// because if each omits the other, nothing shows which one is cut off.
    fn is_removed_according_to(&self, other: &Self) -> bool {
        let has_moved =
            |(partition, leader)| other.leaders.get(partition).is_some_and(|it| it != leader);
        let is_unlisted = match self.broker {
            Some(id) => !other.lists(id),
            // This bootstrap server can be any of the brokers that it lists.
            None => (self.response.brokers.iter()).any(|it| !other.lists(it.id)),
        };
        is_unlisted
            && other.broker.is_some_and(|id| self.lists(id))
            && (self.has_other_ids(other) || self.leaders.iter().any(has_moved))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Broker, BrokerAddress};
    use crate::protocol::{PartitionMetadata, TopicMetadata};

    /// The id, the leader and the leader epoch of a topic with one partition.
    type Topic = Option<(u128, i32, Option<i32>)>;

    fn opinion(broker: i32, listed: &[i32], topic: Topic) -> BrokerResponse {
        let mut response = MetadataResponse::default();
        let address = BrokerAddress::new("host", 1);
        let broker_of = |id: &i32| Broker {
            id: *id,
            address: address.clone(),
        };
        response.brokers = listed.iter().map(broker_of).collect();
        // Marks the response, for `choice`.
        response.controller = Some(broker);
        if let Some((id, leader, epoch)) = topic {
            let id = TopicId::new(id).map(|id| (String::from("t"), id));
            response.topic_ids.extend(id);
            let epoch = epoch.map(|epoch| (TopicPartition::new("t", 0), epoch));
            response.leader_epochs.extend(epoch);
            let partition = PartitionMetadata {
                error: None,
                partition: 0,
                leader: Some(leader),
                replicas: Vec::new(),
                isr: Vec::new(),
                offline_replicas: Vec::new(),
            };
            response.topics.push(TopicMetadata {
                error: None,
                topic: String::from("t"),
                is_internal: false,
                partitions: vec![partition],
            });
        }
        BrokerResponse::new((broker >= 0).then_some(broker), response, false)
    }

    /// Returns the broker whose response counts, which must not depend on the order.
    fn choice(responses: &[(i32, &[i32], Topic)]) -> Option<i32> {
        let decide = |responses: Vec<&(i32, &[i32], Topic)>| {
            let opinions = responses.iter().map(|it| opinion(it.0, it.1, it.2));
            let responses = opinions.collect();
            Quorum { responses }.decide(false)?.response.controller
        };
        let chosen = decide(responses.iter().collect());
        assert_eq!(chosen, decide(responses.iter().rev().collect()));
        chosen
    }

    #[test]
    fn a_leader_without_an_epoch_needs_two_brokers() {
        use LeaderSupport::{Agreed, Disputed, Single};
        let old = |leader| Some((0, leader, None));
        let new = |leader| Some((0, leader, Some(leader)));
        for (label, topics, expected) in [
            ("agreement", vec![old(1), old(1)], Some(Agreed)),
            ("majority", vec![old(2), old(2), old(1)], Some(Agreed)),
            ("tie", vec![old(1), old(2)], Some(Disputed)),
            ("tie in an upgrade", vec![old(1), new(2)], Some(Disputed)),
            ("one broker", vec![old(1)], Some(Single)),
            ("a starting broker", vec![old(1), None], Some(Single)),
            ("two epochs", vec![new(1), new(2)], None),
            ("one epoch", vec![new(1)], None),
        ] {
            println!("{label}");
            let mut quorum = Quorum::default();
            for (broker, topic) in (1..).zip(topics) {
                quorum.add(opinion(broker, &[1, 2, 3], topic));
            }
            let support = quorum.decide(true).unwrap().support;
            assert_eq!(support.into_values().next(), expected, "{label}");
        }
    }

    #[test]
    fn the_higher_epoch_beats_a_majority() {
        let (all, old) = (&[1, 2, 3][..], Some((7, 1, Some(4))));
        let new = (3, all, Some((7, 3, Some(5))));
        assert_eq!(choice(&[(1, all, old), (2, all, old), new]), Some(3));
    }

    #[test]
    fn a_broker_that_the_other_omits_is_outdated() {
        let recreated = (Some((7, 1, Some(4))), Some((8, 2, Some(0))));
        let without_epochs = (Some((0, 1, None)), Some((0, 2, None)));
        for (old, new) in [recreated, without_epochs] {
            for stale in [1, -1] {
                assert_eq!(choice(&[(stale, &[1, 2], old), (2, &[2], new)]), Some(2));
            }
        }
    }

    #[test]
    fn two_topic_ids_without_evidence_are_no_result() {
        let (all, old, new) = (&[1, 2][..], Some((7, 1, Some(4))), Some((8, 1, Some(0))));
        assert_eq!(choice(&[(1, all, old), (2, all, new)]), None);
    }

    #[test]
    fn one_broker_cannot_prove_a_deletion() {
        let topic = Some((7, 1, Some(0)));
        assert_eq!(choice(&[(1, &[1, 2], topic), (2, &[2], None)]), Some(1));
    }

    #[test]
    fn another_name_of_a_broker_is_no_second_broker() {
        let topic = Some((7, 1, Some(0)));
        assert_eq!(choice(&[(1, &[1, 2], topic), (-1, &[1, 2], topic)]), None);
        assert_eq!(choice(&[(1, &[1], topic)]), Some(1));
    }
}
