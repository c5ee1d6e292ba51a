//! Lists the topics of a run without a group.
//!
//! A starting cluster lists only the partitions of its running brokers. A list such as 0 and 2 reveals that. A list
//! such as 0 and 1 looks whole, but a checkpoint or an archive may *know* partition 2. We wait for both kinds.

use std::collections::{BTreeMap, HashSet};

use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConnector, Topics};
use crate::error::Error;
use crate::job::{ClusterLogs, JobSelection, LeftOut, TopicDescription};
use crate::topics::partitions_of;

/// The result of [`list`].
#[derive(Debug)]
pub struct Listing {
    /// The topics that exist, and that no ACL hides.
    pub topics: BTreeMap<String, TopicDescription>,
    /// What the caller has selected, but cannot read.
    pub left_out: Vec<LeftOut>,
}

impl Listing {
    /// Returns the partitions of all topics, sorted.
    pub fn partitions(&self) -> Vec<TopicPartition> {
        let topics = self.topics.values();
        topics.flat_map(|it| it.partitions.clone()).collect()
    }
}

/// Lists `topics`, and waits up to `stop.wait.ms` for the partitions that the brokers omit.
///
/// A filter cannot find a topic that an ACL hides, so it also tries the names that the caller has `read_before`.
/// `known_partitions` returns the sorted partitions that it has read of a topic, unless that was an earlier topic.
pub fn list(
    connector: &ConsumerConnector,
    topics: &Topics,
    read_before: &[String],
    known_partitions: impl Fn(&str, &TopicDescription) -> Vec<TopicPartition>,
) -> Result<Listing, Error> {
    let core = &connector.core;
    let stop = &core.delivery.stop_of_caller()?;
    let selection = topics.clone().with_streams(1)?;
    let mut logs = core.logs(JobSelection::Topics(selection.clone()));
    let list_once = |logs: &ClusterLogs| {
        let found = logs.find_topics(&selection, read_before, stop)?;
        let mut lacking = Vec::new();
        for (topic, sighting) in found.iter().filter(|(_, it)| it.exists()) {
            let mut known = known_partitions(topic, &logs.description(topic, sighting));
            known.retain(|it| sighting.lacks(it.partition()));
            lacking.extend(known);
        }
        Ok((found, lacking))
    };
    let found = logs.await_whole(list_once, &core.incomplete_lists, stop)?;
    core.note_listed(&found);
    let mut left_out = logs.explain_absent(&selection, &found, stop)?;
    if topics.is_filter() {
        let read_before = HashSet::<_>::from_iter(read_before);
        // The filter has found such a topic just before its deletion.
        left_out.retain(|it| !matches!(it, LeftOut::Missing(it, _) if !read_before.contains(it)));
    }
    let listed = partitions_of(&found);
    let omitted = core.incomplete_lists.lock().omitted_in_topics_of(&listed);
    left_out.extend(omitted.into_iter().map(LeftOut::Omitted));
    let topics = logs.describe(&found, stop)?;
    Ok(Listing { topics, left_out })
}
