//! Decides what it means that a log begins after the start of a time window.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::net::{FoundOffsets, LeaderRequests, TimeLookup};
use crate::protocol::OffsetTime;

/// How likely it is that retention has deleted a part of the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LateStart {
    /// A job with `fail.on.data.loss` fails.
    Loss,
    /// The log is empty, and its topic has an older message. That is no proof, because retention deletes whole files.
    PossibleLoss,
    /// The topic also has an older file, which retention would have deleted first. Assumed on Kafka 4.
    OnlyQuiet,
}

/// Judges each log that begins after its time. Without `leaders`, it requests no times of files.
pub(super) fn judge_late_starts(
    times: &BTreeMap<TopicPartition, OffsetTime>,
    found: &FoundOffsets,
    leaders: Option<&LeaderRequests<'_>>,
) -> BTreeMap<TopicPartition, LateStart> {
    let results = times
        .iter()
        .filter_map(|(partition, time)| Some((partition, *time, found.get(partition)?)));
    let older = results.clone().filter(|(_, _, it)| it.has_older);
    let with_older_message: HashSet<_> = older.map(|(it, time, _)| (it.topic(), time)).collect();

    let mut verdicts = BTreeMap::new();
    let mut emptied: HashMap<OffsetTime, Vec<TopicPartition>> = HashMap::new();
    for (partition, time, result) in results.filter(|(_, _, it)| it.late_start.is_some()) {
        if result.is_empty && with_older_message.contains(&(partition.topic(), time)) {
            emptied.entry(time).or_default().push(partition.clone());
        } else {
            verdicts.insert(partition.clone(), LateStart::Loss);
        }
    }
    for (time, partitions) in emptied {
        let topics = HashSet::<_>::from_iter(partitions.iter().map(TopicPartition::topic));
        let of_topics = found.keys().filter(|it| topics.contains(it.topic()));
        let spared = match leaders {
            Some(leaders) => with_older_file(leaders, &Vec::from_iter(of_topics.cloned()), time),
            None => BTreeSet::new(),
        };
        for partition in partitions {
            let verdict = if spared.contains(partition.topic()) {
                LateStart::OnlyQuiet
            } else {
                LateStart::PossibleLoss
            };
            verdicts.insert(partition, verdict);
        }
    }
    verdicts
}

/// Returns the topics in which one of `partitions` has a file from before `time`. A failed request shows none.
fn with_older_file(
    leaders: &LeaderRequests<'_>,
    partitions: &[TopicPartition],
    time: OffsetTime,
) -> BTreeSet<String> {
    let results = leaders.send(partitions, |leader, led| {
        TimeLookup::new(leader, IsolationLevel::default()).has_only_newer_files(led, time)
    });
    let found = results.map(|it| it.found).unwrap_or_default();
    let older = found
        .into_iter()
        .filter(|(_, has_only_newer)| !has_only_newer);
    older
        .map(|(partition, _)| partition.topic().to_owned())
        .collect()
}
