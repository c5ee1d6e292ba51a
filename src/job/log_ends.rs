//! Finds where a job ends.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::cluster::TopicPartition;
use crate::config::IsolationLevel;
use crate::context::Context;
use crate::error::Error;
use crate::events::Event;
use crate::job::job_topics::TopicStamp;
use crate::net::{OffsetMap, PartitionResults};
use crate::protocol::OffsetTime;
use crate::thread::StopSignal;

/// The logs that a job reads.
pub(crate) trait JobLogs: Send {
    /// Returns the partitions that exist now. Fails if a topic is missing or unusable.
    fn partitions(&self, stop: &StopSignal) -> Result<Vec<TopicPartition>, Error>;

    /// Returns those of `topics` that exist.
    fn topics(
        &self,
        topics: &[String],
        _stop: &StopSignal,
    ) -> Result<BTreeMap<String, TopicStamp>, Error> {
        let unknown = |topic: &String| (topic.clone(), TopicStamp::Unknown);
        Ok(topics.iter().map(unknown).collect())
    }

    /// Ensures that later requests do not go to leaders that were replaced before the start of the job.
    fn confirm_leaders(&self, _topics: &[String], _stop: &StopSignal) -> Result<(), Error> {
        Ok(())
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
pub(super) struct LogEnds {
    /// The first offset of the log.
    pub(super) start: i64,
    /// The offset that the group must commit.
    pub(super) goal: i64,
    /// The offset where this worker stops reading.
    pub(super) limit: i64,
    /// The highest offset that the log is known to have. A stored offset after it proves nothing.
    pub(super) highest: i64,
}

impl LogEnds {
    /// Returns the ends of a job that reads from the start of `range` to its end.
    pub(super) fn of(range: Range<i64>) -> Self {
        Self {
            start: range.start,
            goal: range.end,
            limit: range.end,
            highest: range.end,
        }
    }
}

/// Requests the goals of all `partitions`, and then the limits.
///
/// With one request, two workers could get (10, 20) and (11, 19), and wait for each other. With two, the worker that
/// had its goals first needs no more than any worker reads. It leaves, and the next one takes over.
///
/// `is_whole` is `false` if a topic of the job was deleted, so that its partitions cannot be listed again.
pub(super) fn find_ends(
    logs: &dyn JobLogs,
    partitions: &[TopicPartition],
    is_whole: bool,
    context: &Context,
    stop: &StopSignal,
) -> Result<BTreeMap<TopicPartition, LogEnds>, Error> {
    let (time, isolation) = (
        context.config.stop_at_time(),
        context.config.isolation_level(),
    );
    let end = time.map_or(OffsetTime::Latest, OffsetTime::Timestamp);
    let goals = logs
        .offsets(partitions, end, isolation, stop)?
        .into_complete()?;
    // Again, because a worker that was faster may wait for a new partition.
    let partitions = if is_whole {
        logs.partitions(stop)?
    } else {
        partitions.to_vec()
    };
    let offsets = |time, isolation| {
        logs.offsets(&partitions, time, isolation, stop)?
            .into_complete()
    };
    let is_committed = isolation == IsolationLevel::ReadCommitted;
    let mut watermarks = OffsetMap::new();
    if is_committed || time.is_some() {
        watermarks = offsets(OffsetTime::Latest, IsolationLevel::ReadUncommitted)?;
    }
    let limits = offsets(end, isolation)?;
    let starts = offsets(OffsetTime::Earliest, isolation)?;
    if is_committed {
        let stable = time.map(|_| offsets(OffsetTime::Latest, isolation));
        let stable = stable.transpose()?;
        report_transactions(
            &limits,
            stable.as_ref().unwrap_or(&limits),
            &watermarks,
            context,
        );
    }
    if time.is_some_and(is_in_future) {
        log::warn!("the end time of the job is in the future; it ends where the logs end now");
    }
    let ends = limits.into_iter().map(|(partition, limit)| {
        let of = |offsets: &OffsetMap| offsets.get(&partition).copied().unwrap_or(0);
        let ends = LogEnds {
            start: of(&starts),
            goal: of(&goals),
            // A new leader can report less for a moment.
            limit: limit.max(of(&goals)),
            highest: limit.max(of(&watermarks)),
        };
        (partition, ends)
    });
    Ok(ends.collect())
}

/// Reports the partitions whose limit an open transaction has lowered.
fn report_transactions(
    limits: &OffsetMap,
    stable: &OffsetMap,
    watermarks: &OffsetMap,
    context: &Context,
) {
    for (partition, &offset) in stable {
        if let Some(&high_watermark) = watermarks.get(partition)
            && offset < high_watermark
            && limits.get(partition) == Some(&offset)
        {
            context.events.send(Event::OpenTransaction {
                topic_partition: partition.clone(),
                offset,
                high_watermark,
            });
        }
    }
}

fn is_in_future(millis: i64) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.is_ok_and(|now| u128::try_from(millis).is_ok_and(|it| it > now.as_millis()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering};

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
        let ends = find_ends(&logs, &[partition(0)], true, &context, &stopper.signal()).unwrap();
        context.events.close();
        (
            ends.values().map(|it| (it.goal, it.limit)).collect(),
            events.collect(),
        )
    }

    #[test]
    fn requests_all_goals_before_the_limits() {
        assert_eq!(find(20, &[]), (vec![(20, 21), (0, 21)], vec![]));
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
