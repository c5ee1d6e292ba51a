//! Limits the time without an acknowledgement.

use std::time::{Duration, Instant};

/// The longest timeout, about ten years. `Duration::MAX` would overflow an `Instant`.
const LONGEST: Duration = Duration::from_hours(3650 * 24);

/// The time at which a batch fails, unless a leader acknowledges a part of it.
#[derive(Debug)]
pub struct SendDeadline {
    timeout: Duration,
    end: Instant,
}

impl SendDeadline {
    /// Returns the deadline that is `timeout` after `now`.
    pub fn new(now: Instant, timeout: Duration) -> Self {
        let timeout = timeout.min(LONGEST);
        Self {
            timeout,
            end: now + timeout,
        }
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn remaining(&self, now: Instant) -> Duration {
        self.end.saturating_duration_since(now)
    }

    pub(super) fn end(&self) -> Instant {
        self.end
    }

    pub(super) fn on_acknowledgement(&mut self, now: Instant) {
        self.end = now + self.timeout;
    }

    /// Excludes a wait from the timeout, such as that for a quota.
    pub(super) fn postpone(&mut self, time: Duration) {
        self.end += time;
    }
}
