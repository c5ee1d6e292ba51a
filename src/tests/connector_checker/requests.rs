//! Applies faults to single requests, and passes the commits to the ledger.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::LogOrigin;
use crate::embedded::{Api, ResponseFault};
use crate::error::ErrorCode;
use crate::protocol::{FullCommitRequest, ListOffsetsRequest, OffsetCommitResponse, OffsetTime};
use crate::tests::connector_checker::history::BrokerFault;
use crate::tests::connector_checker::rules::Ledger;
use crate::tests::connector_checker::servers::Servers;
use crate::tests::connector_checker::topics::number;
use crate::tests::simulator::{RequestTap, host, set_tap, sleep};
use crate::topics::TopicStamp;
use crate::zk::tests::in_memory::Server;

pub(super) struct Requests {
    /// Never held across a point where the thread can change.
    pub(super) faults: Mutex<Faults>,
    servers: Arc<Servers>,
}

/// What goes wrong next.
#[derive(Default)]
pub(super) struct Faults {
    /// With the number of the process.
    pub(super) traps: Vec<(usize, Api, BrokerFault)>,
    /// The number of responses with an end after which that log grows.
    pub(super) writes: usize,
    /// The number of requests for an end that fail.
    pub(super) refusals: usize,
}

impl Requests {
    pub(super) fn observe(servers: &Arc<Servers>) -> Arc<Self> {
        let (ledger, seen) = (Arc::clone(&servers.ledger), Mutex::default());
        let zookeeper = &servers.cluster.sessions;
        zookeeper.observe(move |it| record_commits(it, &mut seen.lock(), &mut ledger.lock()));
        let requests = Arc::new(Self {
            faults: Mutex::default(),
            servers: Arc::clone(servers),
        });
        set_tap(Arc::<Self>::downgrade(&requests));
        requests
    }

    fn spring_trap(&self, api: Api) -> Option<BrokerFault> {
        let traps = &mut self.faults.lock().traps;
        let due = traps.iter().position(|it| (it.0, it.1) == (host(), api))?;
        Some(traps.remove(due).2)
    }

    fn record(&self, request: &FullCommitRequest, response: &OffsetCommitResponse) {
        let results = request.partitions.iter().zip(&response.partitions);
        for (commit, _) in results.filter(|it| it.1.error.is_none()) {
            let (partition, text) = (&commit.topic_partition, commit.metadata.as_deref());
            let origin = LogOrigin::of_commit(None, text.unwrap_or_default(), None);
            let is_outdated =
                TopicStamp::differ(origin.topic_id, self.servers.topic_id(partition.topic()));
            let offset = (!is_outdated).then_some(commit.offset);
            self.servers
                .ledger
                .lock()
                .store(host(), partition.topic(), number(partition), offset);
        }
    }
}

impl RequestTap for Requests {
    fn before(
        &self,
        broker: i32,
        api: Api,
        request: &dyn Any,
    ) -> ControlFlow<(), Option<ResponseFault>> {
        if matches!(api, Api::Fetch | Api::ListOffsets) {
            self.servers.ledger.lock().costs.on_request();
        }
        if api == Api::Fetch && self.servers.holds_fetches(broker) {
            return ControlFlow::Continue(Some(ResponseFault::NoResponse));
        }
        match self.spring_trap(api) {
            Some(BrokerFault::LostRequest) => return ControlFlow::Break(()),
            Some(BrokerFault::LostResponse) => {
                return ControlFlow::Continue(Some(ResponseFault::NoResponse));
            }
            Some(BrokerFault::Delay(time)) => sleep(Duration::from_millis(time)),
            None => {}
        }
        let fails = for_ends(request).is_some() && take_one(&mut self.faults.lock().refusals);
        ControlFlow::Continue(fails.then_some(ResponseFault::Error(ErrorCode::NotLeaderOrFollower)))
    }

    fn after(&self, request: &dyn Any, response: &dyn Any) {
        if let Some((request, response)) = request.downcast_ref().zip(response.downcast_ref()) {
            self.record(request, response);
        }
        for wanted in for_ends(request).iter().flat_map(|it| &it.partitions) {
            if take_one(&mut self.faults.lock().writes) {
                let partition = &wanted.topic_partition;
                self.servers.append(partition.topic(), number(partition));
            }
        }
    }
}

/// Returns a request for the ends of logs.
fn for_ends(request: &dyn Any) -> Option<&ListOffsetsRequest> {
    let request: &ListOffsetsRequest = request.downcast_ref()?;
    request
        .partitions
        .iter()
        .any(|it| it.time == OffsetTime::Latest)
        .then_some(request)
}

fn take_one(count: &mut usize) -> bool {
    count.checked_sub(1).map(|left| *count = left).is_some()
}

/// The path of each offset, and the last transaction that has written it.
type SeenCommits = BTreeMap<(&'static str, usize), (String, Option<i64>)>;

/// Passes the offset that the last request has written to the ledger.
fn record_commits(server: &Server, seen: &mut SeenCommits, ledger: &mut Ledger) {
    for topic in ledger.topics.existing() {
        for partition in 0..topic.logs.len() {
            let path = || format!("/consumers/group/offsets/{}/{partition}", topic.name);
            seen.entry((topic.name, partition))
                .or_insert_with(|| (path(), None));
        }
    }
    for ((name, partition), (path, last)) in seen {
        if std::mem::replace(last, server.modified(path)) != *last {
            let offset = server.node(path).map(|(data, _)| data.parse().unwrap());
            ledger.store(server.last_peer, name, *partition, offset);
        }
    }
}
