//! Adds the ends of logs to the descriptions of groups, or the reasons why they are unknown.

use std::collections::BTreeSet;

use crate::admin::brokers::{Brokers, Topology};
use crate::admin::group_description::GroupDescription;
use crate::config::AutoOffsetReset;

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
    let failures = brokers.set_ends(None, &mut topology);
    let config = &brokers.config;
    let skips_backlog = config.auto_offset_reset() == AutoOffsetReset::Largest;
    for group in groups {
        let mut omitted = Vec::new();
        for (name, partition) in &mut group.partitions {
            // While the offsets in Kafka are unknown, a partition without a znode can still have one.
            partition.resets_to_start = !skips_backlog && !partition.is_kafka_unknown;
            let is_visible = |denied: &Vec<String>| denied.iter().all(|it| it != name.topic());
            if let Some(log) = topology.logs.get(name) {
                (partition.log_start, partition.log_end) = (log.start, log.end);
            } else if denied.as_ref().is_ok_and(is_visible) {
                if group.existing_partitions.contains(name) {
                    omitted.push(name);
                } else {
                    group.missing_partitions.insert(name.clone());
                }
            }
        }
        if let Some(name) = omitted.first() {
            let problem = format!("the brokers omit {name}, as they do while their cluster starts");
            group.problems.push(problem);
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
