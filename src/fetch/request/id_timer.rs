//! Decides when a fetcher must check the ids of its topics.
//!
//! Before version 13, a fetch names no topic id. So a topic that is deleted and created again between two requests
//! causes no error.

use std::mem;
use std::time::{Duration, Instant};

/// The time without a request after which a topic may have been created again without an error.
const MAX_REQUEST_GAP: Duration = Duration::from_millis(200);

/// The time without a request that makes a check of topic ids cheap, in multiples of the duration of a check.
const UNSEEN_PER_CHECK: u32 = 100;

/// A check that has waited for a connection, a quota or a busy machine must not suspend the next ones for long.
const LONGEST_CHECK: Duration = Duration::from_millis(10);

/// Measures the time between the requests of a fetcher.
pub(super) struct IdTimer {
    /// The time of the last request or check. It applies to all idle partitions, which are part of each request.
    last_request: Instant,
    /// How long the last check took.
    check_time: Duration,
}

/// When a partition was last requested, or its topic id was checked. `None` if it has no id.
pub(super) struct LastSeen(Option<Instant>);

impl IdTimer {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last_request: now,
            check_time: Duration::ZERO,
        }
    }

    /// Records a request. Returns whether idle partitions need a check first.
    pub(super) fn on_request(&mut self, now: Instant) -> bool {
        let last = mem::replace(&mut self.last_request, now);
        self.is_too_long(now.duration_since(last))
    }

    /// Records that the last request has waited this `time` at the broker, where a deletion would have ended it.
    pub(super) fn on_wait(&mut self, time: Duration) {
        self.last_request += time;
    }

    /// Records that a request includes a partition. Returns whether that needs a check first.
    pub(super) fn on_partition(&self, seen: &mut LastSeen, now: Instant) -> bool {
        let last = seen.replace(now);
        last.is_some_and(|last| self.is_too_long(now.duration_since(last)))
    }

    /// Records that a partition has been idle until now.
    pub(super) fn on_idle_end(&self, seen: &mut LastSeen) {
        seen.replace(self.last_request);
    }

    /// Records that a check of `all` partitions has ended, which `took` this long.
    pub(super) fn on_check<'a>(
        &mut self,
        all: impl Iterator<Item = &'a mut LastSeen>,
        took: Duration,
        now: Instant,
    ) {
        (self.last_request, self.check_time) = (now, took.min(LONGEST_CHECK));
        all.for_each(|seen| _ = seen.replace(now));
    }

    fn is_too_long(&self, pause: Duration) -> bool {
        pause > MAX_REQUEST_GAP.max(self.check_time * UNSEEN_PER_CHECK)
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

    fn replace(&mut self, time: Instant) -> Option<Instant> {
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
            assert_eq!(timer.on_partition(&mut seen, now), is_due);
            assert!(!timer.on_partition(&mut seen, now + WAIT));
        }
    }

    #[test]
    fn requests_count_for_an_idle_partition() {
        let start = Instant::now();
        let (mut timer, mut seen) = (IdTimer::new(start), LastSeen::new(true, start));
        assert!((1..10).all(|round| !timer.on_request(start + WAIT * round)));
        timer.on_idle_end(&mut seen);
        assert!(!timer.on_partition(&mut seen, start + WAIT * 10));
        assert!(timer.on_request(start + WAIT * 13));
    }

    #[test]
    fn only_the_wait_at_the_broker_is_no_pause() {
        let start = Instant::now();
        for (pause, is_due) in [(10, false), (11, true)] {
            let mut timer = IdTimer::new(start);
            timer.on_wait(8 * WAIT);
            assert_eq!(timer.on_request(start + pause * WAIT), is_due);
        }
    }

    #[test]
    fn a_slow_check_allows_pauses_of_up_to_one_second() {
        let start = Instant::now();
        for (pause, is_due) in [(1, false), (2, true)] {
            let mut timer = IdTimer::new(start);
            timer.on_check(std::iter::empty(), Duration::from_secs(5), start);
            let now = start + Duration::from_secs(pause);
            assert_eq!(timer.on_request(now), is_due);
        }
    }
}
