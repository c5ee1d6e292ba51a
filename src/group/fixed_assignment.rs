//! Delivers partitions that the application has chosen.

use std::collections::BTreeSet;
use std::sync::Arc;

use crossbeam_channel::{Receiver, never, select, tick};

use crate::coordination::TopicPartitions;
use crate::error::Error;
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::rebalance_schedule::SHORTEST_BACKOFF;
use crate::group::rebalancer::Rebalancer;
use crate::zk::{SessionEvent, ZkEvent};

/// An assignment that never changes. It has no owner nodes, so it outlasts ZooKeeper sessions.
pub(crate) struct FixedAssignment {
    pub(crate) partitions: Vec<ThreadPartition>,
    /// The topics at the start. `missing` is from the last check.
    pub(crate) topics: TopicPartitions,
    pub(crate) delivery: Arc<Delivery>,
    /// `None` without ZooKeeper.
    pub(crate) zk_events: Option<Receiver<ZkEvent>>,
}

impl Rebalancer for FixedAssignment {
    fn first(&mut self) -> Result<(), Error> {
        self.delivery
            .start(&self.partitions, None, &BTreeSet::new())?;
        self.delivery.state.set(self.delivery.consuming_state());
        Ok(())
    }

    fn run(mut self: Box<Self>) {
        let config = &self.delivery.context.config;
        let checks = if self.delivery.job().is_some() {
            tick(config.rebalance_backoff().max(SHORTEST_BACKOFF))
        } else {
            never()
        };
        let events = self.zk_events.take().unwrap_or_else(never);
        let stop = self.delivery.stop.clone();
        loop {
            select! {
                recv(events) -> event => match event {
                    Ok(ZkEvent::Session(event)) => self.report(&event),
                    Ok(_) => {}
                    Err(_) => return,
                },
                recv(checks) -> _ => self.stop_deleted_topics(),
                recv(stop.receiver()) -> _ => return,
            }
        }
    }
}

impl FixedAssignment {
    /// Stops the partitions of deleted topics, for which a job would wait forever.
    fn stop_deleted_topics(&mut self) {
        let Delivery { session, stop, .. } = &*self.delivery;
        let names: Vec<String> = self.topics.partitions.keys().cloned().collect();
        let now = match session.partitions(&names, stop) {
            Ok(now) => now,
            Err(error) => return log::debug!("topics not checked: {}", error.chain()),
        };
        for info in self.delivery.owned().infos() {
            let topic = info.topic_partition().topic();
            let is_missing = |of: &TopicPartitions| of.missing.iter().any(|it| it == topic);
            // A starting broker omits topics for a moment, so one response is not enough.
            if (is_missing(&self.topics) && is_missing(&now))
                || now.created.get(topic) > self.topics.created.get(topic)
            {
                info.update(|state| state.on_deleted());
                info.queue().nudge();
            }
        }
        self.topics.missing = now.missing;
    }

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
