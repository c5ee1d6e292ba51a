//! The changes of the cluster that ZooKeeper does not contain yet.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::embedded::broker::control::cluster_state::{ClusterState, SharedState};
use crate::embedded::broker::control::registry::Registry;
use crate::embedded::zookeeper::NodeError;

/// Collects changes, and writes the latest state to ZooKeeper as soon as it is reachable.
#[derive(Debug)]
pub(crate) struct ZooKeeperUpdates {
    pub(crate) registry: Registry,
    unwritten: BTreeSet<Unwritten>,
    /// The broker that ZooKeeper names as the controller.
    controller: Option<i32>,
    /// Number of changes of the controller.
    pub(crate) epoch: i32,
    /// Whether the last write failed. Avoids a warning per attempt.
    has_failed: bool,
}

/// A part of the state, in the order of writing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Unwritten {
    Layout,
    Broker(i32),
    Topic(String),
    Partition(TopicPartition),
    Controller,
}

impl ZooKeeperUpdates {
    pub(crate) fn new(registry: Registry) -> Self {
        Self {
            registry,
            unwritten: BTreeSet::from([Unwritten::Layout]),
            controller: None,
            epoch: 0,
            has_failed: false,
        }
    }

    /// Adds a broker that started or stopped.
    pub(crate) fn add_broker(&mut self, id: i32) {
        self.unwritten.insert(Unwritten::Broker(id));
        self.unwritten.insert(Unwritten::Controller);
    }

    pub(crate) fn add_topic(&mut self, topic: &str, partitions: Range<i32>) {
        self.unwritten.insert(Unwritten::Topic(topic.to_owned()));
        self.add_partitions(partitions.map(|number| TopicPartition::new(topic, number)));
    }

    /// Adds partitions whose leader or replicas changed.
    pub(crate) fn add_partitions(&mut self, changed: impl IntoIterator<Item = TopicPartition>) {
        let changed = changed.into_iter().map(Unwritten::Partition);
        self.unwritten.extend(changed);
    }

    /// Adds a deleted topic, and drops the changes of its partitions.
    pub(crate) fn delete_topic(&mut self, topic: &str) {
        self.unwritten
            .retain(|part| !matches!(part, Unwritten::Partition(tp) if tp.topic() == topic));
        self.unwritten.insert(Unwritten::Topic(topic.to_owned()));
    }

    /// Writes the changes to ZooKeeper until a write fails.
    pub(crate) fn write_out(&mut self, shared: &SharedState) {
        while let Some(part) = self.unwritten.first().cloned() {
            if let Err(error) = self.write_part(shared, &part) {
                if !self.has_failed {
                    warn!("cannot write {part:?} to zookeeper, will retry: {error}");
                }
                self.has_failed = true;
                return;
            }
            self.unwritten.remove(&part);
        }
        self.has_failed = false;
    }

    fn write_part(&mut self, shared: &SharedState, part: &Unwritten) -> Result<(), NodeError> {
        let registry = &mut self.registry;
        match part {
            Unwritten::Layout => registry.write_layout(),
            Unwritten::Broker(id) => {
                let broker = shared.read(|state| {
                    let broker = state.brokers.get(id).filter(|b| b.is_registered);
                    broker.cloned()
                });
                match broker {
                    Some(broker) => registry.write_broker(
                        *id,
                        &broker,
                        shared.read(|state| state.settings.listener),
                    ),
                    None => {
                        registry.remove_broker(*id);
                        Ok(())
                    }
                }
            }
            Unwritten::Topic(topic) => {
                let partitions = shared.read(|state| state.topics.get(topic).cloned());
                match partitions {
                    Some(partitions) => registry.write_topic(topic, &partitions),
                    None => registry.delete_topic(topic),
                }
            }
            Unwritten::Partition(tp) => {
                let partition = shared.read(|state| state.partition(tp).cloned());
                let written = |partition| registry.write_partition(tp, &partition, self.epoch);
                partition.map_or(Ok(()), written)
            }
            Unwritten::Controller => self.write_controller(shared),
        }
    }

    fn write_controller(&mut self, shared: &SharedState) -> Result<(), NodeError> {
        let registered = shared.read(ClusterState::registered);
        let stays = |id| registered.iter().any(|broker| broker.id == id);
        let first = registered.first().map(|broker| broker.id);
        let controller = self.controller.filter(|id| stays(*id)).or(first);
        if self.controller != controller && controller.is_some() {
            self.epoch = self.epoch.saturating_add(1);
        }
        self.controller = controller;
        match controller {
            Some(id) => self.registry.write_controller(id, self.epoch),
            None => Ok(()),
        }
    }
}
