//! Finds the last partitions that the brokers had omitted at the start of a run without a group.
//!
//! A starting cluster can list only the partitions 0 and 1 of four, which looks whole. A group's commits reveal the
//! others, but a scan has none. So when its streams have read everything, its watcher lists the topics again, and the
//! run fails if a further partition has messages. A partition that was added during the run looks the same.

use std::slice;
use std::time::{Duration, Instant};

use crate::cluster::{TopicPartition, topic_names};
use crate::config::IsolationLevel;
use crate::coordination::TopicCount;
use crate::error::Error;
use crate::job::cluster_logs::ClusterLogs;
use crate::protocol::OffsetTime;
use crate::sync;
use crate::thread::StopSignal;
use crate::topics::partitions_of;

/// A second list that has not succeeded yet.
#[derive(Debug)]
pub(super) struct SecondList {
    pub(super) topics: TopicCount,
    /// The error of the last attempt.
    pub(super) failure: Option<String>,
    /// `None` until the last stream waits for the result.
    deadline: Option<Instant>,
    /// `stop.wait.ms`.
    timeout: Duration,
}

impl SecondList {
    pub(super) fn new(topics: TopicCount, timeout: Duration) -> Self {
        Self {
            topics,
            failure: None,
            deadline: None,
            timeout,
        }
    }

    /// Records that the last stream waits for the result, and returns when that wait ends.
    pub(super) fn begin_wait(&mut self, now: Instant) -> Instant {
        *self.deadline.get_or_insert(now + self.timeout)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }
}

/// Returns the partitions of `topics` that are not among the sorted `known` ones, and have messages for the job.
///
/// If it finds none while a further partition has a retriable error, it returns that error.
pub(super) fn find_late_partitions(
    logs: &ClusterLogs,
    topics: &TopicCount,
    known: &[TopicPartition],
    stop: &StopSignal,
) -> Result<Vec<TopicPartition>, Error> {
    let mut unknown = list(logs, topics, stop)?;
    unknown.retain(|it| known.binary_search(it).is_err());
    let (leaders, isolation) = (logs.brief(stop), IsolationLevel::ReadUncommitted);
    let ranges = leaders.ranges(&unknown, isolation)?;

    let known_topics = topic_names(known);
    let age = i64::try_from((sync::now() - logs.began).as_millis()).unwrap_or(0);
    let mut late = Vec::new();
    for (partition, range) in ranges.found.into_iter().filter(|(_, it)| !it.is_empty()) {
        // The topics of a filter may come and go, so a further topic counts only with messages from before the run.
        let is_new_topic = !known_topics.iter().any(|it| it == partition.topic());
        let end_time = match logs.context.config.stop_at_time() {
            None if is_new_topic => Some(sync::unix_millis() - age),
            end_time => end_time,
        };
        if let Some(time) = end_time.map(OffsetTime::Timestamp) {
            // If the lookup fails, as for messages without timestamps, the messages count.
            let ends = leaders.offsets(slice::from_ref(&partition), time, isolation)?;
            if ends.found.values().any(|end| *end <= range.start) {
                continue;
            }
        }
        late.push(partition);
    }
    let mut errors = ranges.failed.into_iter().map(|(_, error)| error);
    match errors.find(Error::is_retriable) {
        Some(error) if late.is_empty() => Err(error),
        _ => Ok(late),
    }
}

/// Unlike the first list, this one accepts a missing topic, because it may have been deleted after the job had read it.
fn list(
    logs: &ClusterLogs,
    topics: &TopicCount,
    stop: &StopSignal,
) -> Result<Vec<TopicPartition>, Error> {
    let existing = match topics.regex() {
        Some(_) => logs.session.topics(stop)?,
        None => Vec::new(),
    };
    let exclude_internal = logs.context.config.exclude_internal_topics();
    let passing = topics.resolve_filter(&existing, exclude_internal, &|| stop.is_stopped())?;
    let names = Vec::from_iter(passing.topics().map(str::to_owned));
    Ok(partitions_of(&logs.session.partitions(&names, stop)?))
}
