//! Finds where a job ends.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::context::Context;
use crate::error::Error;
use crate::job::ends::open_transactions::OpenTransactions;
use crate::job::ends::second_list::WholeTopics;
use crate::net::{OffsetMap, PartitionResults};
use crate::protocol::OffsetTime;
use crate::sync::unix_millis;
use crate::thread::StopSignal;
use crate::topics::Sightings;

/// The logs that a job reads.
pub(crate) trait JobLogs: Send + Sync {
    /// Returns the partitions that exist now. Fails if a topic is missing or unusable.
    fn partitions(&self, stop: &StopSignal) -> Result<Vec<TopicPartition>, Error>;

    fn topics(&self, _topics: &[String], _stop: &StopSignal) -> Result<Sightings, Error> {
        Ok(Sightings::new())
    }

    /// Ensures that later requests do not go to leaders that were replaced before the start of the job.
    fn confirm_leaders(&self, _topics: &[String], _stop: &StopSignal) -> Result<(), Error> {
        Ok(())
    }

    /// Fails if another worker may have joined a job that was alone.
    fn confirm_alone(&self, _stop: &StopSignal) -> Result<(), Error> {
        Err(Error::GroupChanged)
    }

    /// Returns whether the job waits for the transactions that are open at its start, instead of ending there.
    fn awaits_transactions(&self) -> bool {
        false
    }

    /// Lists the topics again. Returns their partitions that are not `known`, and have messages that the job should read.
    fn late_partitions(
        &self,
        _wanted: &WholeTopics,
        _known: &[TopicPartition],
        _stop: &StopSignal,
    ) -> Result<Vec<TopicPartition>, Error> {
        Ok(Vec::new())
    }

    /// Returns the last found ends of a time window whose messages are stamped in the future.
    fn future_ends(&self) -> OffsetMap {
        OffsetMap::new()
    }

    /// Returns the timestamp of the message at each offset, even in an open transaction. Omits unreadable ones.
    fn timestamps(&self, _at: &OffsetMap, _stop: &StopSignal) -> BTreeMap<TopicPartition, i64> {
        BTreeMap::new()
    }

    /// Returns the offset of the first message from each offset on, or the end of its log.
    fn first_messages(&self, from: &OffsetMap, _stop: &StopSignal) -> Result<OffsetMap, Error> {
        Ok(from.clone())
    }

    /// Returns the offset at `time` of each partition. Fails for a timestamp if a log has none.
    fn offsets(
        &self,
        partitions: &[TopicPartition],
        time: OffsetTime,
        isolation: IsolationLevel,
        stop: &StopSignal,
    ) -> Result<PartitionResults<i64>, Error>;
}

/// The offsets of a log when the worker started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEnds {
    /// The first offset of the log.
    pub(crate) start: i64,
    /// The offset that the group must commit.
    pub(crate) goal: i64,
    /// The offset where this worker stops reading.
    pub(crate) limit: i64,
    /// The highest offset that the log is known to have. A stored offset after it proves nothing.
    pub(crate) highest: i64,
}

impl LogEnds {
    /// Returns the ends of a job that reads from the start of `range` to its end.
    pub(crate) fn of(range: Range<i64>) -> Self {
        Self {
            start: range.start,
            goal: range.end,
            limit: range.end,
            highest: range.end,
        }
    }

    /// Whether the log has no offsets before the goal.
    pub(crate) fn is_empty(self) -> bool {
        self.start >= self.goal
    }

    /// Whether `offset` is at or after the goal, and within the known log.
    pub(crate) fn is_goal_reached_at(self, offset: i64) -> bool {
        (self.goal..=self.highest).contains(&offset)
    }

    fn set_limit(&mut self, limit: i64) {
        // A new leader can report less for a moment.
        self.limit = limit.max(self.goal);
        self.highest = limit.max(self.highest);
    }
}

/// The partitions of a request for the ends, sorted.
pub(super) struct WantedEnds {
    /// Those that need a goal.
    pub(super) pending: Vec<TopicPartition>,
    /// Those that have their ends from an earlier request.
    pub(super) known: Vec<TopicPartition>,
    /// `false` if a topic of the job was deleted, so that its partitions cannot be listed again.
    pub(super) is_whole: bool,
}

impl WantedEnds {
    pub(super) fn is_new(&self, partition: &TopicPartition) -> bool {
        self.known.binary_search(partition).is_err()
    }
}

/// Requests the goals of the pending partitions, and then the limits. Also returns the transactions that lower them.
///
/// With one request, two workers could get (10, 20) and (11, 19), and wait for each other. With two, the worker that
/// had its goals first needs no more than any worker reads. It leaves, and the next one takes over.
/// That needs all limits after the last goal, so a result without a failure also has the known partitions.
pub(super) fn find_ends(
    logs: &dyn JobLogs,
    wanted: &WantedEnds,
    context: &Context,
    stop: &StopSignal,
) -> Result<(PartitionResults<LogEnds>, OpenTransactions), Error> {
    let end_time = context.config.stop_at_time();
    let end = end_time.map_or(OffsetTime::Latest, OffsetTime::Timestamp);
    // A window waits within its lookups. Any other job that waits ends at the high watermarks: its fetches deliver what
    // is readable, and then stall until the transaction ends.
    let isolation = if logs.awaits_transactions() && end_time.is_none() {
        IsolationLevel::ReadUncommitted
    } else {
        context.config.isolation_level()
    };
    let reads_committed = isolation == IsolationLevel::ReadCommitted;

    let goals = logs.offsets(&wanted.pending, end, isolation, stop)?;
    let mut ends = goals.map(|goal| LogEnds::of(0..goal));
    if ends.failed.is_empty() {
        for partition in all_partitions(logs, wanted, stop)? {
            // These need only a limit.
            ends.found.entry(partition).or_insert(LogEnds::of(0..0));
        }
    }

    // Otherwise the limits are the high watermarks.
    if reads_committed || end_time.is_some() {
        let uncommitted = IsolationLevel::ReadUncommitted;
        ends.refine(
            |partitions| logs.offsets(partitions, OffsetTime::Latest, uncommitted, stop),
            |log, high_watermark| log.highest = high_watermark,
        )?;
    }
    ends.refine(
        |partitions| logs.offsets(partitions, end, isolation, stop),
        LogEnds::set_limit,
    )?;
    ends.refine(
        |partitions| logs.offsets(partitions, OffsetTime::Earliest, isolation, stop),
        |log, start| log.start = start,
    )?;
    if !ends.failed.is_empty() {
        // The other limits must follow the last goal, so the next attempt requests them again.
        ends.found
            .retain(|partition, _| wanted.pending.binary_search(partition).is_ok());
    }

    let mut new = ends.found.clone();
    new.retain(|partition, _| wanted.is_new(partition));
    let transactions = if reads_committed {
        find_transactions(logs, &new, context, stop)?
    } else {
        OpenTransactions::default()
    };
    let is_first_result = wanted.known.is_empty() && !new.is_empty();
    if is_first_result && end_time.is_some_and(|it| it > unix_millis()) {
        warn!("the end time of the job is in the future; it ends where the logs end now");
    }
    Ok((ends, transactions))
}

/// Returns the known partitions, and lists the topics again, because a faster worker may wait for a new partition.
fn all_partitions(
    logs: &dyn JobLogs,
    wanted: &WantedEnds,
    stop: &StopSignal,
) -> Result<Vec<TopicPartition>, Error> {
    let mut all = wanted.known.clone();
    if wanted.is_whole {
        match logs.partitions(stop) {
            Ok(listed) => all.extend(listed),
            Err(error) if error.is_retriable() => return Err(error),
            // A topic that has just been deleted must not stop the others.
            Err(_) => {}
        }
    }
    Ok(all)
}

/// Returns the open transactions that have lowered limits.
fn find_transactions(
    logs: &dyn JobLogs,
    ends: &BTreeMap<TopicPartition, LogEnds>,
    context: &Context,
    stop: &StopSignal,
) -> Result<OpenTransactions, Error> {
    let mut lowered = Vec::from_iter(ends.iter().filter(|(_, log)| log.limit < log.highest));
    // An end time lowers a limit too.
    if context.config.stop_at_time().is_some() {
        let partitions = Vec::from_iter(ends.keys().cloned());
        let committed = IsolationLevel::ReadCommitted;
        let stable = logs.offsets(&partitions, OffsetTime::Latest, committed, stop)?;
        lowered.retain(|(partition, log)| stable.found.get(*partition) == Some(&log.limit));
    }
    let mut transactions = OpenTransactions::default();
    for (partition, log) in lowered {
        transactions.add(partition.clone(), log.limit..log.highest);
    }
    Ok(transactions)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering};

    use crate::events::Event;
    use crate::thread::Stopper;

    use super::*;

    /// Logs that get a message after each request. A transaction is open from offset 12 on.
    struct GrowingLogs(AtomicI64);

    impl JobLogs for GrowingLogs {
        fn partitions(&self, _: &StopSignal) -> Result<Vec<TopicPartition>, Error> {
            Ok(vec![partition(0), partition(1)])
        }

        fn offsets(
            &self,
            partitions: &[TopicPartition],
            time: OffsetTime,
            isolation: IsolationLevel,
            _: &StopSignal,
        ) -> Result<PartitionResults<i64>, Error> {
            let end = self.0.fetch_add(1, Ordering::Relaxed);
            let offset = match (time, isolation) {
                (OffsetTime::Earliest, _) => 3,
                (OffsetTime::Timestamp(time), _) if time < 12 => time,
                (_, IsolationLevel::ReadCommitted) => end.min(12),
                _ => end,
            };
            let found = partitions.iter().map(|it| (it.clone(), offset));
            Ok(PartitionResults::of(found.collect()))
        }
    }

    fn partition(number: i32) -> TopicPartition {
        TopicPartition::new("orders", number)
    }

    /// Returns the goal and the limit of both partitions, and the events. The second partition is new.
    fn find(end: i64, properties: &[(&str, &str)]) -> (Vec<(i64, i64)>, Vec<Event>) {
        let (context, events) = Context::with(properties);
        let (logs, stopper) = (GrowingLogs(end.into()), Stopper::new());
        let wanted = WantedEnds {
            pending: vec![partition(0)],
            known: Vec::new(),
            is_whole: true,
        };
        let (ends, transactions) = find_ends(&logs, &wanted, &context, &stopper.signal()).unwrap();
        transactions.report(&context.events);
        context.events.close();
        (
            ends.found.values().map(|it| (it.goal, it.limit)).collect(),
            events.collect(),
        )
    }

    #[test]
    fn requests_all_goals_before_the_limits() {
        assert_eq!(
            find(20, &[("isolation.level", "read_uncommitted")]),
            (vec![(20, 21), (0, 21)], vec![])
        );
    }

    #[test]
    fn reports_a_transaction_only_if_it_lowers_the_limit() {
        for (end, time, reports) in [(20, "-1", 2), (20, "99", 2), (20, "7", 0), (5, "-1", 0)] {
            let (_, events) = find(
                end,
                &[
                    ("isolation.level", "read_committed"),
                    ("stop.at.time", time),
                ],
            );
            let is_open = |it: &Event| {
                matches!(
                    it,
                    Event::OpenTransaction {
                        offset: 12,
                        high_watermark: 21,
                        ..
                    }
                )
            };
            assert_eq!(
                (events.len(), events.iter().all(is_open)),
                (reports, true),
                "{end} {time}"
            );
        }
    }
}
