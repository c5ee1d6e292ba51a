//! Finds the expired offsets of all groups.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{OFFSETS_TOPIC, TopicPartition};
use crate::embedded::broker::control::cluster_state::{ClusterState, partition_of};
use crate::embedded::broker::control::consumer_group::ConsumerGroup;
use crate::embedded::broker::control::group_age::GroupActivity;
use crate::embedded::broker::requests::loaded_offsets::LoadedOffsets;
use crate::embedded::broker::requests::offset_record::{OffsetKey, record_set};
use crate::protocol::{MessageSet, MessageSetBuilder};

/// Adds `time` to the ages of all groups. Returns the tombstones to append, with their partitions.
pub(crate) fn age_groups(
    state: &mut ClusterState,
    time: Duration,
) -> Vec<(TopicPartition, MessageSet)> {
    let schema = state.common_version().behaviour().offset_record;
    let mut tombstones = Vec::new();
    for offsets in load(state) {
        let groups: BTreeSet<&String> = offsets.keys().map(|key| &key.group).collect();
        for group in groups {
            // One set for each offset, because `message.max.bytes` limits a batch.
            let sets = age_group(state, group, &offsets, time)
                .into_iter()
                .filter_map(|key| record_set(MessageSetBuilder::new(), &[(key, None)], schema));
            tombstones.extend(sets.map(|set| (partition_of(state, group), set)));
        }
    }
    tombstones
}

/// Deletes the groups without members and offsets. As in Kafka, a commit from outside then starts a new group.
pub(crate) fn delete_unused_groups(state: &mut ClusterState) {
    let loaded = load(state);
    let keys = loaded.iter().flat_map(LoadedOffsets::keys);
    let with_offsets: BTreeSet<&String> = keys.map(|key| &key.group).collect();
    let (ages, groups) = (&mut state.ages, &state.groups);
    let has_members = |name: &String| groups.get(name).is_some_and(ConsumerGroup::has_members);
    ages.retain(|name, _| with_offsets.contains(name) || has_members(name));
}

/// Includes commits above the high watermark, because a tombstone would follow and delete them.
fn load(state: &ClusterState) -> Vec<LoadedOffsets> {
    let partitions = state.topics.get(OFFSETS_TOPIC).into_iter().flatten();
    let logs = partitions.filter_map(|partition| partition.leading_log());
    logs.map(|log| LoadedOffsets::of(log, log.log_end()))
        .collect()
}

/// Returns the expired offsets of one group. As in Kafka, a pending offset keeps the committed one.
fn age_group(
    state: &mut ClusterState,
    group: &str,
    offsets: &LoadedOffsets,
    time: Duration,
) -> Vec<OffsetKey> {
    let members = state.groups.get(group);
    let activity = members.map_or(GroupActivity::Empty, ConsumerGroup::activity);
    let commits = offsets.of_group(group).into_iter();
    let commits = commits.map(|(tp, (position, _))| (tp, position));
    let pending = offsets.pending_of(group);
    let age = state.ages.entry(group.to_owned()).or_default();
    age.advance(time, &activity, commits)
        .into_iter()
        .filter(|tp| !pending.contains(tp))
        .map(|topic_partition| OffsetKey {
            group: group.to_owned(),
            topic_partition,
        })
        .collect()
}
