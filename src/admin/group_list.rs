//! Lists the groups of all coordinators that respond.

use std::collections::BTreeMap;

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::concurrent::map_concurrently;
use crate::cluster::{Broker, OFFSETS_TOPIC};
use crate::error::Error;
use crate::protocol::group::ListedGroup;
use crate::sync;

/// The groups that the brokers list. An ACL can hide others.
#[derive(Default)]
pub(super) struct GroupList {
    pub(super) groups: BTreeMap<String, ListedGroup>,
    /// Why groups may be missing.
    pub(super) failures: Vec<Error>,
    /// A broker that has responded.
    pub(super) source: Option<Broker>,
}

impl GroupList {
    /// Requests the groups, and again while coordinators may be moving. Fails only without metadata.
    pub(super) fn request(brokers: &Brokers) -> Result<Self, Error> {
        // Each further attempt would wait for a silent broker again.
        let deadline = sync::now() + brokers.config.socket_timeout();
        brokers.repeat(
            || brokers.topology().map(|it| Self::of(brokers, &it)),
            |result| match result {
                Ok(list) => list.failures.iter().any(Error::is_retriable) && sync::now() < deadline,
                Err(error) => error.is_retriable(),
            },
        )
    }

    fn of(brokers: &Brokers, topology: &Topology) -> Self {
        let mut list = Self::default();
        let partitions = topology.partitions(OFFSETS_TOPIC).into_iter();
        let leaders = BTreeMap::from_iter(
            partitions.map(|it| (topology.logs.get(&it).and_then(|log| log.leader), it)),
        );
        let responses = map_concurrently(&topology.brokers, |it| brokers.client(it)?.list_groups());
        for (broker, response) in topology.brokers.iter().zip(responses) {
            match response {
                Ok(groups) => {
                    list.groups
                        .extend(groups.into_iter().map(|it| (it.group.clone(), it)));
                    list.source = Some(broker.clone());
                }
                // This broker coordinates no group.
                Err(_) if !leaders.is_empty() && !leaders.contains_key(&Some(broker.id)) => {}
                Err(error) => list.failures.push(error),
            }
        }
        // No broker lists the groups of such a partition.
        if let Some(topic_partition) = leaders.get(&None).cloned() {
            list.failures.push(Error::NoLeader { topic_partition });
        }
        list
    }
}
