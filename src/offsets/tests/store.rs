//! An offset store on a simulated cluster, without a member.

use std::sync::Arc;
use std::time::Duration;

pub(super) use crate::embedded::{Api, BrokerVersion};
pub(super) use crate::error::{Error, ErrorCode};
pub(super) use crate::events::Event;
pub(super) use crate::offsets::offset_store::StartOffset::{At, First};
pub(super) use crate::offsets::tests::member::orders;
pub(super) use crate::tests::simulator::simulate;

use crate::cluster::OFFSETS_TOPIC;
use crate::context::Context;
use crate::embedded::{EmbeddedCluster, ResponseFault};
use crate::events::Events;
use crate::offsets::offset_store::{OffsetCall, OffsetStore, StartOffset, StoredOffsets};
use crate::offsets::{ZooKeeperDirectory, built_in_store};
use crate::tests::simulator::SimulatedCluster;
use crate::thread::Stopper;
use crate::zk::tests::in_memory::{Fault, Target, Trap};
use crate::zk::{NodeLifetime, ZkClient};

pub(super) const IN_KAFKA: &[(&str, &str)] = &[
    ("offsets.storage", "kafka"),
    ("dual.commit.enabled", "false"),
    ("offsets.commit.max.retries", "2"),
];

/// The node of the offset of partition 0.
pub(super) const NODE: &str = "/consumers/group/offsets/orders/0";
pub(super) const OWNER: &str = "/consumers/group/owners/orders/0";

/// A store whose session owns the only partition of `orders`.
pub(super) struct Store {
    pub(super) store: Arc<dyn OffsetStore>,
    pub(super) call: OffsetCall,
    pub(super) stopper: Stopper,
    pub(super) context: Context,
    pub(super) directory: ZooKeeperDirectory,
    events: Events,
    pub(super) zk: Arc<ZkClient>,
    pub(super) cluster: SimulatedCluster,
}

impl Store {
    pub(super) fn new(properties: &[(&str, &str)]) -> Self {
        Self::on(BrokerVersion::V0_8_2, properties)
    }

    pub(super) fn on(version: BrokerVersion, properties: &[(&str, &str)]) -> Self {
        let builder = EmbeddedCluster::builder().version(version);
        let cluster =
            SimulatedCluster::start(builder.topic("orders", 1, 1).topic(OFFSETS_TOPIC, 1, 1));
        let (zk, _) = cluster.sessions.connect();
        zk.create_with_parents(OWNER, b"group_m-0", NodeLifetime::Ephemeral)
            .unwrap();
        let ((context, events), stopper) = (Context::with(properties), Stopper::new());
        let directory = ZooKeeperDirectory::new(context.clone(), Arc::clone(&zk));
        Self {
            store: built_in_store(&context, &zk, &directory),
            call: OffsetCall::new(zk.session_id(), &stopper.signal()),
            stopper,
            context,
            directory,
            events,
            zk,
            cluster,
        }
    }

    pub(super) fn fetch(&self, partition: i32) -> Result<StoredOffsets, Error> {
        self.store.fetch(&[orders(partition)], &self.call)
    }

    /// Returns the start of partition 0 in a new assignment.
    pub(super) fn start(&self) -> Option<StartOffset> {
        self.fetch(0).unwrap().offsets.remove(&orders(0))
    }

    pub(super) fn commit(&self, partition: i32, offset: i64) -> Result<(), Error> {
        self.store
            .commit(&[(orders(partition), offset)], &self.call)?
            .remove(0)
    }

    /// Stores an offset in ZooKeeper as another client.
    pub(super) fn put(&self, offset: &str) {
        self.cluster.sessions.with(|it| it.put(NODE, offset));
    }

    pub(super) fn in_zookeeper(&self) -> Option<i64> {
        let (text, _) = self.cluster.sessions.with(|it| it.node(NODE))?;
        Some(text.parse().unwrap())
    }

    pub(super) fn recreate_topic(&self) {
        self.cluster.delete_topic("orders").unwrap();
        self.cluster.create_topic("orders", 1, 1).unwrap();
    }

    /// Makes the broker refuse the next requests of one type.
    pub(super) fn refuse(&self, api: Api, codes: &[ErrorCode]) {
        for code in codes {
            self.cluster
                .spoil_response(0, api, ResponseFault::Error(*code))
                .unwrap();
        }
    }

    /// Sets a fault for a request to ZooKeeper, after `skip` such requests.
    pub(super) fn arm(&self, target: Target, skip: usize, fault: Fault) {
        let trap = Trap {
            target,
            skip,
            fault,
        };
        self.cluster.sessions.with(|it| it.arm(0, trap));
    }

    /// Takes the requests so far, and counts those of one type.
    pub(super) fn requests(&self, api: Api) -> usize {
        self.cluster
            .take_requests()
            .iter()
            .filter(|it| it.0 == api)
            .count()
    }

    /// Takes the events so far.
    pub(super) fn reported(&self) -> Vec<Event> {
        std::iter::from_fn(|| self.events.next_timeout(Duration::ZERO)).collect()
    }
}
