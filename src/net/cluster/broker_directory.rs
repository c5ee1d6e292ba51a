//! The source from which clients know the brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::{Broker, TopicPartition};
use crate::error::Error;
use crate::net::broker::cluster_identity::{ClusterIdentity, ForeignBroker};
use crate::net::broker::connection_pool::ConnectionPool;
use crate::net::broker::protocol_version::ProtocolVersion;
use crate::thread::StopSignal;

/// The brokers that are registered in ZooKeeper.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RegisteredBrokers {
    /// The brokers with a usable address.
    pub(crate) brokers: Vec<Broker>,
    /// The `version` of each readable registration, by broker id.
    pub(crate) versions: BTreeMap<i32, i32>,
}

impl RegisteredBrokers {
    /// Whether brokers are registered, but none has a usable address.
    pub(crate) fn lacks_listener(&self) -> bool {
        self.brokers.is_empty() && !self.versions.is_empty()
    }

    /// Registers all `brokers` in this version.
    pub(crate) fn in_version(version: i32, brokers: Vec<Broker>) -> Self {
        let versions = brokers.iter().map(|broker| (broker.id, version));
        Self {
            versions: versions.collect(),
            brokers,
        }
    }
}

/// Reads brokers and topics from ZooKeeper, or from earlier metadata. Calls end soon after `stop`.
pub(crate) trait BrokerDirectory: Send + Sync {
    /// The live brokers.
    fn brokers(&self, stop: &StopSignal) -> Result<RegisteredBrokers, Error>;

    /// Reports once that no broker is registered, if that is so. Call it when something is missing.
    ///
    /// With a wrong chroot, all topics and groups seem to be missing.
    fn report_if_empty(&self, _stop: &StopSignal) {}

    /// Whether [`brokers`](Self::brokers) omits brokers that are cut off from the cluster.
    fn is_authoritative(&self) -> bool {
        true
    }

    /// The connections for metadata and lookups. By default none stays open, and the cluster has no id.
    fn connections(&self) -> ConnectionPool {
        ConnectionPool::default()
    }

    /// The cluster of the brokers.
    fn identity(&self) -> ClusterIdentity {
        self.connections().cluster
    }

    /// Changes to the cluster of `foreign` brokers if it has replaced ours. Returns whether to try the brokers again.
    ///
    /// Call it only after a request has failed at every broker.
    fn follow_successor(&self, _foreign: &[ForeignBroker], _stop: &StopSignal) -> bool {
        false
    }

    /// Returns the `topics` that exist. A metadata request for any other topic may create it.
    fn existing_topics(&self, topics: &[String], stop: &StopSignal) -> Result<Vec<String>, Error>;

    /// Whether [`existing_topics`](Self::existing_topics) can return topics that a request by name would create.
    fn may_create_topics(&self) -> bool {
        false
    }

    /// Whether one of `topics` is marked for deletion.
    ///
    /// Call it before [`existing_topics`](Self::existing_topics), because the mark is deleted after the topic.
    fn is_deleting(&self, _topics: &[String], _stop: &StopSignal) -> Result<bool, Error> {
        Ok(false)
    }

    /// Returns the leaders that the controller has stored. Omits missing, invalid and protected nodes.
    ///
    /// Without a `timeout`, it waits for ZooKeeper as long as the other methods do.
    fn leaders(
        &self,
        _partitions: &[TopicPartition],
        _timeout: Option<Duration>,
        _stop: &StopSignal,
    ) -> BTreeMap<TopicPartition, Result<i32, Error>> {
        BTreeMap::new()
    }

    /// The current version of broker `id`.
    fn version_of(&self, id: i32, stop: &StopSignal) -> Result<ProtocolVersion, Error> {
        let registration = self.brokers(stop)?.versions.get(&id).copied();
        Ok(ProtocolVersion::of_registration(registration))
    }

    /// Receives the brokers of each metadata response.
    fn update(&self, _listed: &[Broker]) {}
}
