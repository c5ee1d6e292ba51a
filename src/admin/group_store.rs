//! The two kinds of groups, in ZooKeeper and of the brokers, and the checks that depend on the kind.
//!
//! A name can exist in both places, for example while a group migrates. `group.coordination` selects the place.

use crate::admin::broker_groups::BrokerGroups;
use crate::admin::brokers::{Brokers, Topology};
use crate::admin::zookeeper_groups::ZooKeeperGroups;
use crate::config::{ConsumerConfig, nearest};
use crate::error::Error;
use crate::sync::Mutex;

/// The place where the members of the groups register.
pub(super) enum GroupStore {
    /// These groups can have offsets in ZooKeeper, in Kafka, or in both.
    ZooKeeper(ZooKeeperGroups),
    /// One broker, the coordinator, has the members and the offsets of a group.
    Brokers {
        /// Whether the brokers were older than Kafka 2.4 when we connected.
        were_too_old: bool,
        /// The ZooKeeper groups, once a migration has needed them. Locked while we connect.
        former: Mutex<Option<ZooKeeperGroups>>,
    },
}

impl GroupStore {
    pub(super) fn is_zookeeper(&self) -> bool {
        matches!(self, Self::ZooKeeper(_))
    }

    pub(super) fn has_lost_zookeeper(&self) -> bool {
        matches!(self, Self::ZooKeeper(groups) if !groups.zk.is_connected())
    }

    /// Returns the error that a member would get from old brokers, unless they have been upgraded since.
    pub(super) fn check_version(&self, brokers: &Brokers) -> Result<(), Error> {
        match self {
            Self::Brokers {
                were_too_old: true, ..
            } => brokers.check_upgraded(),
            _ => Ok(()),
        }
    }

    /// Rejects a broker group that still has members in ZooKeeper.
    ///
    /// These members commit to the coordinator, which reports the group as empty.
    pub(super) fn check_migration(&self, brokers: &Brokers, name: &str) -> Result<(), Error> {
        let fits_znode = !name.contains('/') && !matches!(name, "." | "..");
        if self.is_zookeeper() || brokers.config.zookeeper_connect().is_none() || !fits_znode {
            return Ok(());
        }
        let groups = self.zookeeper_groups(&brokers.config)?;
        groups.members(name)?.check_stopped(None)
    }

    /// Returns the ZooKeeper groups. All callers share one session, because ZooKeeper limits those of a host.
    pub(super) fn zookeeper_groups(
        &self,
        config: &ConsumerConfig,
    ) -> Result<ZooKeeperGroups, Error> {
        let mut former = match self {
            Self::ZooKeeper(groups) => return Ok(groups.clone()),
            Self::Brokers { former, .. } => former.lock(),
        };
        let groups = match former.take() {
            Some(groups) if groups.zk.is_connected() => groups,
            _ => ZooKeeperGroups::connect(config)?,
        };
        Ok(former.insert(groups).clone())
    }

    /// Returns the error for a missing group. Lists the groups to suggest a similar name.
    pub(super) fn unknown_group(
        &self,
        brokers: &Brokers,
        name: &str,
        topology: &Topology,
    ) -> Error {
        let names = match self {
            Self::ZooKeeper(groups) => groups.names(),
            Self::Brokers { .. } => BrokerGroups(brokers)
                .list(Some(name), topology)
                .map(|it| it.groups.keys().cloned().collect()),
        };
        unknown_among(name, names)
    }
}

/// Returns the error for a missing group, which suggests the most similar of `names`, if those are known.
pub(super) fn unknown_among(group: &str, names: Result<Vec<String>, Error>) -> Error {
    Error::UnknownGroup {
        group: group.to_owned(),
        nearest: nearest(group, names.iter().flatten().map(String::as_str)).map(str::to_owned),
    }
}
