//! Reads and deletes the groups that brokers coordinate.

use std::collections::BTreeSet;

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::group_description::{GroupDescription, GroupMember};
use crate::cluster::OFFSETS_TOPIC;
use crate::error::Error;
use crate::protocol::OffsetFetchRequest;
use crate::protocol::group::consumer_protocol::{
    PROTOCOL_TYPE, decode_assignment, decode_subscription,
};
use crate::protocol::group::delete_groups::DeleteGroupsRequest;
use crate::protocol::group::describe_groups::{DEAD, DescribeGroupsRequest, DescribedMember};
use crate::protocol::group::offset_delete::OffsetDeleteRequest;

/// The consumer groups of all coordinators.
pub(super) struct BrokerGroups<'a>(pub(super) &'a Brokers);

impl BrokerGroups<'_> {
    pub(super) fn names(&self) -> Result<Vec<String>, Error> {
        self.0.retry(|| {
            let mut names = BTreeSet::new();
            for client in self.0.topology()?.clients.values() {
                let groups = client.list_groups()?.into_iter();
                names.extend(
                    groups
                        .filter(|it| is_consumer(&it.protocol_type))
                        .map(|it| it.group),
                );
            }
            Ok(names.into_iter().collect())
        })
    }

    /// Reads members, assignments and offsets. Returns `None` for an unknown group.
    pub(super) fn read(
        &self,
        name: &str,
        topology: &Topology,
    ) -> Result<Option<GroupDescription>, Error> {
        let is_listed = || self.names().map(|names| names.iter().any(|it| it == name));
        // The search for a coordinator would create the topic. An ACL can hide it, so check the list too.
        if topology.partitions(OFFSETS_TOPIC).is_empty() && !is_listed()? {
            return Ok(None);
        }
        let describe = DescribeGroupsRequest {
            groups: vec![name.to_owned()],
        };
        let fetch = OffsetFetchRequest {
            group: name.to_owned(),
            partitions: None,
        };
        let (mut described, fetched) = self.0.with_coordinator(name, |channel, end| {
            let described = channel.call(&describe, end, |it| it.groups.first()?.error)?;
            let fetched = channel.call(&fetch, end, |it| {
                it.error.or(it.partitions.iter().find_map(|it| it.error))
            })?;
            Ok((described.groups, fetched.partitions))
        })?;
        let Some(described) = described.pop().filter(|it| is_consumer(&it.protocol_type)) else {
            return Ok(None);
        };
        let mut group = GroupDescription::new(name);
        group.hides_members = described.state == DEAD;
        if group.hides_members && !is_listed()? {
            return Ok(None);
        }
        for member in described.members {
            add_member(&mut group, member);
        }
        for partition in group
            .subscribed_topics()
            .iter()
            .flat_map(|it| topology.partitions(it))
        {
            group.partition(partition);
        }
        for it in fetched.into_iter().filter(|it| it.offset.is_some()) {
            group.partition(it.topic_partition).kafka_offset = it.offset;
        }
        Ok(Some(group))
    }

    pub(super) fn delete(&self, name: &str, topic: Option<&str>) -> Result<(), Error> {
        let Some(group) = self.read(name, &self.0.topology()?)? else {
            return Ok(());
        };
        group.check_stopped(topic)?;
        self.0.with_coordinator(name, |channel, end| {
            let Some(topic) = topic else {
                let request = DeleteGroupsRequest {
                    groups: vec![name.to_owned()],
                };
                return channel
                    .call(&request, end, |it| it.groups.first()?.error)
                    .map(drop);
            };
            let partitions = group.partitions.keys().filter(|it| it.topic() == topic);
            let request = OffsetDeleteRequest {
                group: name.to_owned(),
                partitions: partitions.cloned().collect(),
            };
            channel
                .call(&request, end, |it| {
                    it.error.or(it.partitions.iter().find_map(|it| it.error))
                })
                .map(drop)
        })
    }
}

/// A group with offsets that never had members has no protocol type.
fn is_consumer(protocol_type: &str) -> bool {
    matches!(protocol_type, "" | PROTOCOL_TYPE)
}

fn add_member(group: &mut GroupDescription, member: DescribedMember) {
    let assigned = decode_assignment(&member.assignment).unwrap_or_else(|error| {
        group
            .problems
            .push(format!("invalid assignment of {}: {error}", member.member));
        Vec::new()
    });
    for partition in assigned {
        group.partition(partition).owner = Some(member.member.clone());
    }
    let host = member.host.trim_start_matches('/');
    group.members.push(GroupMember {
        id: member.member,
        name: member.client_id,
        host: (!host.is_empty()).then(|| host.to_owned()),
        topics: decode_subscription(&member.subscription)
            .ok()
            .map(BTreeSet::from_iter),
    });
}
