//! Decides when a fetcher whose partitions are all idle lets the broker wait for longer.
//!
//! The broker still responds at the first message. But no request can cancel a fetch, so a change such as a seek must
//! close the connection to end the wait.

use std::time::{Duration, Instant};

use crate::config::ConsumerConfig;

/// The wait of a long poll. `SimpleConsumer` repeats a fetch whose connection has closed only within one second.
pub(super) const LONG_POLL: Duration = Duration::from_millis(900);

/// How long all partitions must be idle before the first long poll.
const FIRST_DELAY: Duration = Duration::from_secs(1);

const LONGEST_DELAY: Duration = Duration::from_secs(600);

pub(super) struct LongPolls {
    /// How long all partitions must be idle. `None` if the configuration excludes long polls.
    delay: Option<Duration>,
    idle_since: Option<Instant>,
}

impl LongPolls {
    pub(super) fn new(config: &ConsumerConfig) -> Self {
        let is_allowed = !config.is_explicit("fetch.wait.max.ms")
            && config.fetch_min_bytes() == 1
            && config.socket_timeout() >= 4 * LONG_POLL
            // After a change of the password, only the open connection works.
            && !config.security().protocol().has_login();
        Self {
            delay: is_allowed.then_some(FIRST_DELAY),
            idle_since: None,
        }
    }

    /// Records whether all partitions of the next request are idle. Returns whether it is a long poll.
    pub(super) fn on_request(&mut self, is_idle: bool, now: Instant) -> bool {
        self.idle_since = is_idle.then(|| self.idle_since.unwrap_or(now));
        let idle = self.idle_since.zip(self.delay);
        idle.is_some_and(|(since, delay)| now >= since + delay)
    }

    /// Raises the delay. Otherwise an application that often seeks or pauses would need a connection each time.
    pub(super) fn on_interrupt(&mut self) {
        self.idle_since = None;
        self.delay = self.delay.map(|it| (it * 4).min(LONGEST_DELAY));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;

    fn long_polls(properties: &[(&str, &str)]) -> LongPolls {
        LongPolls::new(&Context::with(properties).0.config)
    }

    /// Returns the second in which the first long poll begins, if one does.
    fn first(polls: &mut LongPolls) -> Option<u64> {
        let start = Instant::now();
        (0..1000).find(|it| polls.on_request(true, start + Duration::from_secs(*it)))
    }

    #[test]
    fn a_busy_request_restarts_the_delay() {
        let mut polls = long_polls(&[]);
        assert_eq!(first(&mut polls), Some(1));
        assert!(!polls.on_request(false, Instant::now() + LONGEST_DELAY));
        assert_eq!(first(&mut polls), Some(1));
    }

    #[test]
    fn each_interrupt_raises_the_delay() {
        let mut polls = long_polls(&[]);
        for expected in [4, 16, 64, 256, 600, 600] {
            polls.on_interrupt();
            assert_eq!(first(&mut polls), Some(expected));
        }
    }

    #[test]
    fn explicit_waits_exclude_long_polls() {
        for property in [
            ("fetch.wait.max.ms", "100"),
            ("fetch.min.bytes", "2"),
            ("fetch.min.bytes", "0"),
            ("socket.timeout.ms", "2000"),
        ] {
            assert_eq!(first(&mut long_polls(&[property])), None, "{property:?}");
        }
    }

    #[cfg(feature = "security")]
    #[test]
    fn a_login_excludes_long_polls() {
        let mut polls = long_polls(&[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "alice"),
            ("sasl.password", "secret"),
        ]);
        assert_eq!(first(&mut polls), None);
    }
}
