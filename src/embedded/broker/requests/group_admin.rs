//! Responses to tools that list, describe and delete groups.

use std::collections::BTreeSet;

use crate::cluster::TopicPartition;
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::CommittedOffset;
use crate::protocol::group::consumer_protocol::{PROTOCOL_TYPE, decode_subscription};
use crate::protocol::group::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DEAD, DeleteGroupsRequest,
    DeleteGroupsResponse, DeletedGroup, DescribeGroupsRequest, DescribeGroupsResponse,
    DescribedConsumerGroup, DescribedGroup, EMPTY, ListGroupsRequest, ListGroupsResponse,
    ListedGroup, OffsetDeleteRequest, OffsetDeleteResponse,
};

impl RequestHandler {
    pub(crate) fn list_groups(
        &self,
        request: &ListGroupsRequest,
        context: &RequestContext<'_>,
    ) -> ListGroupsResponse {
        let mut names: BTreeSet<String> = self.groups_with_offsets();
        self.shared
            .read(|state| names.extend(state.groups.keys().cloned()));
        let mut response = ListGroupsResponse {
            error: context.fault,
            ..ListGroupsResponse::default()
        };
        for group in names {
            match self.described(&group, context) {
                Ok(it) => response.groups.push(ListedGroup {
                    group,
                    protocol_type: it.protocol_type,
                    state: it.state,
                }),
                Err(code @ ErrorCode::CoordinatorLoadInProgress) => response.error = Some(code),
                Err(_) => {}
            }
        }
        if !request.states.is_empty() {
            response
                .groups
                .retain(|it| request.states.contains(&it.state));
        }
        response
    }

    pub(crate) fn describe_groups(
        &self,
        request: &DescribeGroupsRequest,
        context: &RequestContext<'_>,
    ) -> DescribeGroupsResponse {
        let groups = request.groups.iter().map(|name| DescribedGroup {
            group: name.clone(),
            ..self
                .authorize(AccessRight::DescribeGroup, name)
                .and_then(|()| self.described(name, context))
                .unwrap_or_else(|code| DescribedGroup {
                    error: (code != ErrorCode::GroupIdNotFound).then_some(code),
                    state: DEAD.into(),
                    ..DescribedGroup::default()
                })
        });
        DescribeGroupsResponse {
            groups: groups.collect(),
            ..DescribeGroupsResponse::default()
        }
    }

    /// Finds no group, because all groups of these brokers have the classic protocol.
    pub(crate) fn consumer_group_describe(
        &self,
        request: &ConsumerGroupDescribeRequest,
        context: &RequestContext<'_>,
    ) -> ConsumerGroupDescribeResponse {
        let groups = request.groups.iter().map(|name| DescribedConsumerGroup {
            error: self
                .authorize(AccessRight::DescribeGroup, name)
                .and_then(|()| self.described(name, context))
                .err()
                .or(Some(ErrorCode::GroupIdNotFound)),
            group: name.clone(),
            ..DescribedConsumerGroup::default()
        });
        ConsumerGroupDescribeResponse {
            groups: groups.collect(),
            ..ConsumerGroupDescribeResponse::default()
        }
    }

    pub(crate) fn delete_groups(
        &self,
        request: &DeleteGroupsRequest,
        context: &RequestContext<'_>,
    ) -> DeleteGroupsResponse {
        let delete = |name: &str| {
            self.authorize(AccessRight::ReadGroup, name)?;
            if !self.described(name, context)?.members.is_empty() {
                return Err(ErrorCode::NonEmptyGroup);
            }
            self.delete_offsets(name, &self.stored_partitions(name)?, context.stop)?;
            self.shared.change(|state| state.ages.remove(name));
            Ok(())
        };
        let groups = request.groups.iter().map(|name| DeletedGroup {
            group: name.clone(),
            error: delete(name).err(),
        });
        DeleteGroupsResponse {
            groups: groups.collect(),
            ..DeleteGroupsResponse::default()
        }
    }

    pub(crate) fn offset_delete(
        &self,
        request: &OffsetDeleteRequest,
        context: &RequestContext<'_>,
    ) -> OffsetDeleteResponse {
        let group = self
            .authorize(AccessRight::ReadGroup, &request.group)
            .and_then(|()| self.described(&request.group, context));
        let partitions = group.and_then(|group| {
            let topics: BTreeSet<String> = group
                .members
                .iter()
                .flat_map(|it| decode_subscription(&it.subscription).unwrap_or_default())
                .collect();
            let rejection = |partition: &TopicPartition| {
                let topic = partition.topic();
                let subscribed = topics
                    .contains(topic)
                    .then_some(ErrorCode::GroupSubscribedToTopic);
                self.authorize(AccessRight::ReadTopic, topic)
                    .and_then(|()| self.check_known(partition))
                    .err()
                    .or(subscribed)
            };
            let mut unused = request.partitions.clone();
            unused.retain(|it| rejection(it).is_none());
            self.delete_offsets(&request.group, &unused, context.stop)?;
            let results = request.partitions.iter().map(|partition| CommittedOffset {
                topic_partition: partition.clone(),
                error: rejection(partition),
            });
            Ok(results.collect())
        });
        OffsetDeleteResponse {
            error: partitions.as_ref().err().copied(),
            partitions: partitions.unwrap_or_default(),
            ..OffsetDeleteResponse::default()
        }
    }

    /// Describes a group that has members or offsets.
    fn described(
        &self,
        name: &str,
        context: &RequestContext<'_>,
    ) -> Result<DescribedGroup, ErrorCode> {
        context.check()?;
        let stored = self.stored_partitions(name)?;
        match self.shared.read(|state| state.groups.get(name)?.describe()) {
            Some(group) => Ok(group),
            None if stored.is_empty() => Err(ErrorCode::GroupIdNotFound),
            None => {
                // As in Kafka: a group keeps the protocol of its former members, and has none if it only stores offsets.
                let has_had_members = self
                    .shared
                    .read(|state| state.ages.get(name).is_some_and(|it| it.has_had_members()));
                Ok(DescribedGroup {
                    state: EMPTY.into(),
                    protocol_type: if has_had_members { PROTOCOL_TYPE } else { "" }.into(),
                    ..DescribedGroup::default()
                })
            }
        }
    }
}
