//! Decides the offset of a time from what is known of a log.
//!
//! The result of ListOffsets is only a claim, and the message before it shows whether it holds:
//!
//! - A broker searches one file (segment). If compaction has emptied it, the broker finds no message (KAFKA-6662).
//! - A broker passes all messages without a timestamp, as producers before 0.10 write them.
//!
//! Suppose the result for 9:00 is offset 70. If the message at 69 is of 8:59, the result holds. If it is of 9:30, we
//! must search the log ourselves. If it has no timestamp, the times at which the files were last written decide.
//!
//! From Kafka 0.10.1 on, a log without timestamps fails no job if its oldest file is older than the time.
//!
//! This module sends no requests. `decide` names the evidence that it lacks, and `TimeLookup` adds it.

use crate::net::broker::simple_consumer::found_offset::FoundOffset;

/// The use of the offset of a time.
///
/// A *window* is the messages between a start time and an end time. An early start only adds older messages to it,
/// but an early end omits messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeBound {
    /// A start without an end time. It can be too early.
    Start,
    /// The start of a window.
    WindowStart,
    /// The end of a window. It must not be too early.
    End,
}

/// What is known of one log, for a time in the past.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeEvidence {
    pub(super) time: i64,
    pub(super) bound: TimeBound,
    /// The result of the search so far.
    pub(super) found: FoundOffset,
    pub(super) log_start: i64,
    pub(super) preceding: Preceding,
    /// `None` until it is requested.
    pub(super) files: Option<FileTimes>,
    /// The offset of the first record that has a timestamp. `None` until it is requested.
    pub(super) oldest: Option<i64>,
}

/// The message before the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preceding {
    /// There is none, or it is unreadable.
    Absent,
    /// It has no timestamp.
    Untimed,
    /// It has this timestamp.
    At(i64),
}

/// When the files of a log were last written, compared with the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileTimes {
    AllOlder,
    /// With the start of the newest older file.
    SomeOlder(i64),
    AllNewer,
    /// Kafka 4 does not report them.
    Unknown,
}

/// A result, or the evidence that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeDecision {
    Found(FoundOffset),
    /// No offset is known to separate the older messages from the newer ones.
    Refused,
    /// The broker's result is too late, so the log must be read from its start.
    NeedsSearch,
    /// The caller must set `TimeEvidence::files`.
    NeedsFiles,
    /// The caller must set `TimeEvidence::oldest`.
    NeedsOldest,
}

impl TimeEvidence {
    pub(super) fn new(time: i64, bound: TimeBound, found: FoundOffset, log_start: i64) -> Self {
        Self {
            time,
            bound,
            found,
            log_start,
            preceding: Preceding::Absent,
            files: None,
            oldest: None,
        }
    }

    /// Replaces the broker's result by that of a search from the start of the log.
    pub(super) fn on_search(&mut self, found: FoundOffset, last_passed: Option<i64>) {
        self.found = FoundOffset {
            is_exact: true,
            claimed_offset: Some(found.offset),
            ..found
        };
        self.preceding = Preceding::of(last_passed);
    }

    pub(super) fn decide(&self) -> TimeDecision {
        if self.has_broker_missed_messages() {
            return TimeDecision::NeedsSearch;
        }
        let mut found = self.found;
        match self.preceding {
            Preceding::Absent => {}
            Preceding::At(timestamp) => found.has_older |= timestamp < self.time,
            Preceding::Untimed => return self.decide_by_files(),
        }
        self.check_retention(found)
    }

    /// Returns whether a message of the time seems to precede the broker's result.
    ///
    /// Timestamps need not rise, so an old one at the end of the log can hide the broker's fault. From Kafka 3.0 on,
    /// the largest timestamp of the log still contradicts the result.
    fn has_broker_missed_messages(&self) -> bool {
        match self.preceding {
            // Without a readable message, a search could not correct the broker.
            Preceding::Absent => false,
            Preceding::Untimed => self.found.is_contradicted,
            Preceding::At(timestamp) => {
                // Without a claim, the preceding message can be an aborted one that our own search has passed.
                let refutes_claim = timestamp >= self.time && self.found.claimed_offset.is_some();
                refutes_claim || self.found.is_contradicted
            }
        }
    }

    /// Decides by the times of the files, because the preceding message has no timestamp, and can be of any time.
    fn decide_by_files(&self) -> TimeDecision {
        let Some(files) = self.files else {
            return TimeDecision::NeedsFiles;
        };
        let mut found = self.found;
        let is_window = self.bound != TimeBound::Start;
        if files == FileTimes::AllOlder {
            // The log was not written since the time, so the result holds.
            found.has_older = true;
        } else if files == FileTimes::Unknown && found.is_log_end && is_window {
            // We assume that the partition has been quiet since its producers were upgraded. Otherwise one such
            // partition would prevent all windows of its topic.
            found.is_assumed = true;
        } else if self.bound == TimeBound::End {
            // The remaining cases move the offset back, which is safe only for a start.
            return TimeDecision::Refused;
        } else if let FileTimes::SomeOlder(file_start) = files {
            found = FoundOffset::at_older_file(file_start.min(found.offset));
        } else {
            // No file is known to be older, so even the first message can be of the time.
            found = FoundOffset::at(self.log_start.min(found.offset));
        }
        self.check_retention(found)
    }

    /// Adds to the result for a start whether retention may have deleted messages of the time.
    fn check_retention(&self, mut result: FoundOffset) -> TimeDecision {
        let is_shortened = self.log_start > 0;
        let is_at_time = self.found.timestamp == Some(self.time);
        let reaches_time = result.has_older || result.is_assumed || is_at_time;
        if self.bound == TimeBound::End || !is_shortened || reaches_time {
            return TimeDecision::Found(result);
        }
        // A search drops the claim when it passes an older message, so the log reaches the time in that case too.
        let Some(claimed_offset) = self.found.claimed_offset else {
            return TimeDecision::Found(result);
        };
        let Some(oldest) = self.oldest else {
            return TimeDecision::NeedsOldest;
        };
        if oldest < claimed_offset {
            // The broker has passed an older record, such as a transaction marker or a message that we cannot read.
            result.has_older = true;
        } else {
            result.late_start = Some(self.log_start);
        }
        TimeDecision::Found(result)
    }
}

impl Preceding {
    /// Converts the last timestamp that a search has passed.
    pub(super) fn of(passed: Option<i64>) -> Self {
        match passed {
            None => Self::Absent,
            Some(-1) => Self::Untimed,
            Some(time) => Self::At(time),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FileTimes::*;
    use super::Preceding::*;
    use super::TimeBound::*;
    use super::*;

    /// The time is 100, and the log has the offsets from 2 to 9. So a broker's result of 9 means "no message".
    #[test]
    fn decides_each_case_of_the_table() {
        for (bound, listed, preceding, files, oldest, expected) in [
            (Start, 5, At(99), None, None, "5 exact older"),
            (End, 9, At(99), None, None, "9 exact older"),
            // The broker has searched a file without a match.
            (Start, 9, At(100), None, None, "NeedsSearch"),
            (End, 9, At(500), None, None, "NeedsSearch"),
            // A partition has been quiet since its producers were upgraded.
            (Start, 9, Untimed, None, None, "NeedsFiles"),
            (Start, 9, Untimed, Some(AllOlder), None, "9 exact older"),
            (End, 9, Untimed, Some(AllOlder), None, "9 exact older"),
            (Start, 9, Untimed, Some(SomeOlder(4)), None, "4 older"),
            (WindowStart, 9, Untimed, Some(AllNewer), Some(9), "2 late"),
            (End, 9, Untimed, Some(SomeOlder(4)), None, "Refused"),
            (End, 9, Untimed, Some(AllNewer), None, "Refused"),
            (Start, 9, Untimed, Some(Unknown), Some(9), "2 late"),
            (Start, 9, Untimed, Some(Unknown), Some(2), "2 older"),
            (
                WindowStart,
                9,
                Untimed,
                Some(Unknown),
                None,
                "9 exact assumed",
            ),
            (End, 9, Untimed, Some(Unknown), None, "9 exact assumed"),
            // The upgrade can be within the window.
            (WindowStart, 5, Untimed, Some(Unknown), Some(5), "2 late"),
            (End, 5, Untimed, Some(Unknown), None, "Refused"),
            // No message precedes the result.
            (Start, 2, Absent, None, None, "NeedsOldest"),
            (Start, 2, Absent, None, Some(2), "2 exact late"),
            (Start, 3, Absent, None, Some(2), "3 exact older"),
            (End, 2, Absent, None, None, "2 exact"),
        ] {
            println!("{bound:?} {listed:?} {preceding:?} {files:?} {oldest:?}");
            let evidence = TimeEvidence {
                bound,
                preceding,
                files,
                oldest,
                ..evidence(listed)
            };
            assert_eq!(describe(&evidence), expected, "{evidence:?}");
        }
    }

    #[test]
    fn a_whole_log_or_a_message_at_the_time_is_no_late_start() {
        let (mut whole, mut at_time) = (evidence(2), evidence(2));
        (whole.log_start, at_time.found.timestamp) = (0, Some(100));
        assert_eq!([&whole, &at_time].map(describe), ["2 exact"; 2]);
    }

    #[test]
    fn a_passed_aborted_message_contradicts_no_broker() {
        let mut evidence = evidence(9);
        (evidence.found.claimed_offset, evidence.preceding) = (None, At(500));
        assert_eq!(describe(&evidence), "9 exact");
    }

    #[test]
    fn a_contradicted_result_is_searched_once() {
        for preceding in [At(99), Untimed] {
            let mut evidence = evidence(9);
            (evidence.found.is_contradicted, evidence.preceding) = (true, preceding);
            assert_eq!(describe(&evidence), "NeedsSearch");
            // The largest timestamp was that of a marker.
            evidence.on_search(FoundOffset::at(9), Some(99));
            assert_eq!(describe(&evidence), "9 exact older");
        }
    }

    #[test]
    fn a_log_without_a_readable_message_is_not_searched() {
        let mut evidence = evidence(9);
        evidence.found.is_contradicted = true;
        assert_eq!(describe(&evidence), "NeedsOldest");
    }

    fn evidence(listed: i64) -> TimeEvidence {
        TimeEvidence::new(100, Start, FoundOffset::listed(listed, listed == 9), 2)
    }

    fn describe(evidence: &TimeEvidence) -> String {
        let found = match evidence.decide() {
            TimeDecision::Found(found) => found,
            other => return format!("{other:?}"),
        };
        let marks = [
            (found.is_exact, " exact"),
            (found.has_older, " older"),
            (found.is_assumed, " assumed"),
            (found.late_start == Some(2), " late"),
        ];
        let marks = String::from_iter(marks.iter().filter(|it| it.0).map(|it| it.1));
        format!("{}{marks}", found.offset)
    }
}
