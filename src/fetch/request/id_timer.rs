//! Decides when a fetcher must check the ids of its topics.
//!
//! Before version 13, a fetch names no topic id. So if a topic is deleted and created again in the *interval* between
//! two requests, the fetcher gets no error, and reads the new log at its old offset. After a long interval, as with a
//! full queue, it therefore runs a *check*: it requests the ids from the leader, and compares them with the known ones.
//!
//! An interval is long above 200 ms. Slow checks raise that limit, so that they take only 1 % of the time: after a
//! check of 5 ms it is 500 ms. It never exceeds one second.
//!
//! An *idle* partition is at the end of its log, and is part of every request. So the [`IdTimer`] measures one interval
//! for all idle partitions. Any other partition can be left out of requests, and uses its own [`LastSeen`].

use std::mem;
use std::time::{Duration, Instant};

/// We assume that no topic is deleted and created again within this time.
const MAX_REQUEST_INTERVAL: Duration = Duration::from_millis(200);

/// An interval is long only if it also lasts this many times as long as the last check.
const INTERVAL_TO_CHECK_RATIO: u32 = 100;

/// A slower check counts as this long. Otherwise one wait for a connection, a quota or a busy machine would suspend
/// the checks for a long time.
const MAX_CHECK_TIME: Duration = Duration::from_millis(10);

/// Measures the time between the requests of a fetcher.
pub(super) struct IdTimer {
    /// The time of the last request or check. It applies to all idle partitions, which are part of each request.
    last_request: Instant,
    /// How long the last check took, up to `MAX_CHECK_TIME`.
    check_time: Duration,
}

/// When a partition was last requested, or its topic id was checked. `None` if it has no id.
pub(super) struct LastSeen(Option<Instant>);

/// The verdict on the interval before a request.
pub(super) struct IdCheck {
    pub(super) is_due: bool,
}

impl IdTimer {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last_request: now,
            check_time: Duration::ZERO,
        }
    }

    /// Records a request. Returns whether idle partitions need a check first.
    pub(super) fn on_request(&mut self, now: Instant) -> IdCheck {
        let last = mem::replace(&mut self.last_request, now);
        self.check_after(now.duration_since(last))
    }

    /// Excludes from the interval the `time` that the broker has held the last request, which a deletion would have
    /// failed.
    pub(super) fn on_wait(&mut self, time: Duration) {
        self.last_request += time;
    }

    /// Records that a request includes a partition. Returns whether the partition needs a check first.
    pub(super) fn on_partition(&self, seen: &mut LastSeen, now: Instant) -> IdCheck {
        match seen.advance_to(now) {
            Some(last) => self.check_after(now.duration_since(last)),
            None => IdCheck { is_due: false },
        }
    }

    /// Records that a partition has been idle until now, and so was part of the last request.
    pub(super) fn on_idle_end(&self, seen: &mut LastSeen) {
        seen.advance_to(self.last_request);
    }

    /// Records that a check of `all` partitions has ended, which `took` this long.
    pub(super) fn on_check<'a>(
        &mut self,
        all: impl Iterator<Item = &'a mut LastSeen>,
        took: Duration,
        now: Instant,
    ) {
        self.last_request = now;
        self.check_time = took.min(MAX_CHECK_TIME);
        for seen in all {
            seen.advance_to(now);
        }
    }

    fn check_after(&self, interval: Duration) -> IdCheck {
        let limit = MAX_REQUEST_INTERVAL.max(self.check_time * INTERVAL_TO_CHECK_RATIO);
        let is_due = interval > limit;
        IdCheck { is_due }
    }
}

impl LastSeen {
    pub(super) fn new(has_id: bool, now: Instant) -> Self {
        Self(has_id.then_some(now))
    }

    pub(super) fn has_id(&self) -> bool {
        self.0.is_some()
    }

    /// As [`IdTimer::on_wait`], for a partition of that request.
    pub(super) fn on_wait(&mut self, time: Duration) {
        self.0 = self.0.map(|it| it + time);
    }

    /// Sets the time, and returns the previous one. Does nothing for a partition without an id.
    fn advance_to(&mut self, time: Instant) -> Option<Instant> {
        Some(mem::replace(self.0.as_mut()?, time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(100);

    #[test]
    fn only_a_partition_with_an_id_needs_a_check_after_a_pause() {
        let start = Instant::now();
        let timer = IdTimer::new(start);
        for (label, has_id, pause, is_due) in [
            ("a pause at the limit", true, 200, false),
            ("a longer pause", true, 201, true),
            ("no id", false, 201, false),
        ] {
            println!("{label}");
            let mut seen = LastSeen::new(has_id, start);
            let now = start + Duration::from_millis(pause);
            assert_eq!(timer.on_partition(&mut seen, now).is_due, is_due);
            assert!(!timer.on_partition(&mut seen, now + WAIT).is_due);
        }
    }

    #[test]
    fn requests_count_for_an_idle_partition() {
        let start = Instant::now();
        let (mut timer, mut seen) = (IdTimer::new(start), LastSeen::new(true, start));
        assert!((1..10).all(|round| !timer.on_request(start + WAIT * round).is_due));
        timer.on_idle_end(&mut seen);
        assert!(!timer.on_partition(&mut seen, start + WAIT * 10).is_due);
        assert!(timer.on_request(start + WAIT * 13).is_due);
    }

    #[test]
    fn only_the_wait_at_the_broker_is_no_pause() {
        let start = Instant::now();
        for (pause, is_due) in [(10, false), (11, true)] {
            let mut timer = IdTimer::new(start);
            timer.on_wait(8 * WAIT);
            assert_eq!(timer.on_request(start + pause * WAIT).is_due, is_due);
        }
    }

    #[test]
    fn a_slow_check_allows_pauses_of_up_to_one_second() {
        let start = Instant::now();
        for (pause, is_due) in [(1, false), (2, true)] {
            let mut timer = IdTimer::new(start);
            timer.on_check(std::iter::empty(), Duration::from_secs(5), start);
            let now = start + Duration::from_secs(pause);
            assert_eq!(timer.on_request(now).is_due, is_due);
        }
    }
}
