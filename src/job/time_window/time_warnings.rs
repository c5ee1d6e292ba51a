//! Reports lookups by time whose results can lose messages, or add older ones.
//!
//! For example, an application reads the *window* from 10:00 to 11:00. We warn in these cases:
//!
//! - A late start: retention has deleted the log up to 10:20. A lookup does not show which end of a window its time
//!   is, so `on_lookup` only records the result, and `on_seek` reports it if the application starts there.
//! - A wrong timestamp: a message of 10:30 is dated next year, so the window ends there.
//! - Missing timestamps: the last messages have none, or the broker knows only the times of the log's files.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::cluster::TopicPartition;
use crate::error::{Shortfall, Truncated};
use crate::events::{EventSender, POSSIBLE_LOSS};
use crate::job::time_window::late_start::{LateStart, judge_late_starts};
use crate::net::{FoundOffset, FoundOffsets, LeaderRequests, TimeBound, warn_of_file_times};
use crate::protocol::OffsetTime;

/// The warnings of a connector about both ends of its time windows.
pub(crate) struct TimeWarnings {
    events: EventSender,
    /// The offsets that were reported for wrong or missing timestamps, each with the bound whose lookup has found it.
    /// A start never replaces `End`, or the next lookup of the end would log the possible loss again.
    reported: Mutex<BTreeMap<(TopicPartition, i64), TimeBound>>,
    /// The logs that were reported because only their files have times. An application can repeat its lookups.
    untimed_logs: Mutex<BTreeSet<TopicPartition>>,
    /// The late starts that no seek has used yet.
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

    /// Reports the bad timestamps in a lookup by the application, and records its late starts for `on_seek`.
    ///
    /// `leaders` allows further requests, which can show that a log was only quiet during the window.
    pub(crate) fn on_lookup(
        &self,
        times: &BTreeMap<TopicPartition, OffsetTime>,
        found: &FoundOffsets,
        leaders: Option<&LeaderRequests<'_>>,
    ) {
        let results = found.iter().map(|(partition, it)| (partition, *it));
        self.report_bad_timestamps(results, TimeBound::Start);
        self.report_untimed_logs(found);
        let verdicts = judge_late_starts(times, found, leaders);
        for (partition, &found) in found {
            match (times.get(partition), verdicts.get(partition)) {
                (Some(&OffsetTime::Timestamp(time)), Some(&verdict)) => {
                    let lookup = LateLookup {
                        time,
                        found,
                        verdict,
                    };
                    self.add_late_start(partition, lookup);
                }
                // The application falls back to the start of the log on purpose.
                (Some(OffsetTime::Earliest), _) => _ = self.late_starts.lock().remove(partition),
                // Keep a recorded late start: this lookup can be for the end of its window, before the seek.
                _ => {}
            }
        }
    }

    /// Records a lookup, unless an earlier time has the same result.
    ///
    /// In an emptied log, both ends of a window have one offset. The end's verdict could hide a loss at the start.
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

    /// Reports a late start, if the application seeks to the `offset` of a recorded lookup.
    ///
    /// Returns the loss, if that is the verdict. It fails a job with `fail.on.data.loss`.
    pub(crate) fn on_seek(&self, partition: &TopicPartition, offset: i64) -> Option<Shortfall> {
        let LateLookup { found, verdict, .. } = self.take_late_start(partition, offset)?;
        let was_quiet = verdict == LateStart::OnlyQuiet;
        self.events
            .send(found.time_before_log(partition, was_quiet)?);
        match verdict {
            LateStart::Loss { is_denied } => Some(Shortfall::LateStart {
                start: found.late_start?,
                is_denied,
            }),
            LateStart::PossibleLoss | LateStart::OnlyQuiet => None,
        }
    }

    /// Reports the doubtful ends of a window.
    pub(in crate::job) fn on_ends<'a>(
        &self,
        ends: impl Iterator<Item = (&'a TopicPartition, FoundOffset)>,
    ) {
        self.report_bad_timestamps(ends, TimeBound::End);
    }

    /// Reports the results that depend on wrong or missing timestamps, unless their offsets were reported before.
    fn report_bad_timestamps<'a>(
        &self,
        found: impl Iterator<Item = (&'a TopicPartition, FoundOffset)>,
        bound: TimeBound,
    ) {
        let mut untimed = Vec::new();
        // A wrong timestamp makes the offset too early. An early start only adds messages, but an early end omits some.
        let ends_window = bound == TimeBound::End;
        for (partition, found) in found {
            if let Some(event) = found.future_timestamp(partition, ends_window) {
                let earlier_report = self.record_report(partition, found.offset, bound);
                match earlier_report {
                    None => self.events.send(event),
                    // The lookup of a start has sent this event as harmless. Log the possible loss, but do not resend.
                    Some(TimeBound::Start | TimeBound::WindowStart) if ends_window => {
                        self.events.log(&event)
                    }
                    Some(_) => {}
                }
            } else if found.is_assumed {
                // The last messages have no timestamps, so the lookup has assumed that they are before the time.
                let earlier_report = self.record_report(partition, found.offset, bound);
                if earlier_report.is_none() {
                    untimed.push(partition);
                }
            }
        }
        if !untimed.is_empty() {
            warn!(
                target: POSSIBLE_LOSS,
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

    /// Records a report of `offset`. Returns how it was reported before, or `None` if this is the first time.
    fn record_report(
        &self,
        partition: &TopicPartition,
        offset: i64,
        bound: TimeBound,
    ) -> Option<TimeBound> {
        let mut reported = self.reported.lock();
        let key = (partition.clone(), offset);
        let was_end = reported.get(&key) == Some(&TimeBound::End);
        reported.insert(key, if was_end { TimeBound::End } else { bound })
    }
}
