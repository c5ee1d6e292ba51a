//! Checks ranges of offsets that the application chooses.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::cluster::TopicPartition;
use crate::config::{ConsumerConfig, IsolationLevel};
use crate::error::{ArgumentFault, Error};
use crate::job::{ClusterLogs, TransactionWait};
use crate::partition::OffsetRanges;
use crate::sync;
use crate::thread::StopSignal;

/// How long the check waits for the last leaders, so that an election does not hide a wrong range.
const ELECTION_WAIT: Duration = Duration::from_secs(2);

/// Ranges that do not overlap. Those of each partition are sorted, and can be empty.
pub(super) struct ChosenRanges(BTreeMap<TopicPartition, Vec<Range<i64>>>);

impl ChosenRanges {
    pub(super) fn new(
        ranges: impl IntoIterator<Item = (TopicPartition, Range<i64>)>,
    ) -> Result<Self, Error> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (partition, range) in ranges {
            if range.end < range.start {
                return Err(refused(format!(
                    "{range:?} of {partition} ends before its start; write the start first"
                )));
            }
            all.entry(partition).or_default().push(range);
        }
        for (partition, ranges) in &mut all {
            ranges.sort_by_key(|it| it.start);
            let filled = || ranges.iter().filter(|it| !it.is_empty());
            let mut pairs = filled().zip(filled().skip(1));
            if let Some((first, second)) = pairs.find(|(first, second)| second.start < first.end) {
                return Err(refused(format!(
                    "{first:?} and {second:?} of {partition} overlap; merge them"
                )));
            }
        }
        Ok(Self(all))
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        self.0.keys().cloned()
    }

    /// Returns the ranges that are not empty. Fails if one is outside its log.
    ///
    /// Waits up to `stop.wait.ms` for a first leader. The streams report the ranges of leaders that do not respond.
    /// Waits as long for an open transaction that hides a part of a range.
    pub(super) fn check(
        &self,
        logs: &ClusterLogs,
        config: &ConsumerConfig,
        stop: &StopSignal,
    ) -> Result<BTreeMap<TopicPartition, OffsetRanges>, Error> {
        let deadline = sync::now() + config.stop_wait();
        let elected = deadline.min(sync::now() + ELECTION_WAIT);
        let mut wait = TransactionWait::new(config.stop_wait());
        loop {
            match self.check_once(logs, config, elected, stop) {
                Err(Error::OpenTransaction {
                    topic_partition,
                    offset,
                }) => wait.pause(&topic_partition, offset, stop)?,
                Err(error)
                    if error.is_retriable()
                        && sync::now() < deadline
                        && stop.wait(config.refresh_leader_backoff()) =>
                {
                    debug!("ranges not checked: {}", error.chain());
                }
                checked => return checked,
            }
        }
    }

    /// Until `elected`, fails if any partition lacks its leader.
    fn check_once(
        &self,
        logs: &ClusterLogs,
        config: &ConsumerConfig,
        elected: Instant,
        stop: &StopSignal,
    ) -> Result<BTreeMap<TopicPartition, OffsetRanges>, Error> {
        let partitions: Vec<_> = self.partitions().collect();
        let leaders = logs.leaders(stop);
        let results = leaders.ranges(&partitions, config.isolation_level())?;
        let waits = sync::now() < elected && results.failed.iter().all(|it| it.1.is_retriable());
        let readable = if waits || results.found.is_empty() {
            results.into_complete()?
        } else {
            results.found
        };

        // The readable part of a log ends at its first open transaction, so a range after it can still be valid.
        let mut logs = readable.clone();
        if config.isolation_level() == IsolationLevel::ReadCommitted {
            let exceeded = self.exceeded(&readable);
            let whole = leaders.ranges(&exceeded, IsolationLevel::ReadUncommitted)?;
            logs.extend(whole.into_complete()?);
        }
        let all = self.within(&logs)?;
        for (partition, ranges) in &all {
            if let (Some(span), Some(log)) = (ranges.span(), readable.get(partition))
                && span.end > log.end
            {
                return Err(Error::OpenTransaction {
                    topic_partition: partition.clone(),
                    offset: log.end,
                });
            }
        }
        Ok(all)
    }

    /// Returns the partitions with a range that ends after its log.
    fn exceeded(&self, logs: &BTreeMap<TopicPartition, Range<i64>>) -> Vec<TopicPartition> {
        let mut exceeded = Vec::new();
        for (partition, ranges) in &self.0 {
            if let Some(log) = logs.get(partition)
                && ranges.iter().any(|it| it.end > log.end)
            {
                exceeded.push(partition.clone());
            }
        }
        exceeded
    }

    /// Returns the ranges that are not empty. Fails if one is outside a known log.
    fn within(
        &self,
        logs: &BTreeMap<TopicPartition, Range<i64>>,
    ) -> Result<BTreeMap<TopicPartition, OffsetRanges>, Error> {
        let mut all: BTreeMap<_, OffsetRanges> = BTreeMap::new();
        for (partition, ranges) in &self.0 {
            let Range { start, end } = logs.get(partition).cloned().unwrap_or(0..i64::MAX);
            // An empty range loses nothing when it expires.
            let first = |range: &Range<i64>| if range.is_empty() { 0 } else { start };
            if let Some(range) = ranges
                .iter()
                .find(|it| it.start < first(it) || it.end > end)
            {
                return Err(Error::InvalidArgument {
                    name: "ranges",
                    reason: format!(
                        "{range:?} is outside the log of {partition}, which has {start}..{end}; choose offsets within it"
                    ),
                    fault: Some(ArgumentFault::OutsideLog(partition.clone(), range.clone())),
                });
            }
            for range in ranges.iter().filter(|it| !it.is_empty()) {
                all.entry(partition.clone()).or_default().add(range.clone());
            }
        }
        Ok(all)
    }
}

fn refused(reason: String) -> Error {
    Error::invalid_argument("ranges", reason)
}
