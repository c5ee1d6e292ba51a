//! Lists the topics of a run without a group.
//!
//! A starting cluster lists only the partitions of its running brokers. A list such as 0 and 2 reveals that. A list
//! such as 0 and 1 looks whole, but a checkpoint or an archive may *know* partition 2. We wait for both kinds.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConnector, Topics};
use crate::error::Error;
use crate::job::{ClusterLogs, JobSelection, TopicDescription};
use crate::topics::{Sighting, Sightings};

/// The result of [`list`].
#[derive(Debug)]
pub struct Listing {
    /// The topics that exist, and that no ACL hides.
    pub topics: BTreeMap<String, TopicDescription>,
    /// What the caller has selected, but cannot read.
    pub left_out: Vec<LeftOut>,
}

/// Why a listing lacks a topic or a partition.
#[derive(Debug)]
pub enum LeftOut {
    /// No topic passes the filter.
    NoMatch(Error),
    /// The topic of this name does not exist.
    Missing(String, Error),
    /// An ACL hides the topic of this name.
    Denied(String, Error),
    /// The brokers have omitted this partition for `stop.wait.ms`, and perhaps later ones.
    ///
    /// A job of the same connector that reads the rest of the topic reports that at its end.
    Omitted(TopicPartition),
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
/// `known_partitions` returns the partitions that the caller has read of a topic, unless that was an earlier topic.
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
    let mut omitted = BTreeSet::new();
    let list_once = |logs: &ClusterLogs| {
        let found = logs.find_topics(&selection, read_before, stop)?;
        omitted = find_omitted(logs, &found, &known_partitions);
        Ok((found, Vec::from_iter(omitted.iter().cloned())))
    };
    let found = logs.await_whole(list_once, &core.incomplete_lists, stop)?;

    let (mut left_out, mut no_match) = (Vec::new(), None);
    for (topic, error) in logs.explain_absent(&selection, &found, stop)? {
        let is_selected = |it: &String| selection.regex().is_none() || read_before.contains(it);
        match (topic, &error) {
            (None, _) => no_match = Some(LeftOut::NoMatch(error)),
            (Some(topic), Error::TopicDenied { .. }) => {
                left_out.push(LeftOut::Denied(topic, error))
            }
            (Some(topic), _) if is_selected(&topic) => {
                left_out.push(LeftOut::Missing(topic, error))
            }
            // The filter has found the topic just before its deletion.
            (Some(_), _) => {}
        }
    }
    left_out.extend(omitted.into_iter().map(LeftOut::Omitted));
    // Callers fail for the first reason, and an ACL that hides all topics of a filter is the more exact one.
    left_out.extend(no_match);
    Ok(Listing {
        topics: logs.describe(&found, stop)?,
        left_out,
    })
}

/// Returns the first partition that each list skips, and the known ones that it lacks.
fn find_omitted(
    logs: &ClusterLogs,
    found: &Sightings,
    known_partitions: impl Fn(&str, &TopicDescription) -> Vec<TopicPartition>,
) -> BTreeSet<TopicPartition> {
    let mut omitted = BTreeSet::new();
    for (topic, sighting) in found {
        if matches!(sighting, Sighting::Present { .. }) {
            let skipped = sighting.first_omitted();
            omitted.extend(skipped.map(|it| TopicPartition::new(topic.as_str(), it)));
            let known = known_partitions(topic, &logs.description(topic, sighting));
            omitted.extend(
                known
                    .into_iter()
                    .filter(|it| sighting.lacks(it.partition())),
            );
        }
    }
    omitted
}
