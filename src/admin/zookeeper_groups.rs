//! Reads and deletes the groups in ZooKeeper.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::admin::brokers::Brokers;
use crate::admin::group_description::{GroupDescription, GroupMember};
use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::config::ConsumerConfig;
use crate::coordination::{
    ForeignClient, GroupRegistry, TopicCount, TopicRegistry, check_topic, parse_offset,
};
use crate::error::Error;
use crate::quoting::encode_name;
use crate::topics::{Sighting, Sightings, partitions_of};
use crate::zk::{ZkClient, ZkConfig, Znode};

const ROOT: &str = "/consumers";

/// Longest time to match the filter of one member against all topics.
const FILTER_LIMIT: Duration = Duration::from_secs(5);

/// The groups below `/consumers`.
pub(super) struct ZooKeeperGroups {
    pub(super) zk: Arc<ZkClient>,
    pub(super) exclude_internal: bool,
}

/// The topics below `owners` or `offsets`, and the nodes of their partitions.
type PartitionNodes = (Vec<String>, Vec<(TopicPartition, Znode)>);

impl ZooKeeperGroups {
    pub(super) fn connect(config: &ConsumerConfig) -> Result<Self, Error> {
        Ok(Self {
            zk: ZkClient::connect(ZkConfig::of(config))?.0,
            exclude_internal: config.exclude_internal_topics(),
        })
    }

    pub(super) fn names(&self) -> Result<Vec<String>, Error> {
        Ok(self.zk.children(ROOT)?.unwrap_or_default())
    }

    pub(super) fn registry(&self, group: &str) -> Result<GroupRegistry, Error> {
        path_of(group)?;
        Ok(GroupRegistry::new(Arc::clone(&self.zk), group))
    }

    pub(super) fn exists(&self, group: &str) -> Result<bool, Error> {
        Ok(self.zk.get(&path_of(group)?)?.is_some())
    }

    /// Reads members, owners and offsets. Requests Kafka's offsets of the group's topics and of `topics`.
    pub(super) fn read(
        &self,
        name: &str,
        mut topics: BTreeSet<String>,
        brokers: &Brokers,
    ) -> Result<GroupDescription, Error> {
        let path = path_of(name)?;
        let mut group = self.members(name)?;
        let (owned, owners) = self.partition_nodes(&format!("{path}/owners"))?;
        for (partition, node) in owners {
            let partition = group.partition(partition);
            partition.owner = Some(String::from_utf8_lossy(&node.data).into_owned());
            partition.claim = Some(node.created);
        }
        let (stored, offsets) = self.partition_nodes(&format!("{path}/offsets"))?;
        let written = Vec::from_iter(
            offsets
                .iter()
                .map(|(topic_partition, it)| (topic_partition.clone(), it.created, it.modified)),
        );
        for (partition, node) in offsets {
            let offset = parse_offset(&node.data).unwrap_or_else(|reason| {
                let name = encode_name(&partition.to_string());
                group.problems.push(format!("offsets/{name} {reason}"));
                None
            });
            let partition = group.partition(partition);
            partition.zookeeper_offset = offset;
            partition.last_commit = offset.and(Some(node.modified_at));
        }
        let subscribed = group.subscribed_topics();
        topics.extend(owned.into_iter().chain(stored).chain(subscribed.clone()));
        let found = self.topics(topics)?;
        let partitions = partitions_of(&found);
        for partition in partitions
            .iter()
            .filter(|it| subscribed.contains(it.topic()))
        {
            group.partition(partition.clone());
        }
        // The search for a coordinator would create the topic, possibly with too few replicas.
        if !partitions.is_empty()
            && self
                .zk
                .get(&TopicRegistry::path_of(OFFSETS_TOPIC))?
                .is_some()
        {
            group.kafka_failure = add_kafka_offsets(&mut group, &partitions, brokers)
                .err()
                .map(|it| it.chain());
        }
        for (topic_partition, created, written) in written {
            let topic = found.get(topic_partition.topic());
            let stamp = topic.map(Sighting::stamp);
            // The node of an added partition is newer than its topic.
            if topic.is_some_and(|it| {
                it.lacks(topic_partition.partition()) && it.stamp().is_created_after(created)
            }) {
                group.gone_partitions.insert(topic_partition.clone());
            }
            let it = group.partition(topic_partition);
            it.is_outdated = it.zookeeper_offset >= it.kafka_offset.max(Some(1))
                && stamp.is_some_and(|it| it.is_created_after(written));
        }
        Ok(group)
    }

    /// Returns a description without partitions.
    pub(super) fn members(&self, name: &str) -> Result<GroupDescription, Error> {
        let mut group = GroupDescription::new(name);
        let registry = self.registry(name)?;
        let ids = registry.member_ids()?;
        let paths: Vec<String> = ids.iter().map(|id| registry.member_path(id)).collect();
        let mut clients = Vec::new();
        for (id, node) in ids.into_iter().zip(self.zk.get_all(&paths)) {
            let Some(node) = node? else { continue };
            if node.ephemeral_owner.is_none() {
                group.persistent_members.push(id);
                continue;
            }
            let path = format!("ids/{}", encode_name(&id));
            let topics = self
                .subscription(&node)?
                .map_err(|reason| group.problems.push(format!("{path}: {reason}")));
            let mut names = topics.iter().flatten();
            let invalid = names.find_map(|it| check_topic(it).err());
            group
                .problems
                .extend(invalid.map(|it| format!("{path}: {it}")));
            let short = id.strip_prefix(&format!("{name}_")).unwrap_or(&id);
            let host = host_of(short);
            clients.push(ForeignClient::of(&node.data));
            group.members.push(GroupMember {
                name: host.unwrap_or(short).to_owned(),
                host: host.map(str::to_owned),
                topics: topics.ok(),
                id,
            });
        }
        add_incompatible(&mut group, &clients);
        Ok(group)
    }

    pub(super) fn delete(&self, name: &str, topic: Option<&str>) -> Result<(), Error> {
        let group = self.members(name)?;
        group.check_stopped(topic)?;
        let registry = self.registry(name)?;
        let is_deleted = match topic {
            Some(topic) => registry.delete_topic(topic)?,
            None => {
                registry.delete_persistent_members(&group.persistent_members)?;
                registry.delete_group()?
            }
        };
        if is_deleted {
            return Ok(());
        }
        Err(Error::GroupRunning {
            group: group.name,
            members: registry.member_ids()?,
        })
    }

    /// Returns the topics of a registration. The inner error describes an invalid one.
    fn subscription(&self, node: &Znode) -> Result<Result<BTreeSet<String>, String>, Error> {
        let count = match TopicCount::parse(&node.data) {
            Ok(count) if count.regex().is_some() => {
                let topics = TopicRegistry::new(Arc::clone(&self.zk)).topics()?;
                let start = Instant::now();
                let is_over = || start.elapsed() > FILTER_LIMIT;
                match count.resolve_filter(&topics, self.exclude_internal, &is_over) {
                    Err(Error::Closed) => Err(format!("its filter takes over {FILTER_LIMIT:?}")),
                    Err(Error::InvalidArgument { reason, .. }) => Err(reason),
                    count => Ok(count?),
                }
            }
            count => count,
        };
        Ok(count.map(|it| it.topics().map(str::to_owned).collect()))
    }

    fn topics(&self, mut topics: BTreeSet<String>) -> Result<Sightings, Error> {
        // A member can register any name, and ZooKeeper rejects some in a path.
        topics.retain(|it| check_topic(it).is_ok());
        TopicRegistry::new(Arc::clone(&self.zk)).partitions(&Vec::from_iter(topics))
    }

    fn partition_nodes(&self, parent: &str) -> Result<PartitionNodes, Error> {
        let topics = self.zk.children(parent)?.unwrap_or_default();
        let paths: Vec<String> = topics.iter().map(|it| format!("{parent}/{it}")).collect();
        let mut partitions = Vec::new();
        for (topic, children) in topics.iter().zip(self.zk.children_all(&paths)) {
            let numbers = children?
                .into_iter()
                .flatten()
                .filter_map(|it| it.parse().ok());
            partitions.extend(numbers.map(|it| TopicPartition::new(topic.as_str(), it)));
        }
        let paths: Vec<String> = partitions
            .iter()
            .map(|it| format!("{parent}/{it}"))
            .collect();
        let mut nodes = Vec::new();
        for (partition, node) in partitions.into_iter().zip(self.zk.get_all(&paths)) {
            nodes.extend(node?.map(|node| (partition, node)));
        }
        Ok((topics, nodes))
    }
}

/// Records the members that disturb those of other clients. `clients` has the order of the members.
fn add_incompatible(group: &mut GroupDescription, clients: &[Option<ForeignClient>]) {
    let all = || group.members.iter().zip(clients);
    for (member, client) in all().filter_map(|(it, client)| Some((it, client.as_ref()?))) {
        let mut others = all().filter(|(_, client)| client.is_none());
        if others.any(|(other, _)| client.disturbs(|topic| other.may_read(topic))) {
            group
                .problems
                .push(format!("ids/{}: {client}", encode_name(&member.id)));
            group.incompatible_members.push(member.id.clone());
        }
    }
}

fn add_kafka_offsets(
    group: &mut GroupDescription,
    partitions: &[TopicPartition],
    brokers: &Brokers,
) -> Result<(), Error> {
    brokers.with_coordinator(&group.name.clone(), "DESCRIBE", |channel, end| {
        let mut outcome = Ok(());
        for (partition, offset) in partitions.iter().zip(channel.fetch(partitions, end)?) {
            match offset {
                Ok(None) => {}
                Err(error) if error.is_unknown_partition() => {}
                Ok(offset) => group.partition(partition.clone()).kafka_offset = offset,
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    })
}

/// Rejects names that would address a part of another group, or all groups.
fn path_of(group: &str) -> Result<String, Error> {
    if matches!(group, "" | "." | "..") || group.contains('/') {
        let reason = format!("`{group}` is not the name of a znode");
        return Err(Error::invalid_argument("group", reason));
    }
    Ok(format!("{ROOT}/{group}"))
}

/// Returns the host of a generated id, `<host>-<milliseconds>-<random>`.
fn host_of(id: &str) -> Option<&str> {
    let (host, millis) = id.rsplit_once('-')?.0.rsplit_once('-')?;
    (millis.len() == 13 && millis.parse::<u64>().is_ok()).then_some(host)
}
