//! The result of a lookup in one log.
//!
//! *The time* is the argument of the lookup, and a message *of the time* has that timestamp or a later one.
//! These are the usual results for 9:00 in a log with the offsets 20 to 99:
//!
//! | the log | `offset` | fields that are set |
//! |---|---|---|
//! | has 8:59 at 69, and 9:01 at 70 | 70 | `is_exact`, `has_older`, `timestamp` |
//! | ends at 8:30 | 100 | `is_exact`, `has_older`, `is_log_end` |
//! | begins at 9:30 | 20 | `is_exact`, `late_start`, `timestamp` |
//! | is on Kafka 0.8, and its last file (segment) before 9:00 begins at 50 | 50 | `is_by_file_times`, `has_older` |
//!
//! A lookup of `Earliest` or `Latest` sets only the offset.

use std::collections::BTreeMap;

use crate::cluster::TopicPartition;
use crate::error::Truncated;
use crate::events::Event;
use crate::sync::unix_millis;

/// Tolerated difference between the clocks of a producer and this host.
const CLOCK_SKEW_MS: i64 = 60_000;

pub(crate) type FoundOffsets = BTreeMap<TopicPartition, FoundOffset>;

/// An offset, and the evidence that its lookup has collected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FoundOffset {
    pub(crate) offset: i64,

    // What is at the offset?
    /// The timestamp of the message at the offset. `None` if none was read.
    pub(crate) timestamp: Option<i64>,
    /// Whether that timestamp is probably wrong: it is long after the time, and older messages follow.
    pub(super) precedes_older: bool,
    /// Whether the readable log has no message of the time, and ends at the offset.
    pub(crate) is_log_end: bool,
    /// Whether the log has no entry. Only with `is_log_end`.
    pub(crate) is_empty: bool,

    // How reliable is the offset?
    /// Whether timestamps have decided. Otherwise the offset for a time is the start of a file or of the log.
    pub(crate) is_exact: bool,
    /// Whether the offset can be too early, because the broker knows only the times of files. Never with `is_exact`.
    pub(crate) is_by_file_times: bool,
    /// Whether the last messages have unknown times, and only count as older than the time. Only with `is_log_end`.
    pub(crate) is_assumed: bool,

    // Can retention have deleted messages of the time? At most one of these is set.
    /// Whether the log is known to reach back before the time.
    pub(crate) has_older: bool,
    /// The first offset of the log, if deleted messages before it may be of the time.
    pub(crate) late_start: Option<i64>,

    // What must `TimeEvidence` check?
    /// The offset at which the broker claims that the records of the time begin. It is before `offset` if it has a
    /// transaction marker or an aborted message. `None` if an older message follows it, or only files have times.
    pub(super) claimed_offset: Option<i64>,
    /// Whether the broker finds no record of the time, although the largest timestamp of the log reaches it.
    pub(super) is_contradicted: bool,
}

impl FoundOffset {
    /// The warning about offsets that the times of files have decided.
    pub(crate) const TOO_EARLY: &str =
        "the log has no timestamps, so offsets can be a whole segment too early";

    /// An offset without any evidence.
    pub(super) fn at(offset: i64) -> Self {
        Self {
            offset,
            ..Self::default()
        }
    }

    /// The result of a broker that has compared timestamps.
    pub(super) fn listed(offset: i64, is_log_end: bool) -> Self {
        Self {
            is_log_end,
            is_exact: true,
            claimed_offset: Some(offset),
            ..Self::at(offset)
        }
    }

    /// The start of a file that was last written before the time.
    pub(super) fn at_older_file(offset: i64) -> Self {
        Self {
            has_older: true,
            ..Self::at(offset)
        }
    }

    /// Whether the message at the offset is stamped in the future.
    pub(crate) fn is_in_future(&self) -> bool {
        let latest = unix_millis().saturating_add(CLOCK_SKEW_MS);
        self.timestamp.is_some_and(|it| it > latest)
    }

    /// Returns a warning if the timestamp of the message is probably wrong.
    pub(crate) fn future_timestamp(
        &self,
        partition: &TopicPartition,
        ends_window: bool,
    ) -> Option<Event> {
        let timestamp = self.timestamp?;
        (self.is_in_future() || self.precedes_older).then(|| Event::FutureTimestamp {
            topic_partition: partition.clone(),
            offset: self.offset,
            timestamp,
            ends_window,
        })
    }

    /// Returns a warning if the log begins after the time.
    pub(crate) fn time_before_log(
        &self,
        partition: &TopicPartition,
        was_quiet: bool,
    ) -> Option<Event> {
        Some(Event::TimeBeforeLog {
            topic_partition: partition.clone(),
            log_start: self.late_start?,
            was_quiet,
        })
    }
}

/// Logs one warning for the `partitions` whose offsets the times of files have decided, if there are any.
pub(crate) fn warn_of_file_times(partitions: &[&TopicPartition]) {
    if !partitions.is_empty() {
        warn!(
            "searching {} by time: {}; messages that retention has deleted can go unreported",
            Truncated(partitions),
            FoundOffset::TOO_EARLY
        );
    }
}
