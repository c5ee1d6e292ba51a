//! Adds the ends of logs to the descriptions of groups, or the reasons why they are unknown.

use std::collections::BTreeSet;

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::group_description::GroupDescription;

/// Requests each log's ends once. Call it after reading the offsets, or a commit could seem to be after the end.
pub(super) fn add_logs(
    groups: Vec<&mut GroupDescription>,
    mut topology: Topology,
    brokers: &Brokers,
) {
    let absent = topology.absent(groups.iter().flat_map(|it| it.topics()));
    let denied = brokers.denied(&absent);
    let used: BTreeSet<_> = groups.iter().flat_map(|it| it.partitions.keys()).collect();
    topology.logs.retain(|name, _| used.contains(name));
    let failures = brokers.set_ends(&mut topology);
    for group in groups {
        for (name, partition) in &mut group.partitions {
            if let Some(log) = topology.logs.get(name) {
                (partition.log_start, partition.log_end) = (log.start, log.end);
            } else if denied
                .as_ref()
                .is_ok_and(|all| all.iter().all(|it| it != name.topic()))
            {
                group.missing_partitions.insert(name.clone());
            }
        }
        for (failed, error) in &failures {
            if failed.iter().any(|it| group.partitions.contains_key(it)) {
                group.problems.push(error.chain());
            }
        }
        for topic in group.topics().into_iter().filter(|it| absent.contains(it)) {
            match &denied {
                Ok(denied) if denied.contains(&topic) => _ = group.denied_topics.insert(topic),
                Ok(_) => _ = group.missing_topics.insert(topic),
                Err(error) => group.problems.push(error.chain()),
            }
        }
        group.problems.dedup();
    }
}
