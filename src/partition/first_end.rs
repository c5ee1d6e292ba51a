//! The offset that a service must consume to have caught up.

use std::ops::Range;

/// The offset after the messages that a log had at the first fetch of the assignment. `None` before that fetch.
///
/// It never rises, so a member also reaches it on a busy topic. No rule of fetching or committing reads it.
#[derive(Debug, Default)]
pub(super) struct FirstEnd(Option<i64>);

impl FirstEnd {
    /// Records the offset up to which consumers can read the log, from a response.
    ///
    /// A new leader can have a shorter log. Its end then counts, or a quiet partition would never catch up.
    pub(super) fn on_readable_end(&mut self, end: Option<i64>) {
        if let Some(end) = end {
            self.0 = Some(self.0.map_or(end, |first| first.min(end)));
        }
    }

    /// Records the proof that the log has no message in `gap`.
    ///
    /// A service stays at the start of a gap until a message follows, so it could not reach an end within the gap.
    pub(super) fn on_gap(&mut self, gap: Range<i64>) {
        if self.0.is_some_and(|end| gap.start < end && end <= gap.end) {
            self.0 = Some(gap.start);
        }
    }

    pub(super) fn is_reached(&self, consumed: Option<i64>) -> bool {
        self.0.is_some() && consumed >= self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shorter_log_or_a_final_gap_lowers_the_end() {
        for (label, ends, gap, expected) in [
            ("no response", [None, None], 0..10, None),
            ("an empty log", [Some(0), Some(20)], 0..0, Some(0)),
            ("a growing log", [Some(10), Some(20)], 0..0, Some(10)),
            (
                "a response without an end",
                [Some(10), None],
                0..0,
                Some(10),
            ),
            ("a truncated log", [Some(10), Some(7)], 0..0, Some(7)),
            ("a gap up to the end", [Some(10), None], 4..10, Some(4)),
            ("a gap before the end", [Some(10), None], 4..9, Some(10)),
            ("a later gap", [Some(10), Some(20)], 15..20, Some(10)),
        ] {
            let mut first = FirstEnd::default();
            ends.into_iter().for_each(|it| first.on_readable_end(it));
            first.on_gap(gap);
            let reached = (0..30).find(|it| first.is_reached(Some(*it)));
            assert_eq!(reached, expected, "{label}");
            assert!(!first.is_reached(None), "{label}");
        }
    }
}
