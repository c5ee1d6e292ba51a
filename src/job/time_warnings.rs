//! Reports lookups by time whose results can lose messages, or add older ones.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::Truncated;
use crate::events::{EventSender, OMITTED_MESSAGES};
use crate::job::late_start::{LateStart, judge_late_starts};
use crate::net::{FoundOffset, FoundOffsets, LeaderRequests, TimeBound, warn_of_file_times};
use crate::protocol::OffsetTime;

/// The warnings of a connector about both ends of its time windows.
pub(crate) struct TimeWarnings {
    events: EventSender,
    /// The offsets with wrong or missing timestamps that were reported. Both ends of a window can find the same one.
    ///
    /// Each has whether it was reported as an end.
    reported: Mutex<BTreeMap<(TopicPartition, i64), bool>>,
    /// The logs that were reported because only their files have times. An application can repeat its lookups.
    untimed_logs: Mutex<BTreeSet<TopicPartition>>,
    /// The results for times before the logs. Only a seek shows that such a time is the start of a window.
    late_starts: Mutex<BTreeMap<TopicPartition, LateLookup>>,
}

/// A lookup of a time before the first message of a log.
struct LateLookup {
    time: i64,
    found: FoundOffset,
    verdict: LateStart,
}

impl TimeWarnings {
    pub(crate) fn new(events: EventSender) -> Self {
        Self {
            events,
            reported: Mutex::default(),
            untimed_logs: Mutex::default(),
            late_starts: Mutex::default(),
        }
    }

    /// Records the results of a lookup by the application. With `leaders`, it checks the files of emptied logs.
    pub(crate) fn on_lookup(
        &self,
        times: &BTreeMap<TopicPartition, OffsetTime>,
        found: &FoundOffsets,
        leaders: Option<&LeaderRequests<'_>>,
    ) {
        self.check(
            found
                .iter()
                .map(|(topic_partition, it)| (topic_partition, *it)),
            TimeBound::Start,
        );
        self.report_untimed_logs(found);
        let verdicts = judge_late_starts(times, found, leaders);
        for (partition, &found) in found {
            match (times.get(partition), verdicts.get(partition)) {
                (Some(&OffsetTime::Timestamp(time)), Some(&verdict)) => {
                    self.add_late_start(
                        partition,
                        LateLookup {
                            time,
                            found,
                            verdict,
                        },
                    );
                }
                // The application falls back to the start of the log on purpose.
                (Some(OffsetTime::Earliest), _) => _ = self.late_starts.lock().remove(partition),
                // This can be the end of a window, and the seek to its late start can still follow.
                _ => {}
            }
        }
    }

    /// Records a lookup, unless an earlier time has the same result.
    ///
    /// In an emptied log, both ends of a window have one offset. The verdict for the end could hide a loss at the start.
    fn add_late_start(&self, partition: &TopicPartition, lookup: LateLookup) {
        let mut late_starts = self.late_starts.lock();
        let has_earlier_time = late_starts.get(partition).is_some_and(|known| {
            known.found.offset == lookup.found.offset && known.time < lookup.time
        });
        if !has_earlier_time {
            late_starts.insert(partition.clone(), lookup);
        }
    }

    /// Removes the recorded lookup of a partition if its result is `offset`.
    fn take_late_start(&self, partition: &TopicPartition, offset: i64) -> Option<LateLookup> {
        let mut late_starts = self.late_starts.lock();
        if late_starts.get(partition)?.found.offset != offset {
            return None;
        }
        late_starts.remove(partition)
    }

    /// Reports a seek to the result for a time before the log. Returns the start of the log if that counts as a loss.
    pub(crate) fn on_seek(&self, partition: &TopicPartition, offset: i64) -> Option<i64> {
        let LateLookup { found, verdict, .. } = self.take_late_start(partition, offset)?;
        let event = found.time_before_log(partition)?;
        self.events
            .send_with_evidence(event, verdict != LateStart::OnlyQuiet);
        match verdict {
            LateStart::Loss => found.late_start,
            LateStart::PossibleLoss | LateStart::OnlyQuiet => None,
        }
    }

    /// Reports the results that rest on wrong or missing timestamps.
    pub(crate) fn check<'a>(
        &self,
        found: impl Iterator<Item = (&'a TopicPartition, FoundOffset)>,
        bound: TimeBound,
    ) {
        let mut untimed = Vec::new();
        let is_end = matches!(bound, TimeBound::End);
        for (partition, found) in found {
            let event = found.future_timestamp(partition);
            if event.is_none() && !found.is_assumed {
                continue;
            }
            match (event, self.record(partition, found.offset, is_end)) {
                (Some(event), None) => self.events.send_with_evidence(event, is_end),
                (Some(event), Some(false)) if is_end => self.events.log(&event, is_end),
                (None, None) => untimed.push(partition),
                (_, Some(_)) => {}
            }
        }
        if !untimed.is_empty() {
            log::warn!(
                target: OMITTED_MESSAGES,
                "the last messages of {} have no timestamps, and the broker does not report when they were written; \
                 they count as older, so a time window can omit them; read them by offset",
                Truncated(&untimed)
            );
        }
    }

    /// Warns once of each log in which only the files have times.
    fn report_untimed_logs(&self, found: &FoundOffsets) {
        let mut unreported = Vec::new();
        for (partition, found) in found {
            if found.is_by_file_times && self.untimed_logs.lock().insert(partition.clone()) {
                unreported.push(partition);
            }
        }
        warn_of_file_times(&unreported);
    }

    /// Records a report. Returns whether an earlier one was that of an end, or `None` if this is the first.
    fn record(&self, partition: &TopicPartition, offset: i64, is_end: bool) -> Option<bool> {
        let mut reported = self.reported.lock();
        let key = (partition.clone(), offset);
        let was_end = reported.get(&key) == Some(&true);
        reported.insert(key, is_end || was_end)
    }
}
