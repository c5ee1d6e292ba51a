//! The subscriptions of all members, from which the leader computes their assignments.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::TopicPartition;
use crate::coordination::{AssignmentContext, PartitionAssignor, TopicCount, utf16_order};
use crate::error::Error;
use crate::group::broker_group::sticky_assignor::StickyAssignor;
use crate::protocol::Request;
use crate::protocol::group::consumer_protocol::{
    Claim, decode_claim, decode_subscription, encode_assignment,
};
use crate::protocol::group::{JoinedMember, MemberAssignment, SyncGroupRequest};

/// The partition numbers of each topic.
pub(super) type Partitions = BTreeMap<String, Vec<i32>>;

/// The members in Java's order, so that a change of leader moves no partitions.
pub(super) struct Subscriptions(Vec<MemberSubscription>);

struct MemberSubscription {
    member: String,
    /// The name for the assignor, which sorts by name.
    rank: String,
    topics: TopicCount,
    claim: Claim,
}

impl Subscriptions {
    /// Decodes the subscriptions. An unusable one affects only its own member.
    pub(super) fn of(members: &[JoinedMember]) -> Self {
        let mut members: Vec<&JoinedMember> = members.iter().collect();
        members.sort_by(|left, right| match (&left.instance, &right.instance) {
            (None, None) => utf16_order(&left.member, &right.member),
            (Some(left), Some(right)) => utf16_order(left, right),
            (left, right) => left.is_none().cmp(&right.is_none()),
        });
        let subscriptions = members.into_iter().enumerate().map(|(rank, joined)| {
            let member = joined.member.clone();
            let topics = decode_subscription(&joined.subscription)
                .inspect_err(|error| warn!("subscription of {member} is ignored: {error}"))
                .unwrap_or_default();
            MemberSubscription {
                member,
                claim: decode_claim(&joined.subscription).unwrap_or_default(),
                rank: format!("{rank:010}"),
                topics: TopicCount::Static(topics.into_iter().map(|topic| (topic, 1)).collect()),
            }
        });
        Self(subscriptions.collect())
    }

    /// Returns the topics of all members, sorted.
    pub(super) fn topics(&self) -> Vec<String> {
        let topics: BTreeSet<&str> = self.0.iter().flat_map(|it| it.topics.topics()).collect();
        topics.into_iter().map(str::to_owned).collect()
    }

    /// Returns an assignment for every member, even an empty one.
    pub(super) fn assign(
        &self,
        assignor: &dyn PartitionAssignor,
        partitions: &Partitions,
    ) -> Result<Vec<MemberAssignment>, Error> {
        let members = self.0.iter().map(|it| (it.rank.as_str(), &it.topics));
        let all = assignor.assign(&AssignmentContext::new(partitions.clone(), members))?;
        let of_member = |subscription: &MemberSubscription| {
            let (partitions, _): (Vec<_>, Vec<_>) =
                all.of_member(&subscription.rank).into_iter().unzip();
            subscription.encode(&partitions)
        };
        self.0.iter().map(of_member).collect()
    }

    /// As [`assign`](Self::assign), by `cooperative-sticky`.
    pub(super) fn assign_sticky(
        &self,
        partitions: &Partitions,
    ) -> Result<Vec<MemberAssignment>, Error> {
        let mut assignor = StickyAssignor::new(self.0.iter().map(|it| &it.claim));
        for (topic, numbers) in partitions {
            let members = self.0.iter().enumerate();
            let subscribers = members.filter(|(_, it)| it.topics.streams(topic) > 0);
            assignor.add_topic(
                topic,
                numbers,
                subscribers.map(|(number, _)| number).collect(),
            );
        }
        let shares = self.0.iter().zip(assignor.assign());
        shares.map(|(it, share)| it.encode(&share)).collect()
    }
}

impl MemberSubscription {
    fn encode(&self, partitions: &[TopicPartition]) -> Result<MemberAssignment, Error> {
        let assignment = encode_assignment(partitions).map_err(|source| Error::Request {
            api: SyncGroupRequest::API,
            source: source.into(),
        })?;
        let member = self.member.clone();
        Ok(MemberAssignment { member, assignment })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordination::{RangeAssignor, RoundRobinAssignor};
    use crate::protocol::group::consumer_protocol::{decode_assignment, encode_subscription};

    #[test]
    fn assigns_subscribed_topics_in_javas_order() {
        assert_eq!(
            assigned(&RangeAssignor),
            ["z: x/0 x/1", "a: x/2 y/0 y/1", "b: x/3 y/2", "unusable: "]
        );
        assert_eq!(
            assigned(&RoundRobinAssignor::in_order()),
            ["z: x/0 x/3", "a: x/1 y/0 y/2", "b: x/2 y/1", "unusable: "]
        );
    }

    fn assigned(assignor: &dyn PartitionAssignor) -> Vec<String> {
        let member = |id: &str, instance: Option<&str>, topics: &[String]| JoinedMember {
            member: id.to_owned(),
            instance: instance.map(str::to_owned),
            subscription: encode_subscription(topics).unwrap(),
        };
        let topics = ["x", "y"].map(String::from);
        let mut members = [
            member("unusable", None, &topics),
            member("b", None, &topics),
            member("z", Some("static"), &topics[..1]),
            member("a", None, &topics),
        ];
        members[0].subscription.truncate(7);
        let partitions = topics
            .into_iter()
            .zip([vec![0, 1, 2, 3], vec![0, 1, 2]])
            .collect();
        let text = |it: &MemberAssignment| {
            let partitions = decode_assignment(&it.assignment).unwrap();
            let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{}: {}", it.member, names.join(" "))
        };
        let assignments = Subscriptions::of(&members).assign(assignor, &partitions);
        assignments.unwrap().iter().map(text).collect()
    }
}
