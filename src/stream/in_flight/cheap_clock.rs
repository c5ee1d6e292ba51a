//! A clock that is cheap enough for each message.

use std::time::{Duration, Instant};

use crate::sync;

/// The most calls that share one reading.
const MAX_SHARED: u32 = 64;

/// Calls share a reading only while that many take less than this.
const PRECISION: Duration = Duration::from_millis(1);

/// Reads the system's clock less often while it is called very often.
///
/// If the calls slow down at once, the next few still return the old time.
#[derive(Debug)]
pub(crate) struct CheapClock {
    time: Instant,
    /// The number of calls that share `time`, and how many of them are left.
    shared: u32,
    remaining: u32,
}

impl CheapClock {
    pub(crate) fn new() -> Self {
        Self {
            time: sync::now(),
            shared: 1,
            remaining: 0,
        }
    }

    #[inline]
    pub(crate) fn now(&mut self) -> Instant {
        if self.remaining == 0 {
            self.set(sync::now());
        }
        self.remaining -= 1;
        self.time
    }

    /// Makes the next call read the system's clock. Called after a wait.
    pub(crate) fn expire(&mut self) {
        self.remaining = 0;
    }

    fn set(&mut self, now: Instant) {
        let is_fast = now.saturating_duration_since(self.time) < PRECISION;
        self.shared = if is_fast {
            MAX_SHARED.min(2 * self.shared)
        } else {
            1
        };
        (self.time, self.remaining) = (now, self.shared);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fast_calls_share_a_reading() {
        let mut clock = CheapClock::new();
        let mut shared_after = |interval| {
            clock.set(clock.time + interval);
            clock.remaining
        };
        let fast = [0; 7].map(|_| shared_after(PRECISION / 2));
        assert_eq!(fast, [2, 4, 8, 16, 32, 64, 64]);
        assert_eq!(shared_after(PRECISION), 1);
    }
}
