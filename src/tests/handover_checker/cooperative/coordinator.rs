//! Sees the requests of the members, and spoils them. Each start of a member has its own host.

use std::any::{Any, TypeId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Instant;

use parking_lot::Mutex;

use crate::embedded::ResponseFault;
use crate::protocol::ErrorCode;
use crate::protocol::group::consumer_protocol::{decode_assignment, decode_claim};
use crate::protocol::group::{JoinGroupRequest, SyncGroupRequest, SyncGroupResponse};
use crate::tests::handover_checker::cooperative::history::{CallFault, Fault};
use crate::tests::handover_checker::history::PARTITIONS;
use crate::tests::kit::*;
use crate::tests::simulator::{RequestTap, host};

pub(super) const SESSION: Duration = seconds(10);

/// The time for which a member is cut off, or its request is held.
const OUTAGE: Duration = seconds(25);

const RESPONSE_DELAY: Duration = millis(1100);

#[derive(Default)]
pub(super) struct Coordinator(pub(super) Mutex<Traffic>);

#[derive(Default)]
pub(super) struct Traffic {
    /// The fault that each host meets at its next request of a type.
    pub(super) faults: BTreeMap<usize, (Api, Fault)>,
    pub(super) assignment_delay: Duration,
    /// The running requests whose responses are late, by host and type.
    delayed: BTreeSet<(usize, TypeId)>,
    /// The faults that have begun since the last check, with their ends.
    pub(super) begun: Vec<(Fault, Instant)>,
    /// The same for the faults of callbacks.
    pub(super) faulty_calls: Vec<(CallFault, Instant)>,
    /// The type of request that each host loses with all its copies, and when that began.
    pub(super) losing: BTreeMap<usize, (Api, Instant)>,
    /// The JoinGroup requests since the last check.
    pub(super) joins: Vec<Join>,
    /// The partitions that an assignment of each host has lacked, with the time of the last such assignment.
    pub(super) lacked: BTreeMap<(usize, i32), Instant>,
    /// The last assignment of each host.
    pub(super) shares: BTreeMap<usize, Share>,
    /// The partitions in the last JoinGroup of each host.
    claims: BTreeMap<usize, Vec<TopicPartition>>,
}

pub(super) struct Share {
    partitions: Vec<TopicPartition>,
    /// When an assignment has last differed from the one before.
    pub(super) changed: Instant,
}

impl Traffic {
    /// Whether the last assignment of the `host` lacks a partition that it has claimed, so that it must join again.
    pub(super) fn owes_join(&self, host: usize) -> bool {
        let (Some(claimed), Some(share)) = (self.claims.get(&host), self.shares.get(&host)) else {
            return false;
        };
        claimed.iter().any(|it| !share.partitions.contains(it))
    }

    fn on_join(&mut self, request: &JoinGroupRequest) {
        let names = Vec::from_iter(request.protocols.iter().map(|it| it.name.as_str()));
        let subscription = &request.protocols[0].subscription;
        let owned = decode_claim(subscription).unwrap().partitions;
        let mut share = self
            .shares
            .get(&host())
            .into_iter()
            .flat_map(|it| &it.partitions);
        self.joins.push(Join {
            host: host(),
            assignors: names.join(","),
            version: subscription[1],
            claims_share: share.all(|it| owned.contains(it)),
            owned: owned.clone(),
        });
        self.claims.insert(host(), owned);
    }

    fn on_assignment(&mut self, partitions: Vec<TopicPartition>) {
        let lacked = (0..PARTITIONS).filter(|it| !partitions.contains(&orders(*it)));
        self.lacked.extend(lacked.map(|it| ((host(), it), now())));
        if self
            .shares
            .get(&host())
            .is_none_or(|it| it.partitions != partitions)
        {
            let changed = now();
            self.shares.insert(
                host(),
                Share {
                    partitions,
                    changed,
                },
            );
        }
    }

    /// Whether this request is a copy of one that has met [`Fault::LoseAll`].
    fn is_lost_copy(&self, api: Api) -> bool {
        let losing = self.losing.get(&host());
        losing.is_some_and(|(lost, since)| *lost == api && now() < *since + OUTAGE)
    }
}

pub(super) struct Join {
    pub(super) host: usize,
    /// The names of its protocols, separated by commas.
    pub(super) assignors: String,
    pub(super) version: u8,
    pub(super) owned: Vec<TopicPartition>,
    /// Whether these include its whole last assignment.
    pub(super) claims_share: bool,
}

impl RequestTap for Coordinator {
    fn before(
        &self,
        _: i32,
        api: Api,
        request: &dyn Any,
    ) -> ControlFlow<(), Option<ResponseFault>> {
        let mut traffic = self.0.lock();
        if let Some(join) = request.downcast_ref() {
            traffic.on_join(join);
        }
        let mut delay = Duration::ZERO;
        if request
            .downcast_ref()
            .is_some_and(|it: &SyncGroupRequest| !it.assignments.is_empty())
        {
            delay = std::mem::take(&mut traffic.assignment_delay);
        }
        let fault = traffic
            .faults
            .get(&host())
            .filter(|it| it.0 == api)
            .map(|it| it.1);
        if let Some(fault) = fault {
            traffic.faults.remove(&host());
            let time = match fault {
                Fault::LoseResponse | Fault::Refuse => Duration::ZERO,
                Fault::DelayResponse => RESPONSE_DELAY,
                Fault::Lose | Fault::LoseAll | Fault::Hold | Fault::CutOff => OUTAGE,
            };
            if fault == Fault::LoseAll {
                traffic.losing.insert(host(), (api, now()));
            }
            traffic.begun.push((fault, now() + time));
        }
        let fault = fault.or(traffic.is_lost_copy(api).then_some(Fault::LoseAll));
        drop(traffic);
        match fault {
            Some(Fault::Refuse) => {
                let refusal = ResponseFault::Error(ErrorCode::RequestTimedOut);
                return ControlFlow::Continue(Some(refusal));
            }
            Some(Fault::Lose | Fault::LoseAll) => {
                sleep(OUTAGE);
                return ControlFlow::Break(());
            }
            Some(Fault::LoseResponse) => {
                return ControlFlow::Continue(Some(ResponseFault::NoResponse));
            }
            Some(Fault::DelayResponse) => {
                _ = self.0.lock().delayed.insert((host(), request.type_id()))
            }
            Some(Fault::Hold) => delay = OUTAGE,
            Some(Fault::CutOff) => {
                let route = Route::From(host());
                network(|it| it.disturb(route, NetworkFault::Silence, OUTAGE));
            }
            None => {}
        }
        if !delay.is_zero() {
            sleep(delay);
        }
        ControlFlow::Continue(None)
    }

    fn after(&self, request: &dyn Any, response: &dyn Any) {
        let is_delayed = self.0.lock().delayed.remove(&(host(), request.type_id()));
        if is_delayed {
            sleep(RESPONSE_DELAY);
        }
        let Some(SyncGroupResponse {
            error: None,
            assignment,
            ..
        }) = response.downcast_ref()
        else {
            return;
        };
        let assigned = decode_assignment(assignment).unwrap();
        self.0.lock().on_assignment(assigned);
    }
}
