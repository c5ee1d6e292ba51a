//! Delivers partitions that the application has chosen.

use std::sync::Arc;

use crossbeam_channel::{Receiver, never};

use crate::error::Error;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::rebalancer::Rebalancer;
use crate::zk::{SessionEvent, ZkEvent};

/// An assignment that never changes. It has no owner nodes, so it outlasts ZooKeeper sessions.
pub(crate) struct FixedAssignment {
    pub(crate) partitions: Vec<ThreadPartition>,
    pub(crate) delivery: Arc<Delivery>,
    /// `None` without ZooKeeper.
    pub(crate) zk_events: Option<Receiver<ZkEvent>>,
}

impl Rebalancer for FixedAssignment {
    fn first(&mut self) -> Result<(), Error> {
        self.delivery.start(&self.partitions, None)?;
        self.delivery.settled.set(&self.delivery.owned(), []);
        self.delivery.state.set(self.delivery.consuming_state());
        Ok(())
    }

    fn run(mut self: Box<Self>) {
        let events = self.zk_events.take().unwrap_or_else(never);
        while let Some(event) = self.delivery.shutdown_begun.receive(&events) {
            if let ZkEvent::Session(event) = event {
                self.report(&event);
            }
        }
    }
}

impl FixedAssignment {
    fn report(&self, event: &SessionEvent) {
        let context = &self.delivery.context;
        match event {
            SessionEvent::Disconnected => {
                context.stats.zookeeper_disconnects.increment();
                self.delivery.state.set(ConnectorState::Disconnected);
            }
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                self.delivery.state.set(self.delivery.consuming_state());
            }
            SessionEvent::Expired | SessionEvent::LoginFailed { .. } => {}
        }
        context.events.send(event.into());
    }
}
