//! Decides the offset of a time from what is known of a log.
//!
//! The result of ListOffsets is only a claim, and the message before it shows whether it holds:
//!
//! - A broker searches one file. If that has no match, it responds that no message is late enough (KAFKA-6662).
//! - It passes all messages without a timestamp, as producers before 0.10 write them.
//!
//! A late event at the end of the log hides the first fault. From Kafka 3.0 on, the largest timestamp still shows it.

use crate::net::broker::simple_consumer::found_offset::FoundOffset;

/// The use of the offset of a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeBound {
    /// A start without an end time. It can be too early.
    Start,
    /// The start of a job with an end time.
    WindowStart,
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
    /// The broker's result for the time 0. `None` until it is requested.
    pub(super) oldest: Option<i64>,
}

/// The message before the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preceding {
    /// There is none, or it is unreadable.
    Absent,
    Untimed,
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
    NeedsFiles,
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
            first_newer: Some(found.offset),
            ..found
        };
        self.preceding = Preceding::of(last_passed);
    }

    pub(super) fn decide(&self) -> TimeDecision {
        // Without a readable message, a search could not correct the broker.
        if self.found.is_contradicted && self.preceding != Preceding::Absent {
            return TimeDecision::NeedsSearch;
        }
        let (mut found, is_end) = (self.found, self.bound == TimeBound::End);
        let (first_newer, is_at_time) = (found.first_newer, found.timestamp == Some(self.time));
        match (self.preceding, self.files) {
            (Preceding::At(time), _) if time < self.time => found.has_older = true,
            (Preceding::At(_), _) if first_newer.is_some() => return TimeDecision::NeedsSearch,
            (Preceding::At(_) | Preceding::Absent, _) => {}
            (Preceding::Untimed, None) => return TimeDecision::NeedsFiles,
            (_, Some(FileTimes::AllOlder)) => found.has_older = true,
            // Otherwise one quiet partition would prevent all windows of its topic.
            (_, Some(FileTimes::Unknown)) if found.is_log_end && self.bound != TimeBound::Start => {
                found.is_assumed = true;
            }
            _ if is_end => return TimeDecision::Refused,
            (_, Some(FileTimes::SomeOlder(start))) => {
                found = FoundOffset::at_older_file(start.min(found.offset));
            }
            _ => found = FoundOffset::at(self.log_start.min(found.offset)),
        }
        let is_covered = found.has_older || found.is_assumed || is_at_time || first_newer.is_none();
        if !is_end && !is_covered && self.log_start > 0 {
            // An older marker or an unreadable message also shows that retention has not reached the time.
            match self.oldest {
                None => return TimeDecision::NeedsOldest,
                oldest if oldest < first_newer => found.has_older = true,
                _ => found.late_start = Some(self.log_start),
            }
        }
        TimeDecision::Found(found)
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
        (evidence.found.first_newer, evidence.preceding) = (None, At(500));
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
