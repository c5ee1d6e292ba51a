//! The coordinator's state of one group.
//!
//! ```text
//!  Preparing --- all have joined ---> Completing --- the leader has assigned ---> Stable
//!      ^                                                                            |
//!      +------------------- a member joins, leaves or expires ----------------------+
//! ```

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::embedded::broker::control::group_age::GroupActivity;
use crate::error::ErrorCode;
use crate::protocol::FullCommitRequest;
use crate::protocol::group::consumer_protocol::decode_subscription;
use crate::protocol::group::{
    DescribedGroup, DescribedMember, JoinGroupRequest, JoinGroupResponse, JoinedMember,
    SyncGroupRequest,
};

/// The members of a group and their generation.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerGroup {
    phase: Phase,
    /// The time from which the rebalance timeout counts.
    since: Instant,
    /// The end of the initial delay. `None` once a generation has started.
    delayed_until: Option<Instant>,
    generation: i32,
    /// In the order of their arrival. The first is the leader.
    members: Vec<KnownMember>,
    /// Ids that have not joined yet, with their expiry.
    reserved: BTreeMap<String, Instant>,
    /// The term of the coordinator at the last tick.
    term: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Preparing,
    Completing,
    Stable,
}

#[derive(Clone, Debug)]
struct KnownMember {
    request: JoinGroupRequest,
    last_contact: Instant,
    /// Whether it has sent the request of this phase. It needs no heartbeats then.
    is_waiting: bool,
    assignment: Bytes,
}

impl ConsumerGroup {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            phase: Phase::Stable,
            since: now,
            delayed_until: None,
            generation: 0,
            members: Vec::new(),
            reserved: BTreeMap::new(),
            term: None,
        }
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.members.is_empty() && self.reserved.is_empty()
    }

    pub(crate) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    pub(crate) fn activity(&self) -> GroupActivity {
        match self.describe() {
            None => GroupActivity::Empty,
            Some(group) if self.phase == Phase::Stable => {
                let members = group.members.iter();
                let topics = members.flat_map(|it| decode_subscription(&it.subscription));
                GroupActivity::Stable(topics.flatten().collect())
            }
            Some(_) => GroupActivity::Rebalancing,
        }
    }

    /// Describes the group, except for its name. `None` without members.
    pub(crate) fn describe(&self) -> Option<DescribedGroup> {
        let leader = &self.members.first()?.request;
        let protocol = self.common_protocol(leader).unwrap_or_default();
        let members = self.members.iter().map(|member| DescribedMember {
            member: member.request.member.clone(),
            instance_id: None,
            // An id consists of the client id and the five parts of a UUID.
            client_id: member
                .request
                .member
                .rsplitn(6, '-')
                .last()
                .unwrap_or_default()
                .to_owned(),
            host: String::new(),
            subscription: member.subscription(protocol).unwrap_or_default(),
            assignment: match self.phase {
                Phase::Stable => member.assignment.clone(),
                _ => Bytes::new(),
            },
        });
        let state = match self.phase {
            Phase::Preparing => "PreparingRebalance",
            Phase::Completing => "CompletingRebalance",
            Phase::Stable => "Stable",
        };
        Some(DescribedGroup {
            state: state.to_owned(),
            protocol_type: leader.protocol_type.clone(),
            protocol: protocol.to_owned(),
            members: members.collect(),
            ..DescribedGroup::default()
        })
    }

    pub(crate) fn reserve_id(&mut self, id: String, expiry: Instant) {
        self.reserved.insert(id, expiry);
    }

    pub(crate) fn check_protocols(&self, request: &JoinGroupRequest) -> Result<(), ErrorCode> {
        self.common_protocol(request).map(drop)
    }

    /// Adds a member to the next generation. An unchanged follower stays in the current one.
    pub(crate) fn join(
        &mut self,
        request: &JoinGroupRequest,
        delay: Duration,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let id = &request.member;
        let is_new = self.reserved.remove(id).is_some();
        if is_new {
            if self.members.is_empty() || self.delayed_until.is_some() {
                self.delayed_until = Some(now + delay);
            }
            self.members.push(KnownMember {
                request: request.clone(),
                last_contact: now,
                is_waiting: false,
                assignment: Bytes::new(),
            });
        }
        let has_changed = self.member(id)?.request.protocols != request.protocols;
        if is_new || has_changed || (self.phase == Phase::Stable && self.is_leader(id)) {
            self.enter(Phase::Preparing, now);
        }
        let is_waiting = self.phase == Phase::Preparing;
        let member = self.contact(id, now)?;
        member.request = request.clone();
        member.is_waiting = is_waiting;
        self.complete_join(now);
        Ok(())
    }

    /// Returns the response to a JoinGroup. `None` while other members are missing.
    pub(crate) fn joined(&self, id: &str) -> Result<Option<JoinGroupResponse>, ErrorCode> {
        if self.member(id)?.is_waiting && self.phase == Phase::Preparing {
            return Ok(None);
        }
        let leader = self.members.first().ok_or(ErrorCode::UnknownMemberId)?;
        let protocol = self.common_protocol(&leader.request)?;
        let members = self.members.iter().map(|member| JoinedMember {
            member: member.request.member.clone(),
            instance: member.request.instance.clone(),
            subscription: member.subscription(protocol).unwrap_or_default(),
        });
        Ok(Some(JoinGroupResponse {
            generation: self.generation,
            protocol: protocol.to_owned(),
            leader: leader.request.member.clone(),
            member: id.to_owned(),
            members: members.filter(|_| self.is_leader(id)).collect(),
            ..JoinGroupResponse::default()
        }))
    }

    pub(crate) fn sync(
        &mut self,
        request: &SyncGroupRequest,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.heartbeat(&request.member, request.generation, now)?;
        if self.phase == Phase::Stable {
            return Ok(());
        }
        self.contact(&request.member, now)?.is_waiting = true;
        if self.is_leader(&request.member) {
            for member in &mut self.members {
                let mut assignments = request.assignments.iter();
                let own = assignments.find(|it| it.member == member.request.member);
                member.assignment = own.map(|it| it.assignment.clone()).unwrap_or_default();
            }
            self.enter(Phase::Stable, now);
        }
        Ok(())
    }

    /// Returns the assignment of a member. `None` until the leader has sent it.
    pub(crate) fn synced(&self, request: &SyncGroupRequest) -> Result<Option<Bytes>, ErrorCode> {
        let member = self.member(&request.member)?;
        self.check(Some(request.generation), Phase::Preparing)?;
        Ok((self.phase == Phase::Stable).then(|| member.assignment.clone()))
    }

    pub(crate) fn heartbeat(
        &mut self,
        id: &str,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.contact(id, now)?;
        self.check(Some(generation), Phase::Preparing)
    }

    pub(crate) fn admit_commit(
        &mut self,
        request: &FullCommitRequest,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if request.generation.is_none() && self.members.is_empty() {
            return Ok(());
        }
        self.contact(&request.member, now)?;
        self.check(request.generation, Phase::Completing)
    }

    pub(crate) fn leave(&mut self, id: &str, now: Instant) -> Result<(), ErrorCode> {
        if self.reserved.remove(id).is_none() {
            self.member(id)?;
            self.remove(|it| it.request.member == id, now);
        }
        Ok(())
    }

    /// Applies the timeouts, and returns whether the group has changed. `term` is `None` without a coordinator.
    pub(crate) fn tick(&mut self, term: Option<u64>, now: Instant) -> bool {
        // As in Kafka: a new coordinator restarts all timeouts.
        if std::mem::replace(&mut self.term, term) != term || term.is_none() {
            self.since = now;
            self.members.iter_mut().for_each(|it| it.last_contact = now);
        }
        self.reserved.retain(|_, expiry| now < *expiry);
        let before = (self.phase, self.members.len());
        let is_overdue = self.is_overdue(now);
        let is_expired = |it: &KnownMember| it.last_contact + it.request.session_timeout <= now;
        self.remove(|it| !it.is_waiting && (is_overdue || is_expired(it)), now);
        before != (self.phase, self.members.len())
    }

    fn remove(&mut self, is_removed: impl Fn(&KnownMember) -> bool, now: Instant) {
        let count = self.members.len();
        self.members.retain(|it| !is_removed(it));
        if self.members.is_empty() {
            self.enter(Phase::Stable, now);
        } else if self.members.len() < count {
            self.enter(Phase::Preparing, now);
        }
        self.complete_join(now);
    }

    fn complete_join(&mut self, now: Instant) {
        let is_due = self.delayed_until.is_none_or(|end| end <= now) || self.is_overdue(now);
        if self.phase == Phase::Preparing && is_due && self.members.iter().all(|it| it.is_waiting) {
            self.generation = self.generation.saturating_add(1);
            self.delayed_until = None;
            self.enter(Phase::Completing, now);
        }
    }

    fn enter(&mut self, phase: Phase, now: Instant) {
        if std::mem::replace(&mut self.phase, phase) != phase {
            self.since = now;
            for member in self.members.iter_mut().filter(|it| it.is_waiting) {
                (member.is_waiting, member.last_contact) = (false, now);
            }
        }
    }

    fn is_overdue(&self, now: Instant) -> bool {
        let has_passed = |it: &KnownMember| self.since + it.request.rebalance_timeout <= now;
        self.phase != Phase::Stable && self.members.iter().all(has_passed)
    }

    fn check(&self, generation: Option<i32>, rejected_in: Phase) -> Result<(), ErrorCode> {
        if generation != Some(self.generation) {
            Err(ErrorCode::IllegalGeneration)
        } else if self.phase == rejected_in {
            Err(ErrorCode::RebalanceInProgress)
        } else {
            Ok(())
        }
    }

    /// Returns the first protocol in `request` that all members support.
    fn common_protocol<'a>(&self, request: &'a JoinGroupRequest) -> Result<&'a str, ErrorCode> {
        let mut names = request.protocols.iter().map(|it| it.name.as_str());
        names
            .find(|name| {
                self.members
                    .iter()
                    .all(|it| it.subscription(name).is_some())
            })
            .ok_or(ErrorCode::InconsistentGroupProtocol)
    }

    fn is_leader(&self, id: &str) -> bool {
        self.members
            .first()
            .is_some_and(|it| it.request.member == id)
    }

    fn member(&self, id: &str) -> Result<&KnownMember, ErrorCode> {
        let member = self.members.iter().find(|it| it.request.member == id);
        member.ok_or(ErrorCode::UnknownMemberId)
    }

    /// Restarts the session timeout of a member.
    fn contact(&mut self, id: &str, now: Instant) -> Result<&mut KnownMember, ErrorCode> {
        let member = self.members.iter_mut().find(|it| it.request.member == id);
        let member = member.ok_or(ErrorCode::UnknownMemberId)?;
        member.last_contact = now;
        Ok(member)
    }
}

impl KnownMember {
    fn subscription(&self, protocol: &str) -> Option<Bytes> {
        let protocol = self.request.protocols.iter().find(|it| it.name == protocol);
        protocol.map(|it| it.subscription.clone())
    }
}
