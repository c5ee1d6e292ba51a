//! The offset that a service must consume to have caught up.

use std::ops::Range;
use std::time::{Duration, Instant};

/// How long the high watermark of a new leader can lag: the brokers' default of `replica.lag.time.max.ms`.
const LONGEST_LAG: Duration = Duration::from_secs(30);

/// Where a log ended at the first fetch of the assignment. It moves no position and no commit.
///
/// A later response can have a lower end. Usually a new leader only waits for its followers, and the rest still comes.
/// But after an unclean election the rest is lost, and a quiet partition would never catch up. Both look the same, so
/// a lower end counts only after a proof of the loss, or if a response confirms it after [`LONGEST_LAG`]. The time alone
/// is not enough: during a pause, an outage or a full queue, the end can rise again unnoticed.
#[derive(Debug, Default)]
pub(crate) struct FirstEnd {
    /// `None` before the first response. It never rises, so a member also reaches it on a busy topic.
    offset: Option<i64>,
    lower: Option<LowerEnd>,
    /// Whether the log has lost fetched messages since the last response.
    is_truncated: bool,
    /// The last offsets of the log, if they are proven to have no message.
    gap: Range<i64>,
    /// The highest end of all responses.
    highest: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct LowerEnd {
    /// From the last response.
    offset: i64,
    /// The first of the responses in a row that had a lower end.
    since: Instant,
}

impl FirstEnd {
    /// Records the end of the log from a response, including the offsets that an open transaction hides.
    pub(crate) fn on_high_watermark(&mut self, offset: i64, now: Instant) {
        let mut first = self.offset.unwrap_or(offset);
        if self.is_truncated {
            first = first.min(offset);
            self.is_truncated = false;
        }
        let since = self.lower.map_or(now, |it| it.since);
        self.lower = (offset < first).then_some(LowerEnd { offset, since });
        self.offset = Some(first);
        self.highest = self.highest.max(Some(offset));
        self.confirm(now);
    }

    /// Records that the last known end still applies.
    pub(crate) fn confirm(&mut self, now: Instant) {
        if let Some(lower) = self.lower
            && now - lower.since >= LONGEST_LAG
        {
            self.offset = Some(lower.offset);
            self.lower = None;
        }
    }

    /// Whether a lower end waits for a later response.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.lower.is_some()
    }

    pub(crate) fn on_truncation(&mut self) {
        self.is_truncated = true;
        self.gap = 0..0;
    }

    /// Records the proof that the log has no message in `gap`.
    pub(crate) fn on_gap(&mut self, gap: Range<i64>) {
        if Some(gap.start) < self.offset {
            self.gap = gap;
        }
    }

    /// Whether `consumed` has passed all messages before the first end.
    pub(crate) fn is_reached(&self, consumed: i64, high_watermark: Option<i64>) -> bool {
        let Some(end) = self.offset else {
            return false;
        };
        // After a seek past the end of the log, a reset may still return to its first message.
        let is_in_log = Some(consumed) <= self.highest.max(high_watermark);
        // A service stays at the start of a gap until a message follows.
        let has_only_gap_left = self.gap.contains(&consumed) && end <= self.gap.end;
        is_in_log && (consumed >= end || has_only_gap_left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_lower_end_or_a_final_gap_lowers_the_end() {
        // Each response is followed by half of the longest lag.
        for (label, ends, gap, expected) in [
            ("no response", &[][..], 0..10, None),
            ("an empty log", &[0, 20], 0..0, Some(0)),
            ("a growing log", &[10, 20], 0..0, Some(10)),
            ("a lagging leader", &[10, 7], 0..0, Some(10)),
            ("two lagging leaders", &[10, 7, 10, 7], 0..0, Some(10)),
            ("no confirmation", &[10, 7, 7], 0..0, Some(10)),
            ("a late correction", &[10, 7, 7, 10], 0..0, Some(10)),
            ("a truncated log", &[10, 7, 7, 7], 0..0, Some(7)),
            ("which then grows", &[10, 5, 6, 7, 8, 9], 0..0, Some(7)),
            ("a gap up to the end", &[10], 4..10, Some(4)),
            ("a gap before the end", &[10], 4..9, Some(10)),
            ("a later gap", &[10, 20], 15..20, Some(10)),
        ] {
            let (mut first, mut now) = (FirstEnd::default(), Instant::now());
            for end in ends {
                first.on_high_watermark(*end, now);
                now += LONGEST_LAG / 2;
            }
            first.on_gap(gap);
            let reached = (0..30).find(|it| first.is_reached(*it, None));
            assert_eq!(reached, expected, "{label}");
        }
    }

    #[test]
    fn the_end_after_a_proven_truncation_counts_at_once() {
        let (mut first, now) = (FirstEnd::default(), Instant::now());
        first.on_high_watermark(10, now);
        first.on_truncation();
        first.on_high_watermark(7, now);
        assert_eq!([6, 7].map(|it| first.is_reached(it, None)), [false, true]);
    }
}
