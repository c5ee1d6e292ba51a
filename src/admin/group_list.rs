//! The groups of all coordinators that respond.

use std::collections::BTreeMap;

use crate::cluster::{Broker, TopicPartition};
use crate::error::Error;
use crate::protocol::group::ListedGroup;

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
    /// Merges the `responses` of the brokers. `leaders` has one partition of the offsets topic for each leader.
    pub(super) fn of<'a>(
        responses: impl Iterator<Item = (&'a Broker, Result<Vec<ListedGroup>, Error>)>,
        leaders: &BTreeMap<Option<i32>, TopicPartition>,
    ) -> Self {
        let mut list = Self::default();
        for (broker, response) in responses {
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
