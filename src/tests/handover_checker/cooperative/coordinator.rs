//! Sees the requests of the members, and spoils them. Each start of a member has its own host.

use std::any::{Any, TypeId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Instant;

use parking_lot::Mutex;

use crate::embedded::ResponseFault;
use crate::protocol::group::consumer_protocol::{decode_assignment, decode_claim};
use crate::protocol::group::{JoinGroupRequest, SyncGroupRequest, SyncGroupResponse};
use crate::tests::handover_checker::cooperative::history::Fault;
use crate::tests::kit::*;
use crate::tests::simulator::{RequestTap, host};

pub(super) const SESSION: Duration = seconds(10);
pub(super) const REBALANCE_TIMEOUT: Duration = seconds(20);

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
    /// The JoinGroup requests since the last check.
    pub(super) joins: Vec<Join>,
    /// The partitions that an assignment of each host has lacked, with the time of the last such assignment.
    pub(super) lacked: BTreeMap<(usize, i32), Instant>,
}

pub(super) struct Join {
    pub(super) host: usize,
    /// The names of its protocols, separated by commas.
    pub(super) assignors: String,
    pub(super) version: u8,
    pub(super) owned: Vec<TopicPartition>,
}

impl RequestTap for Coordinator {
    fn before(
        &self,
        _: i32,
        api: Api,
        request: &dyn Any,
    ) -> ControlFlow<(), Option<ResponseFault>> {
        let mut traffic = self.0.lock();
        traffic.joins.extend(request.downcast_ref().map(Join::of));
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
                Fault::LoseResponse => Duration::ZERO,
                Fault::DelayResponse => RESPONSE_DELAY,
                Fault::Hold | Fault::CutOff => OUTAGE,
            };
            traffic.begun.push((fault, now() + time));
        }
        drop(traffic);
        match fault {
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
        let all = 0..crate::tests::handover_checker::history::PARTITIONS;
        let lacked = all.filter(|it| !assigned.contains(&orders(*it)));
        self.0
            .lock()
            .lacked
            .extend(lacked.map(|it| ((host(), it), now())));
    }
}

impl Join {
    fn of(request: &JoinGroupRequest) -> Self {
        let names = Vec::from_iter(request.protocols.iter().map(|it| it.name.as_str()));
        let subscription = &request.protocols[0].subscription;
        Self {
            host: host(),
            assignors: names.join(","),
            version: subscription[1],
            owned: decode_claim(subscription).unwrap().partitions,
        }
    }
}
