//! Reads the offsets that a broker group has left in ZooKeeper.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::group_description::GroupDescription;
use crate::admin::reset_plan::invalid;
use crate::admin::topic_selection::TopicSelection;
use crate::admin::zookeeper_groups::ZooKeeperGroups;
use crate::cluster::TopicPartition;
use crate::coordination::{BrokerRegistry, TopicRegistry};
use crate::error::Error;

/// Where a member in ZooKeeper would continue. After a move to KRaft, only the brokers know the present topics.
#[derive(Default)]
pub(super) struct FormerOffsets {
    pub(super) offsets: BTreeMap<TopicPartition, i64>,
    /// The topics whose offsets belong to an earlier topic of the same name.
    pub(super) recreated: Vec<String>,
}

impl FormerOffsets {
    /// Reads the offsets of the selected topics, and adds their partitions to `group`.
    pub(super) fn read(
        zookeeper: &ZooKeeperGroups,
        group: &mut GroupDescription,
        selections: &[TopicSelection],
        brokers: &Brokers,
        topology: &Topology,
    ) -> Result<Self, Error> {
        let stored = BrokerRegistry::new(Arc::clone(&zookeeper.zk)).cluster_id()?;
        if let Some((stored, ours)) = stored.zip(brokers.cluster_id())
            && stored != ours
        {
            return Err(invalid(&format!(
                "ZooKeeper has the offsets of cluster {stored}, but the brokers belong to cluster {ours}"
            )));
        }
        let registry = zookeeper.registry(&group.name)?.offsets;
        let mut topics = registry.topics()?;
        topics.retain(|it| selections.is_empty() || selections.iter().any(|one| one.topic == *it));
        brokers.check_visible(&topology.absent(topics.clone()))?;
        let nodes = TopicRegistry::new(Arc::clone(&zookeeper.zk));
        let (mut former, mut partitions) = (Self::default(), Vec::new());
        for topic in topics {
            let present = topology.partitions(&topic);
            if !present.is_empty() && nodes.has_other(&topic, brokers.topic_id(&topic))? {
                former.recreated.push(topic);
            } else {
                partitions.extend(present);
            }
        }
        let mut missing = Vec::new();
        for (partition, seen) in registry.read(&partitions)? {
            let offset = seen.stored.unwrap_or_else(|reason| {
                group.invalid_offsets.insert(partition.clone(), reason);
                None
            });
            group.partition(partition.clone()).is_outdated =
                seen.is_of_earlier_topic && offset > Some(0);
            match offset {
                Some(offset) => _ = former.offsets.insert(partition, offset),
                None => missing.push(partition),
            }
        }
        // Without an offset, the next member could skip the messages of an added partition.
        let added = registry.added(missing)?;
        former
            .offsets
            .extend(added.into_iter().map(|partition| (partition, 0)));
        Ok(former)
    }
}
