//! The id, generation and lease of a member.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, bounded};

use crate::cluster::TopicPartition;
use crate::context::Context;
use crate::error::{Error, ErrorCode};
use crate::events::Event;
use crate::group::rebalance_schedule::SHORTEST_BACKOFF;
use crate::net::{CallEnd, Generation, GroupChannel};
use crate::protocol::Request;
use crate::protocol::group::consumer_protocol::{PROTOCOL_TYPE, encode_subscription};
use crate::protocol::group::{
    GroupProtocol, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeavingMember, MemberAssignment, SyncGroupRequest,
};
use crate::sync::{self, Mutex};
use crate::thread::{StopSignal, Stopper};

/// Time limit for leaving. After a failure, the other members wait for the session timeout.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Sends the requests of a member, and tracks its state. Shared by the threads `rebalance` and `heartbeat`.
pub(super) struct Membership {
    context: Context,
    channel: GroupChannel,
    state: Mutex<MemberState>,
    notify: Sender<()>,
    /// Receives a message after each heartbeat, which may change the [`status`](Self::status).
    pub(super) changes: Receiver<()>,
}

#[derive(Default)]
struct MemberState {
    /// Empty until the coordinator has assigned one.
    id: String,
    /// Counts the assignments. Each one is a session.
    /// Generation numbers can repeat, so they cannot identify one.
    session_id: i64,
    /// `None` while joining, and after the coordinator has rejected it.
    generation: Option<i32>,
    /// `None` before the first heartbeat of the generation.
    lease_ends: Option<Instant>,
    is_rebalancing: bool,
}

/// The state of a member in its last generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberStatus {
    /// The member owns its partitions until this time, at least.
    Stable(Instant),
    /// The member still owns its partitions, and the group waits for their release.
    Rebalancing,
    /// No heartbeat has succeeded for too long.
    LeaseEnded,
    /// The member has no generation.
    Out,
}

impl Membership {
    pub(super) fn new(context: Context, channel: GroupChannel) -> Self {
        let (notify, changes) = bounded(1);
        Self {
            context,
            channel,
            state: Mutex::default(),
            notify,
            changes,
        }
    }

    pub(super) fn status(&self) -> MemberStatus {
        self.state.lock().status()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.channel.is_connected()
    }

    pub(super) fn session_id(&self) -> Option<i64> {
        let state = self.state.lock();
        state.generation.map(|_| state.session_id)
    }

    pub(super) fn is_leased(&self, session_id: i64) -> bool {
        let state = self.state.lock();
        state.session_id == session_id
            && matches!(
                state.status(),
                MemberStatus::Stable(_) | MemberStatus::Rebalancing
            )
    }

    pub(super) fn generation(&self, session_id: i64) -> Option<Generation> {
        let state = self.state.lock();
        Some(Generation {
            number: state
                .generation
                .filter(|_| state.session_id == session_id)?,
            member: state.id.clone(),
        })
    }

    /// Ends the current generation, and waits until all members have joined the next one.
    pub(super) fn join(
        &self,
        topics: &[String],
        stop: &StopSignal,
    ) -> Result<JoinGroupResponse, Error> {
        self.state.lock().generation = None;
        // A new member gets only its id in the first response (KIP-394).
        for _ in 0..2 {
            let request = self.join_request(topics)?;
            let response = self.channel.join(&request, &CallEnd::at(stop));
            let response = response.inspect_err(|error| self.drop_unknown_id(error))?;
            if !response.member.is_empty() && response.member != request.member {
                let member = response.member.clone();
                self.state.lock().id.clone_from(&member);
                self.context.events.send(Event::Registered { member });
            }
            if response.error.is_none() {
                return Ok(response);
            }
        }
        Err(Error::GroupChanged)
    }

    /// Waits for the leader's assignment. Returns the new session id and its partitions.
    pub(super) fn sync(
        &self,
        joined: JoinGroupResponse,
        assignments: Vec<MemberAssignment>,
        stop: &StopSignal,
    ) -> Result<(i64, Vec<TopicPartition>), Error> {
        let request = SyncGroupRequest {
            group: self.context.config.group_id().to_owned(),
            generation: joined.generation,
            member: joined.member,
            instance: None,
            assignments,
        };
        let partitions = self.channel.sync(&request, &CallEnd::at(stop));
        let partitions = partitions.inspect_err(|error| self.drop_unknown_id(error))?;
        let mut state = self.state.lock();
        *state = MemberState {
            id: request.member,
            session_id: state.session_id.wrapping_add(1),
            generation: Some(request.generation),
            ..MemberState::default()
        };
        Ok((state.session_id, partitions))
    }

    /// Sends a heartbeat, which renews the lease of `session_id` or ends its generation.
    pub(super) fn heartbeat(
        self: &Arc<Self>,
        session_id: i64,
        stop: &StopSignal,
    ) -> Result<(), Error> {
        let generation = self.generation(session_id).ok_or(Error::GroupChanged)?;
        let request = HeartbeatRequest {
            group: self.context.config.group_id().to_owned(),
            generation: generation.number,
            member: generation.member,
            instance: None,
        };
        // A heartbeat without a response must not block the channel for the next JoinGroup.
        let this = Arc::downgrade(self);
        let end = CallEnd::unless(stop, move || {
            this.upgrade()
                .is_some_and(|it| it.session_id() == Some(session_id))
        });
        let lease_ends = sync::now() + self.context.config.heartbeat_lease();
        let result = self.channel.heartbeat(&request, &end);
        let event = self.state.lock().apply(session_id, &result, lease_ends);
        if let Some(event) = event {
            self.context.events.send(event);
        }
        // Fails if the last message is still unread.
        let _ = self.notify.try_send(());
        match result {
            Err(Error::Closed) if !stop.is_stopped() => Err(Error::GroupChanged),
            result => result,
        }
    }

    /// Leaves the group, if the member has an id.
    pub(super) fn leave(&self) {
        self.state.lock().generation = None;
        let member = mem::take(&mut self.state.lock().id);
        if member.is_empty() {
            return;
        }
        let request = LeaveGroupRequest {
            group: self.context.config.group_id().to_owned(),
            members: vec![LeavingMember {
                member,
                instance: None,
            }],
        };
        let (never, deadline) = (Stopper::new(), sync::now() + LEAVE_TIMEOUT);
        let end = CallEnd::unless(&never.signal(), move || sync::now() < deadline);
        let reason = loop {
            match self.channel.leave(&request, &end) {
                Ok(()) => return,
                Err(Error::Closed) => break String::from("the coordinator did not respond"),
                Err(error) if !error.is_retriable() => break error.chain(),
                Err(_) => end.stop.pause(SHORTEST_BACKOFF),
            };
        };
        log::warn!("cannot leave the group before session.timeout.ms has passed: {reason}");
    }

    fn join_request(&self, topics: &[String]) -> Result<JoinGroupRequest, Error> {
        let config = &self.context.config;
        let name = config.partition_assignment_strategy().to_string();
        let subscription = encode_subscription(topics).map_err(|source| Error::Request {
            api: JoinGroupRequest::API,
            source: source.into(),
        })?;
        Ok(JoinGroupRequest {
            group: config.group_id().to_owned(),
            session_timeout: config.session_timeout(),
            rebalance_timeout: config.rebalance_timeout(),
            member: self.state.lock().id.clone(),
            instance: None,
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocols: vec![GroupProtocol { name, subscription }],
        })
    }

    fn drop_unknown_id(&self, error: &Error) {
        if code_of(error) == Some(ErrorCode::UnknownMemberId) {
            self.state.lock().id.clear();
        }
    }
}

impl MemberState {
    fn status(&self) -> MemberStatus {
        match self.lease_ends.filter(|end| sync::now() < *end) {
            _ if self.generation.is_none() => MemberStatus::Out,
            None => MemberStatus::LeaseEnded,
            Some(_) if self.is_rebalancing => MemberStatus::Rebalancing,
            Some(end) => MemberStatus::Stable(end),
        }
    }

    /// Applies the result of a heartbeat, unless the generation has changed since it was sent.
    fn apply(
        &mut self,
        session_id: i64,
        result: &Result<(), Error>,
        lease_ends: Instant,
    ) -> Option<Event> {
        if self.session_id != session_id || self.generation.is_none() {
            return None;
        }
        if let Err(error) = result {
            let code = code_of(error).filter(|code| !code.is_retriable())?;
            if code != ErrorCode::RebalanceInProgress {
                self.generation = None;
                if code != ErrorCode::IllegalGeneration {
                    self.id.clear();
                }
                let reason = error.chain();
                return Some(Event::MembershipLost { reason });
            }
            self.is_rebalancing = true;
        }
        self.lease_ends = self.lease_ends.max(Some(lease_ends));
        None
    }
}

/// Returns the code with which a broker has rejected a request.
pub(super) fn code_of(error: &Error) -> Option<ErrorCode> {
    match error {
        Error::Refused { code, .. } => Some(*code),
        Error::Coordinator { code, .. } => *code,
        _ => None,
    }
}
