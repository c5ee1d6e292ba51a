//! Delivers partitions outside a group. It takes the place of the rebalances, and runs in their thread.

use std::sync::Arc;

use crossbeam_channel::{Receiver, RecvTimeoutError, never};

use crate::error::{Error, StreamError};
use crate::group::connector_state::ConnectorState;
use crate::group::delivery::{Delivery, ThreadPartition};
use crate::group::rebalancer::Rebalancer;
use crate::group::ungrouped::topic_follower::{FollowerParts, TICK, TopicFollower};
use crate::sync;
use crate::topics::{Sightings, TopicChange};
use crate::zk::{SessionEvent, ZkEvent};

/// An assignment without owner nodes, so it outlasts ZooKeeper sessions.
pub(crate) struct UngroupedAssignment {
    partitions: Vec<ThreadPartition>,
    /// The response in which the `partitions` were found. Empty after the start.
    found: Sightings,
    delivery: Arc<Delivery>,
    follower: TopicFollower,
    /// `None` without ZooKeeper.
    zk_events: Option<Receiver<ZkEvent>>,
    /// Begins the shutdown in another thread, because the shutdown joins ours.
    shut_down: Box<dyn Fn() + Send>,
}

impl Rebalancer for UngroupedAssignment {
    fn first(&mut self) -> Result<(), Error> {
        let found = std::mem::take(&mut self.found);
        let is_service = self.delivery.job().is_none();
        if is_service {
            self.follower.on_start(&found);
        }
        self.delivery.start(&self.partitions, None)?;
        self.follower.settle();
        let delivery = &self.delivery;
        delivery.state.set(delivery.consuming_state());
        if self.zk_events.is_some() {
            // The first check sets the watches.
            self.follower.request_check();
        }
        Ok(())
    }

    fn run(mut self: Box<Self>) {
        let delivery = Arc::clone(&self.delivery);
        let stop = &delivery.shutdown_begun;
        let mut events = self.zk_events.clone().unwrap_or_else(never);
        let is_service = delivery.job().is_none();
        while !stop.is_stopped() {
            if is_service && let Some(topic) = self.follower.follow_topics() {
                return self.end_streams(topic);
            }
            match sync::receive_or_stop(&events, &[stop.receiver()], sync::now() + TICK) {
                Ok(first) => {
                    self.on_event(&first);
                    events.try_iter().for_each(|it| self.on_event(&it));
                }
                Err(RecvTimeoutError::Disconnected) => events = never(),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }
}

impl UngroupedAssignment {
    pub(crate) fn new(
        parts: FollowerParts,
        partitions: Vec<ThreadPartition>,
        found: Sightings,
        zk_events: Option<Receiver<ZkEvent>>,
        shut_down: Box<dyn Fn() + Send>,
    ) -> Self {
        Self {
            partitions,
            delivery: Arc::clone(&parts.delivery),
            follower: TopicFollower::new(parts, &found),
            found,
            zk_events,
            shut_down,
        }
    }

    /// Shuts the member down, so that its streams return the error and end.
    fn end_streams(&self, topic: String) {
        let delivery = &self.delivery;
        delivery.settled.clear();
        // Otherwise the last commit would store offsets of the old topic for the new one.
        let owned = delivery.owned();
        let infos = owned.infos();
        for info in infos.filter(|it| it.topic_partition().topic() == topic) {
            info.with_state(|state| state.end_topic(TopicChange::Deleted));
        }
        let error = StreamError::TopicRecreated { topic };
        error!("{error}");
        delivery.context.final_error.get_or_init(|| error);
        (self.shut_down)();
    }

    fn on_event(&mut self, event: &ZkEvent) {
        // A watch has fired, or a new session has none.
        self.follower.request_check();
        let ZkEvent::Session(event) = event else {
            return;
        };
        let delivery = &self.delivery;
        match event {
            SessionEvent::Disconnected => {
                delivery.context.stats.zookeeper_disconnects.increment();
                delivery.state.set(ConnectorState::Disconnected);
            }
            SessionEvent::Reconnected | SessionEvent::Established { .. } => {
                delivery.state.set(delivery.consuming_state());
            }
            SessionEvent::Expired | SessionEvent::LoginFailed { .. } => {}
        }
        delivery.context.events.send(event.into());
    }
}
