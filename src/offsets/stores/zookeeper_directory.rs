//! Looks up brokers and topics in ZooKeeper.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::config::ConsumerConfig;
use crate::context::Context;
use crate::coordination::{BrokerRegistry, ListenerChoice, TopicRegistry};
use crate::error::Error;
use crate::events::Event;
use crate::net::{
    BrokerDirectory, ConnectionPool, ForeignBroker, ProtocolVersion, RegisteredBrokers,
};
use crate::thread::StopSignal;
use crate::zk::{ZkClient, ZkConfig};

/// The brokers and topics that are registered in ZooKeeper.
pub(crate) struct ZooKeeperDirectory {
    context: Context,
    zk: Arc<ZkClient>,
    connections: ConnectionPool,
    /// Unusable brokers that were reported already, with the reason.
    reported: Arc<Mutex<BTreeSet<(String, String)>>>,
    is_empty_reported: Arc<AtomicBool>,
}

impl ZooKeeperDirectory {
    pub(crate) fn new(context: Context, zk: Arc<ZkClient>) -> Self {
        Self {
            connections: ConnectionPool::new(&context.config),
            context,
            zk,
            reported: Arc::default(),
            is_empty_reported: Arc::default(),
        }
    }

    /// Opens a session for a client that is no member. Returns it too.
    pub(crate) fn connect(config: &ConsumerConfig) -> Result<(Self, Arc<ZkClient>), Error> {
        let (zk, _events) = ZkClient::connect(ZkConfig::of(config))?;
        let (context, _) = Context::new(Arc::new(config.clone()));
        Ok((Self::new(context, Arc::clone(&zk)), zk))
    }

    /// Returns a directory that waits only until the lease ends. It shares all state.
    pub(super) fn within_lease(&self) -> Self {
        Self {
            context: self.context.clone(),
            zk: self.zk.within_lease(),
            connections: self.connections.clone(),
            reported: Arc::clone(&self.reported),
            is_empty_reported: Arc::clone(&self.is_empty_reported),
        }
    }
}

impl BrokerDirectory for ZooKeeperDirectory {
    fn brokers(&self, stop: &StopSignal) -> Result<RegisteredBrokers, Error> {
        let registry = BrokerRegistry::new(self.zk.observing(stop));
        let live = registry.brokers(ListenerChoice::of(&self.context.config))?;
        let may_have_id =
            |it: &i32| ProtocolVersion::of_registration(Some(*it)) == ProtocolVersion::V0_10;
        // Not from the first broker: the registration of a dead one can name an address of another cluster.
        if self.identity().id().is_none() && live.registration_versions.values().any(may_have_id) {
            self.identity().learn(registry.cluster_id()?.as_deref());
        }
        let skipped: BTreeSet<(String, String)> = live.skipped.into_iter().collect();
        let before = std::mem::replace(&mut *self.reported.lock(), skipped.clone());
        for (name, reason) in skipped.difference(&before) {
            let path = format!("{}/{name}", BrokerRegistry::PATH);
            let reason = reason.clone();
            self.context.stats.unusable_znodes.increment();
            self.context
                .events
                .send(Event::UnusableZnode { path, reason });
        }
        Ok(RegisteredBrokers {
            brokers: live.connectable,
            versions: live.registration_versions,
        })
    }

    fn report_if_empty(&self, stop: &StopSignal) {
        let registry = BrokerRegistry::new(self.zk.observing(stop));
        if registry.is_empty().unwrap_or(false)
            && !self.is_empty_reported.swap(true, Ordering::Relaxed)
        {
            self.context.events.send(Event::NoBrokers);
        }
    }

    fn connections(&self) -> ConnectionPool {
        self.connections.clone()
    }

    fn follow_successor(&self, foreign: &[ForeignBroker], stop: &StopSignal) -> bool {
        if foreign.is_empty() {
            return false;
        }
        let stored = BrokerRegistry::new(self.zk.observing(stop)).cluster_id();
        let stored = stored.ok().flatten();
        let successor = foreign.iter().find(|it| Some(&it.found) == stored.as_ref());
        successor.inspect(|it| self.identity().follow(it)).is_some()
    }

    fn existing_topics(&self, topics: &[String], stop: &StopSignal) -> Result<Vec<String>, Error> {
        let existing = TopicRegistry::new(self.zk.observing(stop)).existing(topics)?;
        Ok(existing.into_iter().collect())
    }

    fn is_deleting(&self, topics: &[String], stop: &StopSignal) -> Result<bool, Error> {
        TopicRegistry::new(self.zk.observing(stop)).is_deleting(topics)
    }

    fn leaders(
        &self,
        partitions: &[TopicPartition],
        timeout: Option<Duration>,
        stop: &StopSignal,
    ) -> BTreeMap<TopicPartition, Result<i32, Error>> {
        let mut zk = self.zk.observing(stop);
        if let Some(timeout) = timeout {
            zk = zk.with_timeout(timeout);
        }
        TopicRegistry::new(zk).leaders(partitions)
    }
}
