//! The controller: elects leaders, and creates and deletes topics.

use std::fs;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::cluster::TopicId;
use crate::cluster::{BrokerAddress, TopicPartition};
use crate::embedded::broker::control::cluster_state::{BrokerState, ClusterState, SharedState};
use crate::embedded::broker::control::registry::Registry;
use crate::embedded::broker::control::replica_assignment::{new_partitions, spread};
use crate::embedded::broker::control::stored_topic::{store_id, stored_topics};
use crate::embedded::broker::control::topic_name;
use crate::embedded::broker::control::zookeeper_updates::ZooKeeperUpdates;
use crate::error::Error;
use crate::sync;

/// Changes the state of the cluster, and then writes it to ZooKeeper.
///
/// It belongs to no broker; ZooKeeper names the broker with the lowest id as the controller. The cluster works without
/// ZooKeeper, which gets the changes later.
#[derive(Debug)]
pub(crate) struct Controller {
    shared: Arc<SharedState>,
    /// Held while writing to ZooKeeper, to keep the order of changes. Locked before the state.
    updates: Mutex<ZooKeeperUpdates>,
}

impl Controller {
    pub(crate) fn new(shared: Arc<SharedState>, registry: Registry) -> Self {
        Self {
            shared,
            updates: Mutex::new(ZooKeeperUpdates::new(registry)),
        }
    }

    /// Creates a topic with the replicas that `assign` returns for each partition. Returns `false` if it exists.
    pub(crate) fn create_topic(
        &self,
        topic: &str,
        assign: impl FnOnce(&ClusterState) -> Result<Vec<Vec<i32>>, Error>,
    ) -> Result<bool, Error> {
        topic_name::check(topic)?;
        let mut updates = self.updates.lock();
        let count = self.shared.change(|state| {
            if state.topics.contains_key(topic) {
                return Ok::<_, Error>(None);
            }
            let mut partitions = new_partitions(state, topic, 0, assign(state)?)?;
            if let Some(first) = partitions.first_mut() {
                first.topic_id = TopicId::new(sync::random().into());
                if let Some((folder, id)) = state.settings.log_dir.as_ref().zip(first.topic_id) {
                    store_id(&folder.join(topic), id)?;
                }
            }
            let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
            state.topics.insert(topic.to_owned(), partitions);
            Ok(Some(count))
        })?;
        if let Some(count) = count {
            updates.add_topic(topic, 0..count);
            updates.write_out(&self.shared);
        }
        Ok(count.is_some())
    }

    /// Adds partitions to a topic, with as many replicas as partition 0.
    pub(crate) fn add_partitions(&self, topic: &str, total: i32) -> Result<(), Error> {
        let mut updates = self.updates.lock();
        let first_new = self.shared.change(|state| {
            let present = state.topics.get(topic).ok_or_else(|| unknown(topic))?;
            let count = i32::try_from(present.len()).unwrap_or(i32::MAX);
            if total < count {
                let reason = format!("{topic} has {count}, and cannot shrink to {total}");
                return Err(Error::invalid_argument("partitions", reason));
            }
            let replicas = present.first().map_or(1, |first| first.replicas.len());
            let assignment = spread(state, total, replicas, present.len())?;
            let added = new_partitions(state, topic, present.len(), assignment)?;
            let partitions = state.topics.entry(topic.to_owned()).or_default();
            partitions.extend(added);
            Ok(count)
        })?;
        updates.add_topic(topic, first_new..total);
        updates.write_out(&self.shared);
        Ok(())
    }

    pub(crate) fn delete_topic(&self, topic: &str) -> Result<(), Error> {
        let mut updates = self.updates.lock();
        let deleted = self.shared.change(|state| state.topics.remove(topic));
        deleted.ok_or_else(|| unknown(topic))?;
        self.delete_logs(topic);
        updates.delete_topic(topic);
        updates.write_out(&self.shared);
        Ok(())
    }

    pub(crate) fn move_leader(
        &self,
        tp: &TopicPartition,
        broker: i32,
        log_end: Option<i64>,
    ) -> Result<(), Error> {
        let mut updates = self.updates.lock();
        let has_moved = self.shared.change(|state| {
            let is_running = state.is_running(broker);
            state.change_partition(tp, |partition, keeps_up| {
                let has_moved = is_running
                    && match log_end {
                        Some(end) => partition.force_leader(broker, end),
                        None => partition.move_leader(broker),
                    };
                partition.replicate(keeps_up);
                has_moved
            })
        });
        match has_moved {
            None => Err(unknown(&tp.to_string())),
            Some(false) => Err(Error::invalid_argument(
                "leader",
                format!("broker {broker} is not a running replica in sync of {tp}"),
            )),
            Some(true) => {
                updates.add_partitions([tp.clone()]);
                updates.write_out(&self.shared);
                Ok(())
            }
        }
    }

    /// Loads the topics of an earlier cluster from ZooKeeper and the log folder, before any broker starts.
    pub(crate) fn restore(&self) -> Result<(), Error> {
        let settings = self.shared.read(|state| state.settings.clone());
        let Some(folder) = &settings.log_dir else {
            return Ok(());
        };
        let mut updates = self.updates.lock();
        let (epoch, topics) = stored_topics(&mut updates.registry)?;
        updates.epoch = epoch;
        for topic in topics {
            let segment_bytes = self.shared.read(|state| state.segment_bytes(&topic.name));
            let will_start = |id| settings.versions.contains_key(&id);
            let partitions = topic.restore(folder, segment_bytes, will_start)?;
            let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
            updates.add_topic(&topic.name, 0..count);
            self.shared
                .change(|state| state.topics.insert(topic.name, partitions));
        }
        Ok(())
    }

    /// Registers a broker that has started. Its replicas catch up, or lead partitions without a leader.
    pub(crate) fn broker_started(&self, id: i32, address: BrokerAddress) {
        let mut updates = self.updates.lock();
        self.end_session(&mut updates, id);
        let changed = self.shared.change(|state| {
            let starts = state.brokers.get(&id).map_or(0, |b| b.incarnation);
            let host = state.settings.advertised_host_name.as_ref();
            let host = host.unwrap_or(&address.host).as_str();
            let broker = BrokerState {
                advertised: BrokerAddress::new(host, address.port),
                address,
                is_running: true,
                is_registered: true,
                is_replicating: true,
                protocol: state.common_version(),
                expiry: None,
                incarnation: starts.saturating_add(1),
            };
            state.brokers.insert(id, broker);
            state.isolated.remove(&id);
            elect_and_replicate(state)
        });
        updates.add_broker(id);
        updates.add_partitions(changed);
        updates.write_out(&self.shared);
    }

    /// Marks a broker as dead. Its registration ends when its session expires.
    pub(crate) fn broker_killed(&self, id: i32) {
        self.shared.change(|state| {
            state.isolated.remove(&id);
            let expiry = sync::now().checked_add(state.settings.session_timeout);
            if let Some(broker) = state.brokers.get_mut(&id) {
                broker.is_running = false;
                broker.expiry = broker.expiry.or(expiry);
            }
        });
    }

    /// Ends the registration of a broker, and elects new leaders, while it still responds.
    pub(crate) fn broker_stopping(&self, id: i32) {
        let mut updates = self.updates.lock();
        self.end_session(&mut updates, id);
        self.shared.change(|state| state.isolated.remove(&id));
        updates.write_out(&self.shared);
    }

    /// Elects new leaders as if a broker had died, while it continues with the old state.
    pub(crate) fn broker_isolated(&self, id: i32) {
        let mut updates = self.updates.lock();
        self.shared.change(|state| state.isolate(id));
        self.end_session(&mut updates, id);
        updates.write_out(&self.shared);
    }

    pub(crate) fn set_replicating(&self, id: i32, is_replicating: bool) {
        let mut updates = self.updates.lock();
        let changed = self.shared.change(|state| {
            if let Some(broker) = state.brokers.get_mut(&id) {
                broker.is_replicating = is_replicating;
            }
            elect_and_replicate(state)
        });
        updates.add_partitions(changed);
        updates.write_out(&self.shared);
    }

    /// Expires sessions, deletes old segments, and writes pending changes to ZooKeeper.
    pub(crate) fn tick(&self) {
        let mut updates = self.updates.lock();
        let now = sync::now();
        let expired = self.shared.read(|state| {
            let brokers = state.brokers.iter();
            let expired = brokers.filter(|(_, b)| b.expiry.is_some_and(|expiry| expiry <= now));
            expired.map(|(id, _)| *id).collect::<Vec<_>>()
        });
        for id in expired {
            self.end_session(&mut updates, id);
        }
        self.shared.tick_groups();
        self.apply_retention();
        let registered = self.shared.read(ClusterState::registered);
        for broker in registered {
            if !updates.registry.has_broker(broker.id) {
                updates.add_broker(broker.id);
            }
        }
        updates.write_out(&self.shared);
    }

    pub(crate) fn with_registry<T>(&self, run: impl FnOnce(&mut Registry) -> T) -> T {
        run(&mut self.updates.lock().registry)
    }

    fn end_session(&self, updates: &mut ZooKeeperUpdates, id: i32) {
        let changed = self.shared.change(|state| {
            let broker = state.brokers.get_mut(&id)?;
            broker.expiry = None;
            if !broker.is_registered {
                return None;
            }
            broker.is_registered = false;
            broker.is_running = false;
            let is_unclean = state.settings.unclean_leader_election;
            Some(state.change_all(|partition, keeps_up| {
                let has_lost = partition.remove_from_isr(id, keeps_up);
                (is_unclean && partition.elect_uncleanly(keeps_up)) || has_lost
            }))
        });
        let Some(changed) = changed else {
            return;
        };
        info!("broker {id} left, {} partitions changed", changed.len());
        updates.add_broker(id);
        updates.add_partitions(changed);
    }

    fn delete_logs(&self, topic: &str) {
        let folder = self.shared.read(|state| state.settings.log_dir.clone());
        let Some(folder) = folder.map(|folder| folder.join(topic)) else {
            return;
        };
        if let Err(error) = fs::remove_dir_all(&folder) {
            warn!("cannot delete {}: {error}", folder.display());
        }
    }

    fn apply_retention(&self) {
        let settings = self.shared.read(|state| state.settings.clone());
        let (min_bytes, time) = (settings.log_retention_bytes, settings.log_retention_time);
        if min_bytes.is_none() && time.is_none() {
            return;
        }
        let oldest = time.and_then(|time| SystemTime::now().checked_sub(time));
        self.shared.change(|state| state.retain(min_bytes, oldest));
    }
}

/// Elects the missing leaders, and lets the followers catch up. Returns the partitions that have changed.
fn elect_and_replicate(state: &mut ClusterState) -> Vec<TopicPartition> {
    let is_unclean = state.settings.unclean_leader_election;
    state.change_all(|partition, keeps_up| {
        let is_elected =
            partition.elect(keeps_up) || (is_unclean && partition.elect_uncleanly(keeps_up));
        partition.replicate(keeps_up) || is_elected
    })
}

fn unknown(what: &str) -> Error {
    Error::invalid_argument("topic", format!("{what} does not exist"))
}
