//! The application's handle of all groups of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::admin::broker_groups::BrokerGroups;
use crate::admin::brokers::{Brokers, OFFSETS_TOPIC, PartitionLog, Topology};
use crate::admin::group_description::GroupDescription;
use crate::admin::zookeeper_groups::ZooKeeperGroups;
use crate::cluster::TopicPartition;
use crate::config::{ConsumerConfig, GroupCoordination, nearest};
use crate::context::Context;
use crate::coordination::{check_topic, unknown_topic};
use crate::error::Error;
use crate::events::event_channel;
use crate::net::BootstrapDirectory;
use crate::offsets::ZooKeeperDirectory;
use crate::zk::{ZkClient, ZkConfig};

const INTERNAL_TOPICS: [&str; 3] = [OFFSETS_TOPIC, "__transaction_state", "__share_group_state"];

/// Lists, describes, resets and deletes groups without joining them.
///
/// `group.coordination` selects the groups in ZooKeeper or those of the brokers. Reading creates no znode or topic.
/// All methods fail if ZooKeeper, or without it the coordinator, is unreachable or denies access.
///
/// ```no_run
/// use kafka_zk_consumer::{ConsumerConfig, GroupAdmin};
///
/// let admin = GroupAdmin::connect(&ConsumerConfig::from_properties_file("consumer.properties")?)?;
/// for (name, partition) in admin.describe("readers")?.partitions {
///     println!("{name}: lag {:?}, owner {:?}", partition.lag(), partition.owner);
/// }
/// # Ok::<(), kafka_zk_consumer::Error>(())
/// ```
pub struct GroupAdmin {
    pub(super) brokers: Brokers,
    /// `None` if brokers coordinate the groups.
    pub(super) zookeeper: Option<ZooKeeperGroups>,
}

impl GroupAdmin {
    /// Connects with the addresses and timeouts of a consumer. Ignores `group.id`.
    ///
    /// # Errors
    ///
    /// As [`ConsumerConnector::connect`](crate::ConsumerConnector::connect).
    pub fn connect(config: &ConsumerConfig) -> Result<Self, Error> {
        let shared = Arc::new(config.clone());
        if config.group_coordination() == GroupCoordination::Kafka {
            let directory = Arc::new(BootstrapDirectory::connect(config)?);
            return Ok(Self {
                brokers: Brokers::new(shared, directory),
                zookeeper: None,
            });
        }
        let (zk, _events) = ZkClient::connect(ZkConfig::of(config))?;
        let context = Context {
            config: Arc::clone(&shared),
            stats: Arc::default(),
            events: event_channel().0,
        };
        let directory = Arc::new(ZooKeeperDirectory::new(context, Arc::clone(&zk)));
        let brokers = Brokers::new(shared, directory);
        brokers.check_security()?;
        Ok(Self {
            brokers,
            zookeeper: Some(ZooKeeperGroups {
                zk,
                exclude_internal: config.exclude_internal_topics(),
            }),
        })
    }

    /// Returns the sorted names of all consumer groups.
    pub fn groups(&self) -> Result<Vec<String>, Error> {
        match &self.zookeeper {
            Some(zookeeper) => zookeeper.names(),
            None => BrokerGroups(&self.brokers).names(),
        }
    }

    /// Returns the members, owners, offsets and lag of a group.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownGroup`]. An unreachable leader is no error: the ends of its logs are `None`.
    pub fn describe(&self, group: &str) -> Result<GroupDescription, Error> {
        self.describe_all(&[group.to_owned()])?
            .pop()
            .ok_or_else(|| self.unknown_group(group))
    }

    /// Describes several groups, or with an empty list all. Requests each log's ends once.
    ///
    /// # Errors
    ///
    /// As [`describe`](Self::describe).
    pub fn describe_all(&self, names: &[String]) -> Result<Vec<GroupDescription>, Error> {
        let (mut topology, mut failures) = match self.brokers.topology() {
            Err(error) if self.zookeeper.is_some() && error.is_retriable() => {
                (Topology::default(), vec![error])
            }
            topology => (topology?, Vec::new()),
        };
        let mut groups = Vec::new();
        for name in names {
            groups.push(
                self.read(name, &topology)?
                    .ok_or_else(|| self.unknown_group(name))?,
            );
        }
        if names.is_empty() {
            for name in self.groups()? {
                groups.extend(self.read(&name, &topology)?);
            }
        }
        let used: BTreeSet<_> = groups.iter().flat_map(|it| it.partitions.keys()).collect();
        topology.logs.retain(|name, _| used.contains(name));
        // Request the ends last, or a commit in between would seem to be after the end.
        failures.extend(topology.request_ends());
        for group in &mut groups {
            for (name, partition) in &mut group.partitions {
                if let Some(log) = topology.logs.get(name) {
                    (partition.log_start, partition.log_end) = (log.start, log.end);
                }
            }
            if group.partitions.values().any(|it| it.log_end.is_none()) {
                group.problems.extend(failures.first().map(Error::chain));
            }
        }
        Ok(groups)
    }

    /// Checks that [`delete`](Self::delete) accepts a group, and changes nothing.
    ///
    /// # Errors
    ///
    /// As `delete`, and [`Error::InvalidArgument`] for an invalid name of a topic.
    pub fn check_delete(&self, group: &GroupDescription, topic: Option<&str>) -> Result<(), Error> {
        topic.map(check_topic).transpose()?;
        group.check_stopped(topic)?;
        self.check_migration(&group.name)
    }

    /// Deletes a group, or its offsets of one topic. An unknown group counts as deleted.
    ///
    /// In ZooKeeper, this is one transaction, which fails if a member joins during the call. Several thousand
    /// partitions need more than one. Offsets that such a group stores in Kafka remain.
    ///
    /// # Errors
    ///
    /// [`Error::GroupRunning`] if the group has a member, or one that subscribes to `topic`.
    pub fn delete(&self, group: &str, topic: Option<&str>) -> Result<(), Error> {
        topic.map(check_topic).transpose()?;
        match &self.zookeeper {
            Some(zookeeper) => zookeeper.delete(group, topic),
            None => {
                self.check_migration(group)?;
                BrokerGroups(&self.brokers).delete(group, topic)
            }
        }
    }

    /// Returns the partitions of topics. An empty list selects all except Kafka's internal ones.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownTopic`], [`Error::TopicDenied`], and [`Error::Metadata`] if no broker responds.
    pub fn topics(
        &self,
        names: &[String],
    ) -> Result<BTreeMap<TopicPartition, PartitionLog>, Error> {
        let mut topology = self.brokers.topology()?;
        let existing = topology.topics();
        if let Some(name) = names.iter().find(|it| !existing.contains(it)) {
            return Err(self.brokers.or_denied(unknown_topic(name, &existing)));
        }
        topology.logs.retain(|it, _| match names {
            [] => !INTERNAL_TOPICS.contains(&it.topic()),
            names => names.iter().any(|name| name == it.topic()),
        });
        for failure in topology.request_ends() {
            log::warn!("{}", failure.chain());
        }
        Ok(topology.logs)
    }

    /// Rejects a group of the brokers that still has members in ZooKeeper.
    ///
    /// These members commit to the coordinator, which reports the group as empty.
    pub(super) fn check_migration(&self, group: &str) -> Result<(), Error> {
        let config = &self.brokers.config;
        if self.zookeeper.is_some() || config.zookeeper_connect().is_none() {
            return Ok(());
        }
        let (zk, _events) = ZkClient::connect(ZkConfig::of(config))?;
        let groups = ZooKeeperGroups {
            zk,
            exclude_internal: config.exclude_internal_topics(),
        };
        groups.members(group)?.check_stopped(None)
    }

    pub(super) fn unknown_group(&self, group: &str) -> Error {
        let names = self.groups().unwrap_or_default();
        Error::UnknownGroup {
            group: group.to_owned(),
            nearest: nearest(group, names.iter().map(String::as_str)).map(str::to_owned),
        }
    }

    fn read(&self, name: &str, topology: &Topology) -> Result<Option<GroupDescription>, Error> {
        match &self.zookeeper {
            Some(zookeeper) if !zookeeper.exists(name)? => Ok(None),
            Some(zookeeper) => zookeeper
                .read(name, BTreeSet::new(), &self.brokers)
                .map(Some),
            None => BrokerGroups(&self.brokers).read(name, topology),
        }
    }
}

impl fmt::Debug for GroupAdmin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupAdmin").finish_non_exhaustive()
    }
}
