//! An embedded cluster inside a simulation.

use std::any::Any;
use std::cell::RefCell;
use std::ops::{ControlFlow, Deref};
use std::sync::{Arc, Weak};

use crate::embedded::{Api, ClusterBuilder, EmbeddedCluster, ResponseFault};
use crate::tests::simulator::Route;
use crate::thread::ShutdownableThread;
use crate::zk::tests::in_memory::MemoryZooKeeper;

thread_local! {
    static TAP: RefCell<Option<Weak<dyn RequestTap>>> = const { RefCell::new(None) };
}

/// The brokers run as always, on sockets in memory. Clients reach their ZooKeeper through a [`MemoryZooKeeper`].
pub(crate) struct SimulatedCluster {
    _supervisor: ShutdownableThread,
    /// Has the faults of ZooKeeper. Those of the embedded server have no effect.
    pub(crate) sessions: Arc<MemoryZooKeeper>,
    cluster: EmbeddedCluster,
}

/// Sees the decoded requests of all brokers, in a thread with the host of the client.
pub(crate) trait RequestTap {
    /// Returns the fault of the response. A break closes the connection before the request has an effect.
    fn before(
        &self,
        _broker: i32,
        _api: Api,
        _request: &dyn Any,
    ) -> ControlFlow<(), Option<ResponseFault>> {
        ControlFlow::Continue(None)
    }

    fn after(&self, _request: &dyn Any, _response: &dyn Any) {}

    /// Changes a response before it is encoded.
    fn edit(&self, _response: &mut dyn Any) {}
}

impl SimulatedCluster {
    pub(crate) fn start(builder: ClusterBuilder) -> Self {
        let cluster = builder.start().unwrap();
        let (sessions, supervisor) = MemoryZooKeeper::serve(cluster.zookeeper());
        Self {
            _supervisor: supervisor,
            sessions,
            cluster,
        }
    }

    pub(crate) fn route_to(&self, broker: i32) -> Route {
        Route::ToPort(self.bootstrap()[usize::try_from(broker).unwrap()].port)
    }
}

impl Deref for SimulatedCluster {
    type Target = EmbeddedCluster;

    fn deref(&self) -> &EmbeddedCluster {
        &self.cluster
    }
}

/// Passes the requests of this simulation to `tap`, while that exists.
pub(crate) fn set_tap(tap: Weak<dyn RequestTap>) {
    TAP.set(Some(tap));
}

pub(crate) fn tap() -> Option<Arc<dyn RequestTap>> {
    TAP.with_borrow(|it| it.as_ref()?.upgrade())
}
