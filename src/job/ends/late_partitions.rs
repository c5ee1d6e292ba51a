//! Sends the requests of a second list, which finds the partitions that the brokers have listed too late.

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel;
use crate::error::Error;
use crate::job::ends::cluster_logs::ClusterLogs;
use crate::job::ends::second_list::WholeTopics;
use crate::net::TimeBound;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;
use crate::topics::partitions_of;

/// Returns the `wanted` partitions that are not among the sorted `known` ones, and have messages for the job.
///
/// If it finds none while a further partition has a retriable error, it returns that error.
pub(super) fn find_late_partitions(
    logs: &ClusterLogs,
    wanted: &WholeTopics,
    known: &[TopicPartition],
    stop: &StopSignal,
) -> Result<Vec<TopicPartition>, Error> {
    // Unlike the first list, this one accepts a missing topic, which may have been deleted after the job had read it.
    let mut unknown = partitions_of(&logs.find_topics(&wanted.topics, &[], stop)?);
    unknown.retain(|it| known.binary_search(it).is_err());
    let (leaders, isolation) = (logs.brief(stop), IsolationLevel::ReadUncommitted);
    let mut ranges = leaders.ranges(&unknown, isolation)?;
    ranges.found.retain(|_, range| !range.is_empty());

    // Only the messages of a window count. If a lookup fails, as it does without timestamps, all messages count.
    let filled = Vec::from_iter(ranges.found.keys().cloned());
    let start = wanted
        .since
        .map_or(OffsetTime::Earliest, OffsetTime::Timestamp);
    let times = filled.iter().map(|it| (it.clone(), start)).collect();
    let starts = leaders.starts(&times, TimeBound::Start, isolation)?.found;
    let until = logs.context.config.stop_at_time();
    let end = until.map_or(OffsetTime::Latest, OffsetTime::Timestamp);
    let mut ends = leaders.offsets(&filled, end, isolation)?.found;

    // The topics of a filter may come and go, so a further topic counts only with messages from before the run.
    let known_topics = topic_names(known);
    let mut of_new_topics = filled;
    of_new_topics.retain(|partition| !known_topics.iter().any(|it| it == partition.topic()));
    let age = i64::try_from((sync::now() - logs.began).as_millis()).unwrap_or(0);
    let earlier = OffsetTime::Timestamp(until.unwrap_or(i64::MAX).min(sync::unix_millis() - age));
    ends.extend(leaders.offsets(&of_new_topics, earlier, isolation)?.found);

    let mut late = Vec::new();
    for (partition, log) in ranges.found {
        let start = starts.get(&partition).map_or(log.start, |it| it.offset);
        if start < ends.get(&partition).copied().unwrap_or(log.end) {
            late.push(partition);
        }
    }
    let mut errors = ranges.failed.into_iter().map(|(_, error)| error);
    match errors.find(Error::is_retriable) {
        Some(error) if late.is_empty() => Err(error),
        _ => Ok(late),
    }
}
