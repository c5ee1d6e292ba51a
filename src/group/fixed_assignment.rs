//! Delivers partitions that the application has chosen.

use std::collections::BTreeSet;
use std::sync::Arc;

use crossbeam_channel::{Receiver, select};

use crate::error::Error;
use crate::group::connector_state::{ConnectorState, StateCell};
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::rebalancer::Rebalancer;
use crate::zk::{SessionEvent, ZkEvent};

/// An assignment that never changes. It has no owner nodes, so it outlasts ZooKeeper sessions.
pub(crate) struct FixedAssignment {
    pub(crate) partitions: Vec<ThreadPartition>,
    pub(crate) delivery: Arc<Delivery>,
    pub(crate) state: Arc<StateCell>,
    /// `None` without ZooKeeper.
    pub(crate) zk_events: Option<Receiver<ZkEvent>>,
}

impl Rebalancer for FixedAssignment {
    fn first(&mut self) -> Result<(), Error> {
        self.delivery
            .start(&self.partitions, None, &BTreeSet::new())
            .inspect_err(|_| self.delivery.lose())?;
        self.state.set(self.delivery.consuming_state());
        Ok(())
    }

    fn run(self: Box<Self>) {
        while let Some(event) = self.next_event() {
            if let ZkEvent::Session(event) = event {
                self.report(&event);
            }
        }
    }
}

impl FixedAssignment {
    /// Waits for an event. `None` at the shutdown, and without ZooKeeper.
    fn next_event(&self) -> Option<ZkEvent> {
        let events = self.zk_events.as_ref()?;
        select! {
            recv(events) -> event => event.ok(),
            recv(self.delivery.stop.receiver()) -> _ => None,
        }
    }

    fn report(&self, event: &SessionEvent) {
        let context = &self.delivery.context;
        match event {
            SessionEvent::Disconnected => {
                context.stats.zookeeper_disconnects.increment();
                self.state.set(ConnectorState::Disconnected);
            }
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                self.state.set(self.delivery.consuming_state());
            }
            SessionEvent::Expired | SessionEvent::LoginFailed { .. } => {}
        }
        context.events.send(event.into());
    }
}
