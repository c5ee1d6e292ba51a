//! Responses to the members of groups that a broker coordinates.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use uuid::Uuid;

use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::consumer_group::ConsumerGroup;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::FullCommitRequest;
use crate::protocol::group::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, LeftMember, SyncGroupRequest, SyncGroupResponse,
};
use crate::sync;

/// The accepted session timeouts. Unlike Kafka, whose minimum of 6 s would slow tests down.
const SESSION_TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(30);

/// Longest wait for other members. The client then sends its request again.
const LONGEST_WAIT: Duration = Duration::from_hours(1);

impl RequestHandler {
    pub(crate) fn join_group(
        &self,
        request: &JoinGroupRequest,
        context: &RequestContext<'_>,
    ) -> JoinGroupResponse {
        let delay = self
            .shared
            .read(|state| state.settings.group_initial_rebalance_delay);
        let mut member = request.member.clone();
        let joined = self.change_group(&request.group, context, |group, now| {
            if !SESSION_TIMEOUTS.contains(&request.session_timeout) {
                return Err(ErrorCode::InvalidSessionTimeout);
            }
            group.check_protocols(request)?;
            if member.is_empty() {
                let id = Uuid::from_u64_pair(sync::random(), sync::random());
                member = format!("{}-{id}", context.client_id);
                group.reserve_id(member.clone(), now + request.session_timeout);
                // Older clients do not know this error (KIP-394).
                if context.version >= 4 {
                    return Err(ErrorCode::MemberIdRequired);
                }
            }
            let mut request = request.clone();
            request.member.clone_from(&member);
            if context.version == 0 {
                request.rebalance_timeout = request.session_timeout;
            }
            group.join(&request, delay, now)
        });
        joined
            .and_then(|()| self.await_group(&request.group, context, |it| it.joined(&member)))
            .unwrap_or_else(|code| JoinGroupResponse {
                error: Some(code),
                generation: -1,
                member,
                ..JoinGroupResponse::default()
            })
    }

    pub(crate) fn sync_group(
        &self,
        request: &SyncGroupRequest,
        context: &RequestContext<'_>,
    ) -> SyncGroupResponse {
        let assignment = self
            // As in Kafka, the assignment counts only after the replicas have stored it.
            .check_connected(ErrorCode::CoordinatorNotAvailable)
            .and_then(|()| {
                self.change_group(&request.group, context, |it, now| it.sync(request, now))
            })
            .and_then(|()| self.await_group(&request.group, context, |it| it.synced(request)));
        SyncGroupResponse {
            throttle_time: Duration::ZERO,
            error: assignment.as_ref().err().copied(),
            assignment: assignment.unwrap_or_default(),
        }
    }

    pub(crate) fn heartbeat(
        &self,
        request: &HeartbeatRequest,
        context: &RequestContext<'_>,
    ) -> HeartbeatResponse {
        let result = self.change_group(&request.group, context, |group, now| {
            group.heartbeat(&request.member, request.generation, now)
        });
        HeartbeatResponse {
            throttle_time: Duration::ZERO,
            error: result.err(),
        }
    }

    pub(crate) fn leave_group(
        &self,
        request: &LeaveGroupRequest,
        context: &RequestContext<'_>,
    ) -> LeaveGroupResponse {
        let members = self.change_group(&request.group, context, |group, now| {
            if context.version < 3 {
                group.leave(&request.member, now)?;
            }
            let members = request.members.iter().map(|leaving| LeftMember {
                member: leaving.member.clone(),
                instance: leaving.instance.clone(),
                error: group.leave(&leaving.member, now).err(),
            });
            Ok(members.collect())
        });
        LeaveGroupResponse {
            throttle_time: Duration::ZERO,
            error: members.as_ref().err().copied(),
            members: members.unwrap_or_default(),
        }
    }

    /// Checks the member and the generation of a commit.
    pub(super) fn admit_commit(&self, request: &FullCommitRequest) -> Result<(), ErrorCode> {
        self.shared
            .change(|state| match state.groups.get_mut(&request.group) {
                Some(group) => group.admit_commit(request, sync::now()),
                None if request.generation.is_some() => Err(ErrorCode::IllegalGeneration),
                None => Ok(()),
            })
    }

    fn change_group<T>(
        &self,
        name: &str,
        context: &RequestContext<'_>,
        change: impl FnOnce(&mut ConsumerGroup, Instant) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        context.check()?;
        self.authorize(AccessRight::ReadGroup, name)?;
        self.shared.change(|state| {
            self.coordinated(state, name)?;
            let now = sync::now();
            let group = state.groups.entry(name.to_owned());
            let group = group.or_insert_with(|| ConsumerGroup::new(now));
            let changed = change(group, now);
            if group.has_members() {
                state.ages.entry(name.to_owned()).or_default().on_member();
            }
            changed
        })
    }

    /// Waits until `poll` returns a value or fails, or another broker becomes the coordinator.
    fn await_group<T>(
        &self,
        name: &str,
        context: &RequestContext<'_>,
        poll: impl Fn(&ConsumerGroup) -> Result<Option<T>, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        self.shared.wait_for(LONGEST_WAIT, context.stop, |state| {
            self.coordinated(state, name)
                .and(state.groups.get(name).ok_or(ErrorCode::UnknownMemberId))
                .and_then(&poll)
                .transpose()
                .ok_or(Err(ErrorCode::NotCoordinator))
        })
    }
}
