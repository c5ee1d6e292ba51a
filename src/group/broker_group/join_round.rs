//! The requests of one generation: JoinGroup, SyncGroup, and the question whether partitions still move.

use std::collections::BTreeSet;

use crate::cluster::TopicPartition;
use crate::config::{Assignor, PartitionAssignmentStrategy};
use crate::coordination::{PartitionAssignor, RangeAssignor, RoundRobinAssignor};
use crate::error::Error;
use crate::group::broker_group::broker_session::BrokerSession;
use crate::group::broker_group::subscriptions::Subscriptions;
use crate::net::{CallEnd, Confirmation, GroupChannel};
use crate::protocol::group::consumer_protocol::{decode_assignment, decode_claim};
use crate::protocol::group::{ConsumerAssignment, DescribedMember};
use crate::thread::StopSignal;
use crate::topics::{Sightings, partition_lists};

/// The results of JoinGroup and SyncGroup.
pub(super) struct JoinRound {
    /// The coordinator's id for this member.
    pub(super) member: String,
    pub(super) session_id: i64,
    pub(super) partitions: Vec<TopicPartition>,
    pub(super) has_peers: bool,
    /// The topics of the whole group. Empty unless this member is the leader.
    pub(super) topics: Sightings,
    /// The assignor that the coordinator has selected. All members offer it.
    assignor: Option<Assignor>,
    /// `false` if the coordinator itself assigns the partitions (KIP-848).
    has_leader: bool,
}

impl JoinRound {
    /// Sends JoinGroup and SyncGroup. In between, the leader assigns the partitions of all members.
    pub(super) fn run(
        session: &BrokerSession,
        topics: &[String],
        owned: &[TopicPartition],
        stop: &StopSignal,
    ) -> Result<Self, Error> {
        Self::join_and_sync(session, topics, owned, stop)
            .inspect_err(|_| session.membership.on_failed_join())
    }

    fn join_and_sync(
        session: &BrokerSession,
        topics: &[String],
        owned: &[TopicPartition],
        stop: &StopSignal,
    ) -> Result<Self, Error> {
        let joined = session.membership.join(topics, owned, stop)?;
        let assignor = Assignor::named(&joined.protocol);
        // Only the leader receives the list of members. A follower's list is empty, so it assigns nothing.
        let subscriptions = Subscriptions::of(&joined.members);
        let (names, end) = (subscriptions.topics(), CallEnd::at(stop));
        let topics = session
            .metadata
            .sightings(Some(&names), Confirmation::IfReachable, &end)?;
        let assignments = match assignor {
            Some(Assignor::CooperativeSticky) => {
                subscriptions.assign_sticky(&partition_lists(&topics))?
            }
            _ => subscriptions.assign(&*eager_assignor(assignor), &partition_lists(&topics))?,
        };
        // A length of 1 means a leader that is alone, while a follower always has the leader as its peer.
        let has_peers = joined.members.len() != 1;
        let (member, has_leader) = (joined.member.clone(), !joined.leader.is_empty());
        let (session_id, partitions) = session.membership.sync(joined, assignments, stop)?;
        Ok(Self {
            member,
            session_id,
            partitions,
            has_peers,
            topics,
            assignor,
            has_leader,
        })
    }

    /// Returns the rule by which the member distributes its partitions over its streams.
    pub(super) fn stream_assignor(&self) -> Box<dyn PartitionAssignor> {
        eager_assignor(self.assignor)
    }

    /// Whether the assignment can lack partitions of this member, because others still own them.
    pub(super) fn may_be_partial(&self) -> bool {
        !self.has_leader || self.assignor == Some(Assignor::CooperativeSticky)
    }

    /// Requests whether a later generation of the `group` may bring this member further partitions.
    pub(super) fn has_moves(
        &self,
        channel: &GroupChannel,
        group: &str,
        end: &CallEnd,
    ) -> Result<bool, Error> {
        if self.has_leader {
            let group = channel.describe(group, end)?;
            return Ok(group.state != "Stable" || group.members.iter().any(must_release));
        }
        let group = channel.describe_consumers(group, end)?;
        let count = |assignment: &ConsumerAssignment| -> usize {
            assignment.topics.iter().map(|it| it.partitions.len()).sum()
        };
        let own = group.members.iter().find(|it| it.member == self.member);
        Ok(own.is_none_or(|member| {
            member.member_epoch < group.group_epoch
                || count(&member.assignment) < count(&member.target_assignment)
        }))
    }
}

/// Whether a member has claimed a partition that its assignment lacks. It joins again after the release.
fn must_release(member: &DescribedMember) -> bool {
    let assigned = BTreeSet::from_iter(decode_assignment(&member.assignment).unwrap_or_default());
    let claim = decode_claim(&member.subscription).unwrap_or_default();
    claim.partitions.iter().any(|it| !assigned.contains(it))
}

fn eager_assignor(assignor: Option<Assignor>) -> Box<dyn PartitionAssignor> {
    match assignor {
        Some(Assignor::Eager(PartitionAssignmentStrategy::RoundRobin)) => {
            Box::new(RoundRobinAssignor::in_order())
        }
        _ => Box::new(RangeAssignor),
    }
}
